/** A step of `npm test`: packs, so that no test that invites a machine has to wait for that. */
import { getArchivesDirectory, makeArchives } from '../../supervisor/install/archives.ts';

const directory = getArchivesDirectory('');
const { package: packed } = await makeArchives(directory);
console.log(`The package has ${(packed.bytes / 2 ** 20).toFixed(1)} MiB.`);
