/** Random bytes from the kernel, for programs that live for a moment: `node:crypto` takes longer to load than they run. */
import { closeSync, openSync, readSync } from 'node:fs';

const SOURCE = '/dev/urandom';

/** Fit for secrets, as those of `randomBytes`. */
export function entropy(count: number): Uint8Array {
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
