/**
 * Bytes that hold many small things, such as the requests of one read from a socket or the operations of an entry, in
 * the forms in which they are read. To make a view of bytes takes as long as to read a request: these are made once.
 */
export class Span {
  readonly length: number;
  /** Four bytes at a time cost what one does. */
  readonly words: DataView;
  private readonly memory: ArrayBufferLike;
  private readonly offset: number;
  /** Made when a text is read; many readers read none. */
  private buffer: Buffer | undefined;

  constructor(bytes: Uint8Array) {
    this.length = bytes.length;
    this.memory = bytes.buffer;
    this.offset = bytes.byteOffset;
    this.words = new DataView(this.memory, this.offset, this.length);
  }

  /** No copy. Here and below the caller has seen to it that the bytes are there. */
  view(start: number, length: number): Uint8Array {
    return new Uint8Array(this.memory, this.offset + start, length);
  }

  text(start: number, length: number, encoding: 'utf8' | 'latin1' | 'hex' = 'utf8'): string {
    this.buffer ??= Buffer.from(this.memory, this.offset, this.length);
    return this.buffer.toString(encoding, start, start + length);
  }

  /** Whether all bytes of the other stand here from `start` on. */
  hasAt(start: number, { words: wanted, length }: Span): boolean {
    const { words } = this;
    let at = 0;
    for (; at + 4 <= length; at += 4)
      if (words.getInt32(start + at, true) !== wanted.getInt32(at, true)) return false;
    for (; at < length; at++) if (words.getUint8(start + at) !== wanted.getUint8(at)) return false;
    return true;
  }
}

export const EMPTY_SPAN = new Span(new Uint8Array(0));

/** Texts that exist, and need not be made again of their bytes. */
export interface KnownTexts {
  /** The text whose UTF-8 these bytes are. */
  textOf(span: Span, start: number, length: number): string;
}

export const NO_KNOWN_TEXTS: KnownTexts = {
  textOf: (span, start, length) => span.text(start, length),
};
