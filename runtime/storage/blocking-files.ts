/**
 * Synchronous file operations, for startup, recovery and small files. They
 * throw the errors of `node:fs`.
 */
import {
  closeSync,
  fstatSync,
  fsyncSync,
  ftruncateSync,
  openSync,
  readSync,
  renameSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { dirname } from 'node:path';

/** Returns fewer bytes if the file ends early. Without `length`, reads to the end. */
export function readRangeSync(
  path: string,
  offset: number,
  length: number | undefined,
): Uint8Array {
  return withFile(path, 'r', (descriptor) => {
    const size = fstatSync(descriptor).size;
    const byteCount = Math.max(0, Math.min(length ?? size, size - offset));
    const bytes = new Uint8Array(byteCount);
    let done = 0;
    while (done < byteCount) {
      const count = readSync(descriptor, bytes, done, byteCount - done, offset + done);
      if (count === 0) break;
      done += count;
    }
    return done === byteCount ? bytes : bytes.slice(0, done);
  });
}

/**
 * Truncates the file to `bytes`, rewrites the range from `rewriteFrom` (which may exist only in the
 * page cache), and syncs.
 */
export function truncateAndSync(path: string, bytes: number, rewriteFrom: number): void {
  withFile(path, 'r+', (descriptor) => {
    ftruncateSync(descriptor, bytes);
    const unsynced = new Uint8Array(Math.max(0, bytes - rewriteFrom));
    const length = readSync(descriptor, unsynced, 0, unsynced.length, rewriteFrom);
    for (let done = 0; done < length;)
      done += writeSync(descriptor, unsynced, done, length - done, rewriteFrom + done);
    fsyncSync(descriptor);
  });
}

export interface ReplaceOptions {
  /** The permissions before the umask. Default: only the owner can read the file. */
  readonly mode?: number;
  /** The new content survives a power failure. */
  readonly isSynced?: boolean;
  /** The file that is written first, on the same file system. Concurrent writers each need one. */
  readonly draft?: string;
}

/** Replaces a small file, so that a reader sees either the old or the new content. */
export function replaceFileSync(
  path: string,
  content: string,
  { mode = 0o600, isSynced = false, draft = `${path}.new` }: ReplaceOptions = {},
): void {
  writeFileSync(draft, content, { mode, flush: isSynced });
  renameSync(draft, path);
  if (isSynced) syncDirectorySync(dirname(path));
}

export function syncDirectorySync(directory: string): void {
  withFile(directory, 'r', fsyncSync);
}

function withFile<Result>(
  path: string,
  flags: string,
  use: (descriptor: number) => Result,
): Result {
  const descriptor = openSync(path, flags);
  try {
    return use(descriptor);
  } finally {
    closeSync(descriptor);
  }
}
