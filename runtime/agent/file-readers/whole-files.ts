/** Reads many small files into one reply. */
import { closeSync, constants, fstatSync, openSync, readSync } from 'node:fs';
import { crc32 } from 'node:zlib';
import type { FileBatch } from '#protocol/tasks/spec/task-files.ts';
import { tryRead } from '../../basics/try-read.ts';

/**
 * Omits whatever is not a readable regular file, or does not fit into `length` any more. It blocks,
 * because the thread pool would cost several times as much as reading a small file.
 */
export function readWholeFiles(paths: readonly (string | undefined)[], length: number): FileBatch {
  const buffer = Buffer.alloc(length);
  let end = 0;
  const append = (path: string) => {
    // O_NONBLOCK: do not wait for the writer of a named pipe.
    const file = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK | constants.O_NOFOLLOW);
    try {
      const found = fstatSync(file);
      if (!found.isFile() || found.size > length - end) return undefined;
      if (readSync(file, buffer, end, found.size, 0) < found.size) return undefined;
      end += found.size;
      return { bytes: found.size, modifiedAtMs: found.mtimeMs };
    } finally {
      closeSync(file);
    }
  };
  const files = paths.map((path) => (path !== undefined && tryRead(() => append(path))) || null);
  const data = buffer.subarray(0, end);
  return { data, crc32: crc32(data), files };
}
