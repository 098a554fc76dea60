/**
 * Runs before `npm pack` and builds the bundles and the client's types in dist/. An installed package needs them: it has
 * no bundler, and Node strips no types inside node_modules.
 */
import { execFile } from 'node:child_process';
import { copyFileSync, existsSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import manifest from '../package.json' with { type: 'json' };
import { COMMIT_FILE, readCommit } from '../runtime/process/commit.ts';
import { bundleAll, CLIENT } from './bundle.ts';

const root = fileURLToPath(new URL('..', import.meta.url));
const dist = join(root, 'dist');
rmSync(dist, { recursive: true, force: true });
await Promise.all([emitClientTypes(), bundleAll(dist)]);
writeFileSync(join(root, COMMIT_FILE), readCommit(root) ?? '');
// npm leaves links out of a package. The script `postpack` restores this one.
const link = join(root, 'examples/python/mesozoo.py');
rmSync(link, { force: true });
copyFileSync(join(root, 'integrations/python/mesozoo/__init__.py'), link);

async function emitClientTypes(): Promise<void> {
  const compiler = join(root, 'node_modules/typescript/bin/tsc');
  // A clone that only runs a cluster has no compiler, but packs itself for the hosts that join.
  if (!existsSync(compiler))
    return console.warn('The package will lack the types of mesozoo/client: run "npm install".');
  const options = [
    '--ignoreConfig --strict --module nodenext --target esnext --types node',
    '--noCheck --declaration --emitDeclarationOnly --rootDir . --outDir dist/types',
  ].flatMap((line) => line.split(' '));
  await promisify(execFile)(process.execPath, [compiler, ...options, CLIENT], { cwd: root });
  // Otherwise the declarations' `#` imports would lead a user's compiler to our sources.
  const imports = Object.fromEntries(
    Object.entries(manifest.imports).map(([name, path]) => [`${name}.ts`, `${path}.d.ts`]),
  );
  writeFileSync(join(dist, 'types/package.json'), JSON.stringify({ type: 'module', imports }));
}
