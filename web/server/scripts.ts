/**
 * Provides the bundled scripts of the web UI and the inspector. A package has no bundler, and
 * ships them in dist/web. A clone or an image bundles them on demand.
 */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { readCachedScript } from '../../runtime/storage/script-cache.ts';

const root = join(import.meta.dirname, '../..');

export async function loadScript(path: string): Promise<Buffer> {
  if (!existsSync(join(root, 'node_modules/rolldown')))
    return readFile(join(root, 'dist/web', path));
  const cached = readCachedScript(root, path);
  if (cached !== undefined) return Buffer.from(cached);
  // In a child process, so that the bundler does not stay in a master's memory.
  const { stdout } = await promisify(execFile)(
    process.execPath,
    [join(root, 'scripts/bundle-web.ts'), path],
    {
      encoding: 'buffer',
      maxBuffer: Infinity,
      env: { LD_LIBRARY_PATH: process.env.LD_LIBRARY_PATH },
    },
  );
  return stdout;
}
