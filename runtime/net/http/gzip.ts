/**
 * Compresses responses for clients that accept gzip, as Mesos does. Compression runs on the thread
 * pool, not on the actor's thread.
 */
import { Readable } from 'node:stream';
import { constants, createGzip } from 'node:zlib';

type Chunks = readonly Uint8Array[];

/** Mesos' threshold: shorter responses are sent uncompressed. */
const BYTES_MIN = 1024;
/** Further responses are sent uncompressed, because file I/O shares the same four threads. */
const CONCURRENCY_MAX = 2;

const cache = new WeakMap<Chunks, Promise<Chunks>>();
let inProgress = 0;

export function sumLengths(chunks: Chunks): number {
  return chunks.reduce((sum, { length }) => sum + length, 0);
}

/**
 * Returns undefined if the response should be sent uncompressed. An array that is shared by many
 * responses is compressed once.
 */
export function tryGzip(chunks: Chunks, acceptEncoding = ''): Promise<Chunks> | undefined {
  const isAccepted = /\bgzip\b(?! *; *q=0(\.0*)? *(,|$))/i.test(acceptEncoding);
  if (!isAccepted || sumLengths(chunks) < BYTES_MIN) return undefined;
  if (!cache.has(chunks) && inProgress < CONCURRENCY_MAX) {
    inProgress += 1;
    const gzip = Readable.from(chunks).pipe(createGzip({ level: constants.Z_BEST_SPEED }));
    cache.set(
      chunks,
      gzip.toArray().finally(() => inProgress--),
    );
  }
  return cache.get(chunks);
}
