/** Output and files come in pieces; these read them whole, whatever their size. */

export interface Piece {
  /** Greater than the one asked for where the bytes between have been dropped. */
  readonly offset: number;
  readonly bytes: Uint8Array<ArrayBuffer>;
  /** Of the whole, at this moment. */
  readonly size: number;
}

/** May give less than `length`; nothing at the end. Rejects with a Refusal. */
export type Read = (offset: number, length: number) => Promise<Piece>;

/** As the master tells output. */
const PIECE_BYTES = 64 * 1024;
/** Asked for at one time. */
const AHEAD = 4;

export function bytesOf(reply: { data?: unknown; dataBase64?: string }): Uint8Array<ArrayBuffer> {
  if (reply.dataBase64 === undefined) return new TextEncoder().encode(String(reply.data ?? ''));
  return Uint8Array.from(atob(reply.dataBase64), (character) => character.charCodeAt(0));
}

export function joined(parts: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
  const whole = new Uint8Array(parts.reduce((sum, part) => sum + part.length, 0));
  let at = 0;
  for (const part of parts) {
    whole.set(part, at);
    at += part.length;
  }
  return whole;
}

/** In their order, each byte once, up to `end` or to where there is no more. */
export async function* piecesOf(read: Read, from: number, end: number): AsyncGenerator<Piece> {
  for (let next = from; next < end; ) {
    const offsets = Array.from({ length: AHEAD }, (_, at) => next + at * PIECE_BYTES).filter(
      (offset) => offset < end,
    );
    const pieces = await Promise.all(
      offsets.map((offset) => read(offset, Math.min(PIECE_BYTES, end - offset))),
    );
    for (const [at, piece] of pieces.entries()) {
      // The one before was short, or began behind a hole.
      if (offsets[at] !== next) break;
      if (piece.bytes.length === 0 && piece.offset <= next) return;
      const bytes = piece.bytes.subarray(0, Math.max(0, end - piece.offset));
      if (bytes.length > 0) yield { ...piece, bytes };
      next = piece.offset + bytes.length;
    }
  }
}

/** `512 B`, `1.5 MiB` */
export function byteCount(bytes: number): string {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  const size = bytes / 1024 ** power;
  return `${Number(size.toFixed(size < 100 ? 1 : 0))} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][power]}`;
}
