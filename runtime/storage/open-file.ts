/** A file that is kept open for writing. The owner is responsible for syncing `descriptor`. */
import { close, fstatSync, open } from 'node:fs';
import { promisify } from 'node:util';
import type { DirectWrites, PositionedWrite } from './direct-writes.ts';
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
  private readonly path: string;
  private readonly direct: DirectWrites;
  private bytes: number;

  /** Creates the file if it does not exist. */
  static async open(path: string, direct: DirectWrites): Promise<OpenFile> {
    try {
      return new OpenFile(path, direct, await openFile(path, 'wx+', 0o600), true);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
      return new OpenFile(path, direct, await openFile(path, 'r+'), false);
    }
  }

  private constructor(path: string, direct: DirectWrites, descriptor: number, isCreated: boolean) {
    this.path = path;
    this.direct = direct;
    this.descriptor = descriptor;
    this.isCreated = isCreated;
    this.bytes = fstatSync(descriptor).size;
  }

  /** Blocks the event loop until the write is complete. */
  writeSync(change: FileWrite): void {
    const write = this.prepareWrite(change);
    try {
      writeFullySync(write.descriptor, write.at, write.pieces);
      this.updateSize(write);
    } catch (error) {
      if (!this.direct.disableIfUnsupported(write, error)) throw error;
      this.writeSync(change);
    }
  }

  /**
   * Writes up to `cachedBytesMax` synchronously into the page cache, which is faster than waking a
   * thread. Larger writes use the thread pool. The event loop waits for the disk only if a partial
   * first or last block must be read.
   */
  async write(change: FileWrite, cachedBytesMax = SMALL_BYTES_MAX): Promise<void> {
    const write = this.prepareWrite(change);
    const { descriptor, at, pieces } = write;
    try {
      if (sumByteLengths(pieces) <= cachedBytesMax) writeFullySync(this.descriptor, at, pieces);
      else await writeFully(descriptor, at, pieces);
      this.updateSize(write);
    } catch (error) {
      if (!this.direct.disableIfUnsupported(write, error)) throw error;
      await this.write(change, cachedBytesMax);
    }
  }

  /** Must be called after the file was truncated through another descriptor. */
  onTruncated(bytes: number): void {
    this.direct.invalidate(this.path);
    this.bytes = bytes;
  }

  async close(): Promise<void> {
    this.direct.invalidate(this.path);
    await closeFile(this.descriptor);
  }

  /** Appends use the page cache, because they are not block-aligned. */
  private prepareWrite({ at, pieces }: FileWrite): PositionedWrite {
    const { path, descriptor, bytes } = this;
    if (at !== undefined) return this.direct.alignToBlocks(path, bytes, { descriptor, at, pieces });
    this.direct.invalidate(path);
    return { descriptor, at: bytes, pieces };
  }

  private updateSize({ at, pieces }: PositionedWrite): void {
    this.bytes = Math.max(this.bytes, at + sumByteLengths(pieces));
  }
}
