/** `bundle-anew.mjs DIRECTORY [PROGRAM]`: one for bundled.cjs, or all. Ends with 1 where there is none; the sources say why. */
import { ensureInstalled } from './setup.mjs';

const [directory, program] = process.argv.slice(2);
// Only what a person has started installs: servers start several at once, and beside others that run.
if (program === 'commands' || program === 'cli/main.ts') await ensureInstalled();
try {
  const { bundle, bundleProgram } = await import('./bundle.ts');
  await (program === undefined ? bundle(directory) : bundleProgram(directory, program));
} catch {
  process.exit(1);
}
