/** Caches what is slow to make of a package. */
import { hash } from 'node:crypto';
import { existsSync, renameSync } from 'node:fs';
import {
  chmod,
  copyFile,
  mkdir,
  mkdtemp,
  readdir,
  readFile,
  rm,
  stat,
  utimes,
} from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { buildRelease, packCheckout } from '#tests/operations/upgrade/release.ts';
import { installGlobalPackage } from '#tests/support/npm.ts';

const CACHE = resolve(import.meta.dirname, '../../../node_modules/.cache/mesozoo-lab');
const UNUSED_MS_MAX = 24 * 3600_000;

/** Returns a prefix in which `npm install -g` has installed the package. It must not be changed. */
export function installOnce(packageFile: string): Promise<string> {
  return buildOnce('prefix', packageFile, async (prefix) => {
    // npm recognizes a package by its extension.
    const file = join(prefix, 'mesozoo.tgz');
    await copyFile(packageFile, file);
    await installGlobalPackage(prefix, file, process.env);
    await rm(file);
  });
}

/** Returns the path of this checkout's package with another version. */
export async function repackOnce(version: string): Promise<string> {
  const build = (directory: string) => buildRelease(join(directory, 'mesozoo.tgz'), version);
  return join(await buildOnce(version, await packCheckout(), build), 'mesozoo.tgz');
}

async function buildOnce(
  kind: string,
  packageFile: string,
  build: (directory: string) => Promise<void>,
): Promise<string> {
  const cached = join(CACHE, `${kind}-${hash('sha256', await readFile(packageFile))}`);
  if (!existsSync(cached)) {
    await mkdir(CACHE, { recursive: true });
    await evictUnused();
    const partial = await mkdtemp(`${cached}.partial-`);
    try {
      await chmod(partial, 0o755);
      await build(partial);
      // Another lab may have built it meanwhile.
      if (!existsSync(cached)) renameSync(partial, cached);
    } finally {
      await rm(partial, { recursive: true, force: true });
    }
  }
  await utimes(cached, new Date(), new Date());
  return cached;
}

async function evictUnused(): Promise<void> {
  for (const name of await readdir(CACHE)) {
    const found = await stat(join(CACHE, name)).catch(() => undefined);
    if (found && Date.now() - found.mtimeMs > UNUSED_MS_MAX)
      await rm(join(CACHE, name), { recursive: true, force: true });
  }
}
