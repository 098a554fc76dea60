/** A file that stays open for writes. Nothing here syncs: that is its owner's to do, with `descriptor`. */
import { close, fstatSync, open } from 'node:fs';
import { promisify } from 'node:util';
import type { DirectWrites, Placed } from './direct-writes.ts';
import { byteLengthOf, writeFully, writeFullyNow } from './write-fully.ts';

const openFile = promisify(open);
const closeFile = promisify(close);

/** What is larger takes any disk its time. */
export const SMALL_BYTES_MAX = 512 * 1024;

export interface Change {
  /** Undefined: at the end. */
  readonly at: number | undefined;
  readonly pieces: readonly Uint8Array[];
}

/** One write at a time. All methods throw what Node's files do. */
export class OpenFile {
  readonly descriptor: number;
  /** Its name is not durable yet. */
  readonly isCreated: boolean;
  private readonly path: string;
  private readonly direct: DirectWrites;
  private bytes: number;

  /** Creates it where it is not there. */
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

  /** Holds up the loop until it is written. */
  writeNow(change: Change): void {
    const write = this.place(change);
    try {
      writeFullyNow(write.descriptor, write.at, write.pieces);
      this.wrote(write);
    } catch (error) {
      if (!this.direct.giveUp(write, error)) throw error;
      this.writeNow(change);
    }
  }

  /**
   * Up to `cachedBytesMax` go into the page cache at once, since to wake another thread takes longer; more go to the disk
   * from there. The loop waits for the disk only where a write begins or ends in a block that has to be read first.
   */
  async write(change: Change, cachedBytesMax = SMALL_BYTES_MAX): Promise<void> {
    const write = this.place(change);
    const { descriptor, at, pieces } = write;
    try {
      if (byteLengthOf(pieces) <= cachedBytesMax) writeFullyNow(this.descriptor, at, pieces);
      else await writeFully(descriptor, at, pieces);
      this.wrote(write);
    } catch (error) {
      if (!this.direct.giveUp(write, error)) throw error;
      await this.write(change, cachedBytesMax);
    }
  }

  /** Through another descriptor. */
  wasCutTo(bytes: number): void {
    this.direct.forget(this.path);
    this.bytes = bytes;
  }

  async close(): Promise<void> {
    this.direct.forget(this.path);
    await closeFile(this.descriptor);
  }

  /** Appends go through the page cache: they end anywhere in a block. */
  private place({ at, pieces }: Change): Placed {
    const { path, descriptor, bytes } = this;
    if (at !== undefined) return this.direct.inBlocks(path, bytes, { descriptor, at, pieces });
    this.direct.forget(path);
    return { descriptor, at: bytes, pieces };
  }

  private wrote({ at, pieces }: Placed): void {
    this.bytes = Math.max(this.bytes, at + byteLengthOf(pieces));
  }
}
