/** The version of this installation, from its package.json, and since when that is there. */
import { existsSync, readFileSync, statSync } from 'node:fs';

const packageFile = new URL('../../package.json', import.meta.url);

export const version: string = (
  JSON.parse(readFileSync(packageFile, 'utf8')) as { version: string }
).version;

export const installedAt: Date = statSync(packageFile).mtime;

/** Whether this runs from what `npm pack` has made, which never has the lock file, and not from a clone. */
export function isPackage(): boolean {
  return !existsSync(new URL('../../package-lock.json', import.meta.url));
}
