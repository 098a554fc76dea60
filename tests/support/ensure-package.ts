/**
 * A set-up step of `npm test`: builds the npm package, so that tests that invite a host need not
 * wait for it.
 */
import { buildArchives, getArchivesDirectory } from '../../supervisor/install/archives.ts';

const directory = getArchivesDirectory('');
const { package: packed } = await buildArchives(directory);
console.log(`The package has ${(packed.bytes / 2 ** 20).toFixed(1)} MiB.`);
