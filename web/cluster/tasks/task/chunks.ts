/** Reads task output and files of any size in chunks. */

export interface Chunk {
  /** Greater than the requested offset if the bytes in between were discarded. */
  readonly offset: number;
  readonly bytes: Uint8Array<ArrayBuffer>;
  /** The current total size. */
  readonly size: number;
}

/** May return fewer than `length` bytes, and none at the end. Rejects with an ApiError. */
export type Read = (offset: number, length: number) => Promise<Chunk>;

/** The master's maximum per output reply. */
const CHUNK_BYTES = 64 * 1024;
/** Number of concurrent reads. */
const READ_AHEAD = 4;

export function decodeData(reply: {
  data?: unknown;
  dataBase64?: string;
}): Uint8Array<ArrayBuffer> {
  if (reply.dataBase64 === undefined) return new TextEncoder().encode(String(reply.data ?? ''));
  return Uint8Array.from(atob(reply.dataBase64), (character) => character.charCodeAt(0));
}

export function concatBytes(parts: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
  const whole = new Uint8Array(parts.reduce((sum, part) => sum + part.length, 0));
  let at = 0;
  for (const part of parts) {
    whole.set(part, at);
    at += part.length;
  }
  return whole;
}

/** Yields the chunks in order, without overlap, up to `end` or the end of the data. */
export async function* readChunks(read: Read, from: number, end: number): AsyncGenerator<Chunk> {
  for (let next = from; next < end; ) {
    const offsets = Array.from({ length: READ_AHEAD }, (_, at) => next + at * CHUNK_BYTES).filter(
      (offset) => offset < end,
    );
    const chunks = await Promise.all(
      offsets.map((offset) => read(offset, Math.min(CHUNK_BYTES, end - offset))),
    );
    for (const [at, chunk] of chunks.entries()) {
      // The previous chunk was short, or began after a gap.
      if (offsets[at] !== next) break;
      if (chunk.bytes.length === 0 && chunk.offset <= next) return;
      const bytes = chunk.bytes.subarray(0, Math.max(0, end - chunk.offset));
      if (bytes.length > 0) yield { ...chunk, bytes };
      next = chunk.offset + bytes.length;
    }
  }
}

/** `512 B`, `1.5 MiB` */
export function formatBytes(bytes: number): string {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  const size = bytes / 1024 ** power;
  return `${Number(size.toFixed(size < 100 ? 1 : 0))} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][power]}`;
}
