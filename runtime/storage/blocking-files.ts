/** What the Storage port does on the loop: for the start, recovery and small pieces. All throw what Node's files do. */
import {
  closeSync,
  fstatSync,
  fsyncSync,
  ftruncateSync,
  openSync,
  readSync,
  writeSync,
} from 'node:fs';

/** Fewer bytes where the file ends before; without a `length` up to its end. */
export function readNow(path: string, offset: number, length: number | undefined): Uint8Array {
  return withFile(path, 'r', (descriptor) => {
    const size = fstatSync(descriptor).size;
    const wanted = Math.max(0, Math.min(length ?? size, size - offset));
    const bytes = new Uint8Array(wanted);
    let done = 0;
    while (done < wanted) {
      const count = readSync(descriptor, bytes, done, wanted - done, offset + done);
      if (count === 0) break;
      done += count;
    }
    return done === wanted ? bytes : bytes.slice(0, done);
  });
}

/** To so many bytes, of which those from `doubtfulFrom` on are written again; then it is synced. */
export function cutNow(path: string, bytes: number, doubtfulFrom: number): void {
  withFile(path, 'r+', (descriptor) => {
    ftruncateSync(descriptor, bytes);
    const doubtful = new Uint8Array(Math.max(0, bytes - doubtfulFrom));
    const length = readSync(descriptor, doubtful, 0, doubtful.length, doubtfulFrom);
    for (let done = 0; done < length; )
      done += writeSync(descriptor, doubtful, done, length - done, doubtfulFrom + done);
    fsyncSync(descriptor);
  });
}

export function syncDirectoryNow(directory: string): void {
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
