/** A large file that grows under a temporary name (decision 58). Nothing of it waits for the disk on the loop. */
import { fdatasync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { promisify } from 'node:util';
import { BLOCK_BYTES, type DirectWrites } from './direct-writes.ts';
import { OpenFile } from './open-file.ts';

const syncData = promisify(fdatasync);

/** Where writes go through the page cache, a sync of much more would keep those of other files waiting. */
const UNSYNCED_BYTES_MAX = 8 * 1024 * 1024;

/** One call at a time. All methods throw what Node's files do. */
export class DraftFile {
  private readonly path: string;
  private readonly direct: DirectWrites;
  private file: OpenFile | undefined;
  private writtenBytes = 0;
  private syncedBytes = 0;
  /** Less than a block, which waits for more: only whole ones pass by the page cache. */
  private rest: Uint8Array = new Uint8Array(0);

  constructor(path: string, direct: DirectWrites) {
    this.path = path;
    this.direct = direct;
  }

  async append(pieces: readonly Uint8Array[]): Promise<void> {
    const bytes = Buffer.concat([this.rest, ...pieces]);
    const whole = bytes.length - (bytes.length % BLOCK_BYTES);
    this.rest = bytes.subarray(whole);
    if (whole > 0) await this.write(bytes.subarray(0, whole), UNSYNCED_BYTES_MAX);
  }

  /** All of it is on the disk afterwards, but for its name. */
  async finish(): Promise<void> {
    await this.write(this.rest, 0);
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
