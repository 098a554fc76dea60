/**
 * `bundle-main.mjs DIRECTORY [PROGRAM]`: builds the bundle of one program, or of all. Exits with 1
 * without a message on failure: the loader then runs the sources, which report the error better.
 */
import { ensureInstalled } from '../cli/launcher/install.mjs';

const [directory, program] = process.argv.slice(2);
// Only a user's command installs. A server must not replace the files of the servers beside it.
if (program === 'commands' || program === 'cli/main.ts') await ensureInstalled();
try {
  const { bundleAll, bundleProgram } = await import('./bundle.ts');
  await (program === undefined ? bundleAll(directory) : bundleProgram(directory, program));
} catch {
  process.exit(1);
}
