/**
 * Bundles the scripts that browsers load. `bundle-web.ts SCRIPT` prints one, for a server that has
 * no prebuilt ones (web/server/scripts.ts).
 */
import { mkdirSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { build } from 'rolldown';
import { cacheScript } from '../runtime/storage/script-cache.ts';
import { recordInputTimes } from './plugins/input-times.ts';

/** Each is the bundle of the TypeScript file at that path in web/. */
const SCRIPT_PATHS = ['/cluster/main.js', '/main.js'];
const root = join(import.meta.dirname, '..');
const BUILD_INPUTS = [import.meta.filename, join(root, 'package-lock.json')];

async function bundleScript(path: string): Promise<string> {
  const mtimesMs = new Map(BUILD_INPUTS.map((file) => [file, statSync(file).mtimeMs]));
  const { output } = await build({
    input: join(root, 'web', path.replace(/js$/, 'ts')),
    cwd: root,
    platform: 'browser',
    plugins: [recordInputTimes(mtimesMs, (id) => id.startsWith(root))],
    experimental: { attachDebugInfo: 'none' },
    logLevel: 'silent',
    write: false,
    output: { format: 'esm', codeSplitting: false, comments: false },
  });
  const { code } = output[0];
  const inputs = [...mtimesMs].map(([file, ms]) => [relative(root, file), ms] as const);
  cacheScript(root, path, { code, inputs });
  return code;
}

/** Writes all scripts to dist/web, for a package. */
export async function writeWebScripts(): Promise<void> {
  for (const path of SCRIPT_PATHS) {
    const file = join(root, 'dist/web', path);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, await bundleScript(path));
  }
}

if (import.meta.main) process.stdout.write(await bundleScript(process.argv[2]!));
