/**
 * Runs before `npm pack` and builds the bundles and the client's types in dist/. An installed package needs them: it has
 * no bundler, and Node strips no types inside node_modules.
 *
 * For a git URL, npm runs only the script `prepare`, in a temporary clone. That script does nothing
 * in any other clone, where it would slow down each `npm install`.
 */
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { COMMIT_FILE, readCommit } from '../runtime/process/commit.ts';
import { bundleAll } from './bundle.ts';
import { writeWebScripts } from './bundle-web.ts';
import { COMPILER, writeDeclarations } from './library/declarations.ts';

const { npm_config_global: isGlobal, npm_config_install_links: copiesLinks } = process.env;
if (process.argv.includes('--from-git') && isGlobal === 'true' && copiesLinks !== 'true') {
  console.error(
    'npm would install a link to a temporary clone of mesozoo, and then delete that clone: add --install-links',
  );
  process.exit(1);
}

const root = fileURLToPath(new URL('..', import.meta.url));
const dist = join(root, 'dist');
rmSync(dist, { recursive: true, force: true });
await Promise.all([emitClientTypes(), bundleAll(dist), writeWebScripts()]);
writeFileSync(join(root, COMMIT_FILE), readCommit(root) ?? '');

async function emitClientTypes(): Promise<void> {
  // A clone that only runs a cluster has no compiler, but packs itself for the hosts that join.
  if (!existsSync(COMPILER))
    return console.warn('The package will lack the types of its library: run "npm install".');
  await writeDeclarations(join(dist, 'library'));
}
