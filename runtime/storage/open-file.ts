/** A file that is kept open for writing. */
import { close, constants, fstatSync, open } from 'node:fs';
import { promisify } from 'node:util';
import { sumByteLengths, writeFully } from './write-fully.ts';

const openFile = promisify(open);
const closeFile = promisify(close);

const { O_CREAT, O_DSYNC, O_EXCL, O_RDWR } = constants;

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

  /**
   * Creates the file if it does not exist. With `syncsWrites`, each write syncs its own bytes, which
   * saves a second handoff to the thread pool. Otherwise the owner must sync `descriptor`.
   */
  static async open(path: string, { syncsWrites = false } = {}): Promise<OpenFile> {
    const flags = O_RDWR | (syncsWrites ? O_DSYNC : 0);
    try {
      return new OpenFile(await openFile(path, flags | O_CREAT | O_EXCL, 0o600), true);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
      return new OpenFile(await openFile(path, flags), false);
    }
  }

  private constructor(descriptor: number, isCreated: boolean) {
    this.descriptor = descriptor;
    this.isCreated = isCreated;
    this.bytes = fstatSync(descriptor).size;
  }

  /** A failed write may be repeated: it writes all its bytes again, so none stays only in the cache. */
  async write({ at = this.bytes, pieces }: FileWrite): Promise<void> {
    await writeFully(this.descriptor, at, pieces);
    this.bytes = Math.max(this.bytes, at + sumByteLengths(pieces));
  }

  /** Must be called after the file was truncated through another descriptor. */
  onTruncated(bytes: number): void {
    this.bytes = bytes;
  }

  close(): Promise<void> {
    return closeFile(this.descriptor);
  }
}
