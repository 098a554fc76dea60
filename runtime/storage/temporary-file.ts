/**
 * The temporary file behind an atomic write of a large file (decision 58). Its I/O does not block
 * the event loop.
 */
import { fdatasync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { promisify } from 'node:util';
import { BLOCK_BYTES, type DirectWrites } from './direct-writes.ts';
import { OpenFile } from './open-file.ts';

const syncData = promisify(fdatasync);

/** With buffered I/O, a much larger sync would delay the syncs of other files. */
const UNSYNCED_BYTES_MAX = 8 * 1024 * 1024;

/** Calls must not overlap. All methods throw the errors of `node:fs`. */
export class TemporaryFile {
  private readonly path: string;
  private readonly direct: DirectWrites;
  private file: OpenFile | undefined;
  private writtenBytes = 0;
  private syncedBytes = 0;
  /** The trailing partial block, held back because only whole blocks can use direct I/O. */
  private partialBlock: Uint8Array = new Uint8Array(0);

  constructor(path: string, direct: DirectWrites) {
    this.path = path;
    this.direct = direct;
  }

  async append(pieces: readonly Uint8Array[]): Promise<void> {
    const bytes = Buffer.concat([this.partialBlock, ...pieces]);
    const alignedBytes = bytes.length - (bytes.length % BLOCK_BYTES);
    this.partialBlock = bytes.subarray(alignedBytes);
    if (alignedBytes > 0) await this.write(bytes.subarray(0, alignedBytes), UNSYNCED_BYTES_MAX);
  }

  /** Makes the content durable. The caller must still rename the file and sync the directory. */
  async finish(): Promise<void> {
    await this.write(this.partialBlock, 0);
    await this.close();
  }

  async remove(): Promise<void> {
    await this.close();
    await rm(this.path, { force: true });
  }

  async close(): Promise<void> {
    const { file } = this;
    this.file = undefined;
    await file?.close();
  }

  private async write(bytes: Uint8Array, unsyncedBytesMax: number): Promise<void> {
    this.file ??= await OpenFile.open(this.path, this.direct);
    await this.file.write({ at: this.writtenBytes, pieces: [bytes] }, 0);
    this.writtenBytes += bytes.length;
    if (this.writtenBytes - this.syncedBytes < unsyncedBytesMax) return;
    await syncData(this.file.descriptor);
    this.syncedBytes = this.writtenBytes;
  }
}
