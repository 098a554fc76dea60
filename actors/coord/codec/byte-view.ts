/**
 * A buffer that holds many small items, such as the requests of one socket read or the operations
 * of an entry, together with the typed views needed to read it. Creating a view costs as much as
 * decoding a request, so each is created once.
 */
export class ByteView {
  readonly length: number;
  /** Reads four bytes for the cost of one. */
  readonly words: DataView;
  private readonly memory: ArrayBufferLike;
  private readonly offset: number;
  /** Created on first use; many readers decode no strings. */
  private buffer: Buffer | undefined;

  constructor(bytes: Uint8Array) {
    this.length = bytes.length;
    this.memory = bytes.buffer;
    this.offset = bytes.byteOffset;
    this.words = new DataView(this.memory, this.offset, this.length);
  }

  /**
   * Returns a view without copying. In this and the following methods the caller has checked the
   * bounds.
   */
  view(start: number, length: number): Uint8Array {
    return new Uint8Array(this.memory, this.offset + start, length);
  }

  text(start: number, length: number, encoding: 'utf8' | 'latin1' | 'hex' = 'utf8'): string {
    this.buffer ??= Buffer.from(this.memory, this.offset, this.length);
    return this.buffer.toString(encoding, start, start + length);
  }

  /** Whether the other view's bytes occur here at `start`. */
  matchesAt(start: number, { words: expected, length }: ByteView): boolean {
    const { words } = this;
    let at = 0;
    for (; at + 4 <= length; at += 4)
      if (words.getInt32(start + at, true) !== expected.getInt32(at, true)) return false;
    for (; at < length; at++)
      if (words.getUint8(start + at) !== expected.getUint8(at)) return false;
    return true;
  }
}

export const EMPTY_VIEW = new ByteView(new Uint8Array(0));

/** A source of existing strings, which saves decoding them again. */
export interface StringInterner {
  /** Returns the string whose UTF-8 encoding is the given range. */
  intern(source: ByteView, start: number, length: number): string;
}

export const NO_INTERNING: StringInterner = {
  intern: (source, start, length) => source.text(start, length),
};
