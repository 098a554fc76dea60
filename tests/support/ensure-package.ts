/** A step of `npm test`: packs, so that no test that invites a machine has to wait for that. */
import { archivesFolder, makeArchives } from '../../supervisor/install/archives.ts';

const folder = archivesFolder('');
const { package: packed } = await makeArchives(folder);
console.log(`The package has ${(packed.bytes / 2 ** 20).toFixed(1)} MiB.`);
