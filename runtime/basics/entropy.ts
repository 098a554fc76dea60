/**
 * Reads random bytes from the kernel. For short-lived commands, where loading `node:crypto` would
 * dominate the run time.
 */
import { closeSync, openSync, readSync } from 'node:fs';

const SOURCE = '/dev/urandom';

/** The bytes are cryptographically secure, like those of `randomBytes`. */
export function readRandomBytes(count: number): Uint8Array {
  const bytes = new Uint8Array(count);
  const source = openSync(SOURCE, 'r');
  try {
    let read = 0;
    while (read < count) read += readSync(source, bytes, read, count - read, null);
  } finally {
    closeSync(source);
  }
  return bytes;
}
