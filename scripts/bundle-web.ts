/**
 * Bundles the scripts that browsers load. `bundle-web.ts SCRIPT` prints one, for a server that has
 * no prebuilt ones (web/server/scripts.ts).
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { build } from 'rolldown';

/** Each is the bundle of the TypeScript file at that path in web/. */
const SCRIPT_PATHS = ['/cluster/main.js', '/main.js'];
const root = join(import.meta.dirname, '..');

async function bundleScript(path: string): Promise<string> {
  const { output } = await build({
    input: join(root, 'web', path.replace(/js$/, 'ts')),
    cwd: root,
    platform: 'browser',
    experimental: { attachDebugInfo: 'none' },
    logLevel: 'silent',
    write: false,
    output: { format: 'esm', codeSplitting: false, comments: false },
  });
  return output[0].code;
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
