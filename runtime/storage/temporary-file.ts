/**
 * The temporary file behind an atomic write of a large file
 * (docs/design/storage.md#snapshots-in-the-background). Its I/O does not block the event loop.
 */
import { fdatasync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { promisify } from 'node:util';
import { OpenFile } from './open-file.ts';
import { sumByteLengths } from './write-fully.ts';

const syncData = promisify(fdatasync);

/** A much larger sync would delay the syncs of other files. */
const UNSYNCED_BYTES_MAX = 8 * 1024 * 1024;

/** Calls must not overlap. All methods throw the errors of `node:fs`. */
export class TemporaryFile {
  private readonly path: string;
  private file: OpenFile | undefined;
  private writtenBytes = 0;
  private syncedBytes = 0;

  constructor(path: string) {
    this.path = path;
  }

  async append(pieces: readonly Uint8Array[]): Promise<void> {
    await this.write(pieces, UNSYNCED_BYTES_MAX);
  }

  /** Makes the content durable. The caller must still rename the file and sync the directory. */
  async finish(): Promise<void> {
    await this.write([], 0);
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

  private async write(pieces: readonly Uint8Array[], unsyncedBytesMax: number): Promise<void> {
    this.file ??= await OpenFile.open(this.path);
    await this.file.write({ at: this.writtenBytes, pieces });
    this.writtenBytes += sumByteLengths(pieces);
    if (this.writtenBytes - this.syncedBytes < unsyncedBytesMax) return;
    await syncData(this.file.descriptor);
    this.syncedBytes = this.writtenBytes;
  }
}
