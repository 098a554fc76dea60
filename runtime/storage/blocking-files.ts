/**
 * Synchronous file operations of the Storage port, for startup, recovery and small reads. They
 * throw the errors of `node:fs`.
 */
import {
  closeSync,
  fstatSync,
  fsyncSync,
  ftruncateSync,
  openSync,
  readSync,
  writeSync,
} from 'node:fs';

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
    for (let done = 0; done < length; )
      done += writeSync(descriptor, unsynced, done, length - done, rewriteFrom + done);
    fsyncSync(descriptor);
  });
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
