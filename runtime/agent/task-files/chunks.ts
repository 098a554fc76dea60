/**
 * Reads stored bytes from an agent: a large file in a window of ranges, and small files in batches.
 * Each request names its bytes, so repeating one is all that resumption takes.
 */
import { open } from 'node:fs/promises';
import { assert, MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { FileBatch, FileChunk } from '#protocol/tasks/spec/task-files.ts';
import { countMovedBytes } from '../../process/v8-flags.ts';

const REQUESTS_IN_FLIGHT = 4;
const FIRST_LENGTH_BYTES = 128 * 1024;
const LENGTH_MIN_BYTES = 16 * 1024;
/** On a slow link, a full window would outlast the timeouts of its own and of other requests. */
const QUICK_REPLY_MS = 250;
const SLOW_REPLY_MS = 1_000;
const BATCH_BYTES = 256 * 1024;
/** Half of `limits.taskRequestBytes`, which leaves room for the grant. */
const BATCH_NAME_BYTES = 32 * 1024;
/** Enough for a digest in the place of the path. */
const NAME_OVERHEAD_BYTES = 72;

export type ReadChunk = (offset: number, length: number) => Promise<FileChunk>;

/**
 * Yields the bytes from `from` up to `to`, and requests more only as they are taken. Throws NO_FILE
 * if the file ends earlier.
 */
export async function* readChunks(
  read: ReadChunk,
  from: number,
  to: number,
): AsyncGenerator<Uint8Array> {
  // The requests in `window` cover `offset` up to `requestedUpTo`, in order and without a gap.
  const window: { readonly length: number; readonly reply: Promise<FileChunk> }[] = [];
  let lengthMax: number = limits.rawChunkBytes;
  let nextLength = FIRST_LENGTH_BYTES;
  let requestedUpTo = from;
  const request = () => {
    const length = Math.min(nextLength, lengthMax, to - requestedUpTo);
    const sentAtMs = performance.now();
    const reply = read(requestedUpTo, length);
    const adapt = () => {
      const elapsedMs = performance.now() - sentAtMs;
      if (elapsedMs < QUICK_REPLY_MS) nextLength = length * 2;
      if (elapsedMs > SLOW_REPLY_MS) nextLength = Math.max(LENGTH_MIN_BYTES, length >> 1);
    };
    // An error is thrown below, when it is this reply's turn.
    reply.then(adapt, () => undefined);
    window.push({ length, reply });
    requestedUpTo += length;
  };
  for (let offset = from; offset < to;) {
    while (window.length < REQUESTS_IN_FLIGHT && requestedUpTo < to) request();
    const { length, reply } = window.shift()!;
    const data = (await reply).data.subarray(0, length);
    if (data.length === 0)
      throw new MesozooError('NO_FILE', 'the file was truncated while it was being copied');
    offset += data.length;
    countMovedBytes(data.length);
    // The agent sends less at a time, so the replies that follow begin after a gap.
    if (data.length < length) {
      lengthMax = data.length;
      window.length = 0;
      requestedUpTo = offset;
    }
    assert(window.length > 0 || offset === requestedUpTo, 'a requested range was skipped');
    yield data;
  }
}

/** Downloads until the file is `bytes` long, resuming from its current size. */
export async function download(
  path: string,
  { bytes, mode }: { bytes: number; mode: number },
  read: ReadChunk,
): Promise<void> {
  const file = await open(path, 'a', toCopyMode(mode));
  try {
    for await (const data of readChunks(read, (await file.stat()).size, bytes))
      await file.appendFile(data);
  } finally {
    await file.close();
  }
}

/** The owner of a copy can always read and resume it. */
export function toCopyMode(mode: number): number {
  return (mode & 0o777) | 0o600;
}

interface SizedFile {
  readonly path: string;
  readonly bytes: number;
}

/** Groups consecutive files that one request can read. A large file is a group of its own. */
export function groupIntoBatches<File extends SizedFile>(files: Iterable<File>): File[][] {
  const batches: File[][] = [];
  let bytes = Number.POSITIVE_INFINITY;
  let nameBytes = 0;
  for (const file of files) {
    const ownNameBytes = Buffer.byteLength(file.path) + NAME_OVERHEAD_BYTES;
    if (bytes + file.bytes > BATCH_BYTES || nameBytes + ownNameBytes > BATCH_NAME_BYTES) {
      batches.push([]);
      [bytes, nameBytes] = [0, 0];
    }
    batches.at(-1)!.push(file);
    bytes += file.bytes;
    nameBytes += ownNameBytes;
  }
  return batches;
}

export type WholeFile = Pick<FileChunk, 'data' | 'modifiedAtMs'>;

/**
 * Resolves with the content of each file, or undefined for one that the caller must read by itself:
 * a large one, a link, or one whose error a single read explains.
 */
export async function readBatch(
  batch: readonly SizedFile[],
  send: () => Promise<FileBatch>,
): Promise<(WholeFile | undefined)[]> {
  if (batch[0]!.bytes > BATCH_BYTES) return [];
  const reply = await send();
  let end = 0;
  return reply.files.map((file) => {
    if (file === null) return undefined;
    end += file.bytes;
    return { data: reply.data.subarray(end - file.bytes, end), modifiedAtMs: file.modifiedAtMs };
  });
}
