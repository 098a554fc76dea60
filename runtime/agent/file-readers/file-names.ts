/** A file's name on Linux may be any bytes, but requests and replies name files in UTF-8. */
import { isUtf8 } from 'node:buffer';
import { glob, lstat, open, readdir } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { O_PATH } from '../sandbox/task-directory.ts';

export const NOT_UTF8 = 'its name is not UTF-8; rename it, or pack its directory with tar';
/** What Node decodes an invalid byte to. A valid name may contain it too. */
const REPLACEMENT = '\uFFFD';

export interface ListedName {
  readonly name: string;
  readonly isValid: boolean;
}

/** In an invalid name, each byte above ASCII is written like `\xE9`, as in closed-files.pl. */
export function decodeName(bytes: Buffer): ListedName {
  if (isUtf8(bytes)) return { name: bytes.toString(), isValid: true };
  const escapeByte = (byte: string) => `\\x${byte.charCodeAt(0).toString(16).toUpperCase()}`;
  return { name: bytes.toString('latin1').replace(/[\x80-\xff]/g, escapeByte), isValid: false };
}

/** Sorted by name. Of equal names the invalid one is first, so that no page's end hides it. */
export async function listNames(directory: string): Promise<ListedName[]> {
  const decoded = await readdir(directory);
  // A buffer for each name would make the listing of a large directory several times as slow.
  const names = decoded.some((name) => name.includes(REPLACEMENT))
    ? (await readdir(directory, 'buffer')).map(decodeName)
    : decoded.map((name) => ({ name, isValid: true }));
  return names.sort(compareNames);
}

export function compareNames(a: ListedName, b: ListedName): number {
  if (a.name === b.name) return Number(a.isValid) - Number(b.isValid);
  return a.name < b.name ? -1 : 1;
}

/**
 * Returns a file or directory with an invalid name that the pattern matches, or in which it matches
 * something. `glob` cannot enter such a directory, and would silently omit what is in it.
 */
export async function findInvalidMatch(cwd: string, pattern: string): Promise<string | undefined> {
  const parts = pattern.split('/');
  for (const [at, part] of parts.entries()) {
    const rest = parts.slice(part === '**' ? at : at + 1).join('/');
    const prefix = parts.slice(0, at + 1).join('/');
    for await (const { name, parentPath } of glob(prefix, { cwd, withFileTypes: true })) {
      if (!name.includes(REPLACEMENT)) continue;
      for (const bytes of await readdir(parentPath, 'buffer')) {
        if (isUtf8(bytes) || bytes.toString() !== name) continue;
        const path = Buffer.concat([Buffer.from(`${parentPath}/`), bytes]);
        if (at === parts.length - 1 || (await hasMatch(path, rest)))
          return relative(cwd, join(parentPath, decodeName(bytes).name));
      }
    }
  }
  return undefined;
}

async function hasMatch(directory: Buffer, pattern: string): Promise<boolean> {
  if (!(await lstat(directory)).isDirectory()) return false;
  await using opened = await open(directory, O_PATH);
  const cwd = `/proc/self/fd/${opened.fd}`;
  for await (const _ of glob(pattern, { cwd })) return true;
  return (await findInvalidMatch(cwd, pattern)) !== undefined;
}
