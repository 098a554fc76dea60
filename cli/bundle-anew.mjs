/** `bundle-anew.mjs FOLDER PROGRAM`, for bundled.cjs. Ends with 1 where there is no bundle; the sources then say why. */
import { ensureInstalled } from './setup.mjs';

const [folder, program] = process.argv.slice(2);
// Only what a person has started installs: servers start several at once, and beside others that run.
if (program === 'commands' || program === 'cli/main.ts') await ensureInstalled();
try {
  const { bundleProgram } = await import('./bundle.ts');
  await bundleProgram(folder, program);
} catch {
  process.exit(1);
}
