/** A file that is kept open for writing. The owner is responsible for syncing `descriptor`. */
import { close, fstatSync, open } from 'node:fs';
import { promisify } from 'node:util';
import { sumByteLengths, writeFully, writeFullySync } from './write-fully.ts';

const openFile = promisify(open);
const closeFile = promisify(close);

/** Larger writes are too slow for the event loop on any disk. */
export const SMALL_BYTES_MAX = 512 * 1024;

export interface FileWrite {
  /** The file offset, or undefined to append. */
  readonly at: number | undefined;
  readonly pieces: readonly Uint8Array[];
}

/** Writes must not overlap. All methods throw the errors of `node:fs`. */
export class OpenFile {
  readonly descriptor: number;
  /** True if `open` created the file, so that its directory entry still needs a sync. */
  readonly isCreated: boolean;
  private bytes: number;

  /** Creates the file if it does not exist. */
  static async open(path: string): Promise<OpenFile> {
    try {
      return new OpenFile(await openFile(path, 'wx+', 0o600), true);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
      return new OpenFile(await openFile(path, 'r+'), false);
    }
  }

  private constructor(descriptor: number, isCreated: boolean) {
    this.descriptor = descriptor;
    this.isCreated = isCreated;
    this.bytes = fstatSync(descriptor).size;
  }

  /** Blocks the event loop until the write is complete. */
  writeSync({ at = this.bytes, pieces }: FileWrite): void {
    writeFullySync(this.descriptor, at, pieces);
    this.bytes = Math.max(this.bytes, at + sumByteLengths(pieces));
  }

  /**
   * Writes up to `syncBytesMax` synchronously into the page cache, which is faster than waking a
   * thread. Larger writes use the thread pool.
   */
  async write(
    { at = this.bytes, pieces }: FileWrite,
    syncBytesMax = SMALL_BYTES_MAX,
  ): Promise<void> {
    const length = sumByteLengths(pieces);
    if (length <= syncBytesMax) writeFullySync(this.descriptor, at, pieces);
    else await writeFully(this.descriptor, at, pieces);
    this.bytes = Math.max(this.bytes, at + length);
  }

  /** Must be called after the file was truncated through another descriptor. */
  onTruncated(bytes: number): void {
    this.bytes = bytes;
  }

  close(): Promise<void> {
    return closeFile(this.descriptor);
  }
}
