/** The version of this installation and its installation time, both taken from package.json. */
import { existsSync, readFileSync, statSync } from 'node:fs';

const packageFile = new URL('../../package.json', import.meta.url);

export const version: string = (
  JSON.parse(readFileSync(packageFile, 'utf8')) as { version: string }
).version;

export const installedAt: Date = statSync(packageFile).mtime;

/**
 * Returns true for a package built by `npm pack`, which never contains the lock file, and false for
 * a clone.
 */
export function isPackage(): boolean {
  return !existsSync(new URL('../../package-lock.json', import.meta.url));
}
