/** Reads the small ranges of output and files that the page displays. */

export interface Chunk {
  /** Greater than the requested offset if the bytes in between were discarded. */
  readonly offset: number;
  readonly bytes: Uint8Array<ArrayBuffer>;
  /** The current total size. In a sequence of chunks: where it ends. */
  readonly size: number;
}

/** May return fewer than `length` bytes, and none at the end. Rejects with an ApiError. */
export type Read = (offset: number, length: number) => Promise<Chunk>;

/** The master's maximum per output reply. */
const CHUNK_BYTES = 64 * 1024;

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

/** Yields the chunks in order, up to `end` or the end of the data. */
export async function* readRange(read: Read, from: number, end: number): AsyncGenerator<Chunk> {
  for (let next = from; next < end;) {
    const chunk = await read(next, Math.min(CHUNK_BYTES, end - next));
    const bytes = chunk.bytes.subarray(0, Math.max(0, end - chunk.offset));
    if (bytes.length === 0) return;
    yield { ...chunk, bytes, size: Math.min(chunk.size, end) };
    next = chunk.offset + bytes.length;
  }
}
