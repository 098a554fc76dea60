/** Sends the masters what they lack of a local directory (docs/reference/streams.md#sources). */
import { compressBatch } from '#actors/shared/source-batches.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import {
  decodeHashes,
  getChunkBytes,
  groupIntoBatches,
  type ObjectHash,
} from '#protocol/sources/objects.ts';
import type { Connection, RequestOptions } from '#runtime/nats/client-connection.ts';
import { IGNORE_FILE } from './list.ts';
import {
  FileChangedError,
  readChunk,
  type Snapshot,
  type SnapshotOptions,
  takeSnapshot,
} from './snapshot.ts';

export interface Upload {
  readonly snapshot: Snapshot;
  /** After compression. */
  readonly sentBytes: number;
}

const BATCHES_IN_FLIGHT = 4;
const SNAPSHOTS_MAX = 5;
/** A commit names only some of the missing objects, and a new leader may lack what we have sent. */
const COMMITS_MAX = 50;
/** On a slow uplink, a batch waits for all others in flight. */
const PUT: RequestOptions = { deadlineMs: 30_000, retryTimeoutMs: 120_000, isLongRunning: true };
const COMMIT: RequestOptions = { retryTimeoutMs: 120_000 };

/**
 * Without `call`, only takes the snapshot. If a file changes meanwhile, it takes another, so that no
 * source has parts of two versions of a file. Rejects with MesozooError.
 */
export async function uploadDirectory(
  call: Connection['call'] | undefined,
  directory: string,
  options: SnapshotOptions,
): Promise<Upload> {
  const distrusted = new Set<string>();
  const uploader = call && new Uploader(call, options);
  for (let count = 1; ; count++)
    try {
      const snapshot = await takeSnapshot(directory, { ...options, distrusted });
      await uploader?.upload(snapshot);
      return { snapshot, sentBytes: uploader?.sentBytes ?? 0 };
    } catch (error) {
      if (!(error instanceof FileChangedError) || count === SNAPSHOTS_MAX)
        throw explainFailure(directory, error);
      distrusted.add(error.path);
    }
}

function explainFailure(directory: string, cause: unknown): unknown {
  const refuse = (reason: string, code: MesozooError['code'] = 'BAD_ARGUMENT') =>
    new MesozooError(code, `source ${directory}: ${reason}`, { cause });
  if (cause instanceof FileChangedError)
    return refuse(
      `${cause.path} keeps changing: stop what writes it, or list it in ${IGNORE_FILE}`,
    );
  // An upload starts nothing, so even a lost reply leaves no doubt about a task.
  if (cause instanceof MesozooError)
    return refuse(cause.message, cause.definite ? cause.code : 'UNAVAILABLE');
  const { syscall, message } = cause as NodeJS.ErrnoException;
  return syscall === undefined ? cause : refuse(`${message}: make it readable, or ignore it`);
}

class Uploader {
  sentBytes = 0;
  private readonly call: Connection['call'];
  private readonly options: SnapshotOptions;

  constructor(call: Connection['call'], options: SnapshotOptions) {
    this.call = call;
    this.options = options;
  }

  async upload(snapshot: Snapshot): Promise<void> {
    const { id, directories } = snapshot;
    const { signal } = this.options;
    for (let count = 0; count < COMMITS_MAX; count++) {
      const reply = await this.call('source.commit', { id }, { ...COMMIT, signal });
      if (!('missing' in reply)) return;
      // The reply to a directory names what is missing below it, so we descend level by level.
      const chunks = new Set<ObjectHash>();
      let missing = new Set(decodeHashes(reply.missing));
      while (missing.size > 0) {
        for (const hash of missing) if (!directories.has(hash)) chunks.add(hash);
        missing = await this.put([...missing].flatMap((hash) => directories.get(hash) ?? []));
      }
      await this.put(this.readChunks(snapshot, chunks));
    }
    throw new MesozooError('UNAVAILABLE', 'the masters keep losing the upload: try again later');
  }

  /** Reads each chunk only when its batch is due, which bounds the memory. */
  private *readChunks({ root, items }: Snapshot, wanted: Set<ObjectHash>): Generator<Uint8Array> {
    const places = items.flatMap((item) =>
      item.kind === 'file'
        ? item.chunks.flatMap((hash, index) => (wanted.delete(hash) ? { item, index } : []))
        : [],
    );
    const totalBytes = places.reduce(
      (sum, one) => sum + getChunkBytes(one.item.size, one.index),
      0,
    );
    let doneBytes = 0;
    for (const { item, index } of places) {
      this.options.onProgress?.('sending', doneBytes, totalBytes);
      yield readChunk(root, item, index);
      doneBytes += getChunkBytes(item.size, index);
    }
  }

  /** Returns the missing objects to which these refer. */
  private async put(objects: Iterable<Uint8Array>): Promise<Set<ObjectHash>> {
    const missing = new Set<ObjectHash>();
    const batches = groupIntoBatches(objects);
    const options = { ...PUT, signal: this.options.signal };
    // An error leaves its loop, which closes the generator and so ends the other loops too.
    const sendBatches = async () => {
      for (const group of batches) {
        const batch = compressBatch(group);
        const reply = await this.call('source.put', { batch, compression: 'zstd' }, options);
        this.sentBytes += batch.length;
        for (const hash of decodeHashes(reply.missing)) missing.add(hash);
      }
    };
    await Promise.all(Array.from({ length: BATCHES_IN_FLIGHT }, sendBatches));
    return missing;
  }
}
