/** `bundle-anew.mjs FOLDER PROGRAM`, for bundled.cjs. Ends with 1 where there is no bundle; the sources then say why. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { ensureInstalled, root } from './setup.mjs';

// An image has no bundler, and is not to install one.
if (!existsSync(join(root, 'node_modules', 'rolldown'))) process.exit(1);
await ensureInstalled();
try {
  const { bundleProgram } = await import('./bundle.ts');
  await bundleProgram(...process.argv.slice(2));
} catch {
  process.exit(1);
}
