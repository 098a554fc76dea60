/**
 * Binary writer and reader for operations, snapshots and peer messages: variable-length integers,
 * strings and blocks.
 *
 * Hand-written because every operation passes through here: only the resulting strings and views
 * are allocated.
 */
import { assert, MesozooError } from '#protocol/core/errors.ts';
import { ByteView, type StringInterner } from './byte-view.ts';

const TWO_TO_31 = 0x8000_0000;
/** Bits in the first four bytes of a variable-length integer. */
const SMALL_BITS = 28;

const POOL_BYTES = 64 * 1024;
const SHARED_COPY_BYTES_MAX = 4096;
/** Spare capacity after a large block, so that a following number does not force another copy. */
const TAIL_BYTES = 64;
/** Up to this length a loop copies faster than a call into the runtime. */
const LOOPED_BYTES_MAX = 16;
let pool: Buffer<ArrayBuffer> = Buffer.from(new ArrayBuffer(POOL_BYTES));
let poolUsed = 0;

/**
 * A growing buffer that is reused across encodings. Results are extracted with `copy` or `take`.
 */
export class ByteWriter {
  length = 0;
  /** Bytes before this offset were handed out by `take`. */
  private start = 0;
  /**
   * Backs `bytes` and `buffer`. Cached, because reading a view's `.buffer` costs as much as
   * creating a view.
   */
  private memory: ArrayBuffer;
  private bytes: Uint8Array<ArrayBuffer>;
  private buffer: Buffer;
  /** The digits that `lastHex8` encodes, if any. */
  private lastDigits: string | undefined;
  private readonly lastHex8 = Buffer.alloc(8);

  constructor(capacity = 1024) {
    this.memory = new ArrayBuffer(capacity);
    this.bytes = new Uint8Array(this.memory);
    this.buffer = Buffer.from(this.memory);
  }

  clear(): void {
    this.length = this.start;
  }

  /**
   * Ensures capacity for `count` more bytes. Callers that know the size in advance avoid repeated
   * growth.
   */
  reserve(count: number): void {
    if (this.length + count > this.bytes.length) this.grow(count);
  }

  u8(value: number): void {
    this.reserve(1);
    this.bytes[this.length++] = value;
  }

  u32(value: number): void {
    assert(value >>> 0 === value, 'value does not fit into 32 bits');
    this.reserve(4);
    const { bytes, length: at } = this;
    bytes[at] = value;
    bytes[at + 1] = value >>> 8;
    bytes[at + 2] = value >>> 16;
    bytes[at + 3] = value >>> 24;
    this.length = at + 4;
  }

  /** An integer from 0 to 2^53 - 1, seven bits per byte, least significant first. */
  varuint(value: number): void {
    this.reserve(8);
    const { bytes } = this;
    let rest = value;
    while (rest >= TWO_TO_31) {
      bytes[this.length++] = (rest & 0x7f) | 0x80;
      rest = Math.floor(rest / 128);
    }
    while (rest >= 0x80) {
      bytes[this.length++] = (rest & 0x7f) | 0x80;
      rest >>>= 7;
    }
    bytes[this.length++] = rest;
  }

  /** A signed integer with a magnitude below 2^52, in zigzag encoding. */
  varint(value: number): void {
    this.varuint(value < 0 ? -2 * value - 1 : 2 * value);
  }

  string(text: string): void {
    if (text.length <= LOOPED_BYTES_MAX && this.shortAscii(text)) return;
    // The length of a short string takes one byte whatever its characters, so it is patched in
    // afterwards.
    const isShort = 3 * text.length < 0x80;
    const sizeMax = isShort ? 3 * text.length : Buffer.byteLength(text);
    this.varuint(sizeMax);
    this.reserve(sizeMax);
    const size = this.buffer.write(text, this.length);
    if (isShort) this.bytes[this.length - 1] = size;
    this.length += size;
  }

  /** Length, then the bytes. */
  block(bytes: Uint8Array): void {
    this.varuint(bytes.length);
    this.raw(bytes);
  }

  raw(bytes: Uint8Array): void {
    const { length } = bytes;
    this.reserve(length);
    const { bytes: target, length: at } = this;
    if (length > LOOPED_BYTES_MAX) target.set(bytes, at);
    else for (let index = 0; index < length; index++) target[at + index] = bytes[index]!;
    this.length = at + length;
  }

  /** Text whose characters are all below 256, one byte each. */
  latin1(text: string): void {
    this.varuint(text.length);
    this.reserve(text.length);
    this.length += this.buffer.write(text, this.length, 'latin1');
  }

  /**
   * Writes 16 hexadecimal digits as 8 bytes. The last value is cached, because a client's requests
   * arrive together.
   */
  hex8(digits: string): void {
    if (digits !== this.lastDigits) {
      this.lastDigits = undefined;
      const isValid = digits.length === 16 && this.lastHex8.write(digits, 'hex') === 8;
      assert(isValid, 'a session has 16 hex digits');
      this.lastDigits = digits;
    }
    this.raw(this.lastHex8);
  }

  /**
   * Returns a copy. Small copies share a pool, because a buffer for each would cost more than its
   * content.
   */
  copy(start = this.start, end = this.length): Uint8Array {
    const size = end - start;
    if (size > SHARED_COPY_BYTES_MAX) return this.bytes.slice(start, end);
    if (poolUsed + size > pool.length) {
      pool = Buffer.from(new ArrayBuffer(POOL_BYTES));
      poolUsed = 0;
    }
    const at = poolUsed;
    poolUsed += size;
    this.buffer.copy(pool, at, start, end);
    return new Uint8Array(pool.buffer, at, size);
  }

  /** Returns everything written, without copying. Later writes go after it. */
  take(): Uint8Array {
    const taken = new Uint8Array(this.memory, this.start, this.length - this.start);
    this.start = this.length;
    return taken;
  }

  toLatin1(): string {
    return this.buffer.toString('latin1', this.start, this.length);
  }

  /** Writes this writer's content to `target` as a block. */
  appendTo(target: ByteWriter): void {
    target.block(this.bytes.subarray(this.start, this.length));
  }

  /** Discards the first `count` bytes. */
  drop(count: number): void {
    this.bytes.copyWithin(this.start, this.start + count, this.length);
    this.length -= count;
  }

  /** Writes nothing and returns false if a character is not ASCII. */
  private shortAscii(text: string): boolean {
    this.reserve(text.length + 1);
    const { bytes, length } = this;
    for (let index = 0; index < text.length; index++) {
      const code = text.charCodeAt(index);
      if (code >= 0x80) return false;
      bytes[length + 1 + index] = code;
    }
    bytes[length] = text.length;
    this.length = length + 1 + text.length;
    return true;
  }

  /**
   * Moves to a new buffer with space for `count` more bytes. Views returned by `take` keep the old
   * one.
   */
  private grow(count: number): void {
    const needed = this.length - this.start + count;
    // A writer that is used with `take` moves on whenever its buffer is full. Doubling each time
    // would grow it without limit, so it gets buffers of a fixed size.
    const size = this.start === 0 ? this.bytes.length * 2 : POOL_BYTES;
    const next = Buffer.allocUnsafeSlow(Math.max(needed + TAIL_BYTES, size));
    next.set(this.bytes.subarray(this.start, this.length));
    this.memory = next.buffer;
    this.bytes = new Uint8Array(this.memory);
    this.buffer = next;
    this.length -= this.start;
    this.start = 0;
  }
}

/**
 * Caches the hexadecimal strings of recently read session ids: there are far more operations than
 * sessions.
 */
class Hex8Cache {
  private readonly high = new Int32Array(HEX8_CACHE_SIZE);
  private readonly low = new Int32Array(HEX8_CACHE_SIZE);
  private readonly texts: string[] = new Array(HEX8_CACHE_SIZE).fill('0'.repeat(16));

  get(source: ByteView, at: number): string {
    const high = source.words.getInt32(at, true);
    const low = source.words.getInt32(at + 4, true);
    const index = Math.imul(high ^ low, 0x9e3779b1) >>> HEX8_SHIFT;
    if (this.high[index] === high && this.low[index] === low) return this.texts[index]!;
    const text = source.text(at, 8, 'hex');
    this.high[index] = high;
    this.low[index] = low;
    this.texts[index] = text;
    return text;
  }
}

const HEX8_CACHE_SIZE = 1024;
const HEX8_SHIFT = 32 - Math.log2(HEX8_CACHE_SIZE);
const hex8Cache = new Hex8Cache();

/** Bounds-checked reader: every method throws BAD_REQUEST instead of reading past `end`. */
export class ByteReader {
  // Initialized here: V8 adds a check to every use of a field that was once undefined.
  position = 0;
  end = 0;
  readonly source: ByteView;
  private readonly words: DataView;

  constructor(bytes: Uint8Array) {
    this.source = new ByteView(bytes);
    this.words = this.source.words;
    this.end = bytes.length;
  }

  get remaining(): number {
    return this.end - this.position;
  }

  u8(): number {
    if (this.position >= this.end) throw decodeError('unexpected end of data');
    return this.words.getUint8(this.position++);
  }

  flag(): boolean {
    const flag = this.u8();
    if (flag > 1) throw decodeError('a flag is neither 0 nor 1');
    return flag === 1;
  }

  u32(): number {
    return this.words.getUint32(this.advance(4), true);
  }

  /** Nearly all values are small, and are decoded without floating-point arithmetic. */
  varuint(): number {
    let value = 0;
    for (let shift = 0; shift < SMALL_BITS; shift += 7) {
      const byte = this.u8();
      value |= (byte & 0x7f) << shift;
      if (byte >= 0x80) continue;
      // Each number has exactly one encoding.
      if (byte === 0 && shift > 0) throw decodeError('overlong integer encoding');
      return value;
    }
    return this.largeVaruint(value);
  }

  private largeVaruint(lowBits: number): number {
    let value = lowBits;
    for (let unit = 2 ** SMALL_BITS; unit <= Number.MAX_SAFE_INTEGER; unit *= 128) {
      const byte = this.u8();
      value += (byte & 0x7f) * unit;
      if (byte === 0) throw decodeError('overlong integer encoding');
      if (byte < 0x80 && value <= Number.MAX_SAFE_INTEGER) return value;
    }
    throw decodeError('a number is too large');
  }

  varint(): number {
    const value = this.varuint();
    if (value < TWO_TO_31) return (value >> 1) ^ -(value & 1);
    return value % 2 === 0 ? value / 2 : -(value + 1) / 2;
  }

  string(): string {
    const size = this.varuint();
    const at = this.advance(size);
    return size === 0 ? '' : this.source.text(at, size);
  }

  latin1(): string {
    const size = this.varuint();
    const at = this.advance(size);
    return this.source.text(at, size, 'latin1');
  }

  /** A view, not a copy. */
  block(): Uint8Array {
    return this.raw(this.varuint());
  }

  /** A view, not a copy. */
  raw(size: number): Uint8Array {
    return this.source.view(this.advance(size), size);
  }

  hex8(): string {
    const at = this.advance(8);
    return hex8Cache.get(this.source, at);
  }

  /** Reads a string, reusing the interner's copy if it has one. */
  internedString(interner: StringInterner): string {
    const size = this.varuint();
    const at = this.advance(size);
    return interner.intern(this.source, at, size);
  }

  /** Skips `bytes` if they come next, and returns whether they did. */
  skipEqual(bytes: ByteView): boolean {
    if (bytes.length > this.remaining || !this.source.matchesAt(this.position, bytes)) return false;
    this.position += bytes.length;
    return true;
  }

  /** Returns a copy of the bytes from `start` to the current position. */
  copySince(start: number): ByteView {
    return new ByteView(this.source.view(start, this.position - start).slice());
  }

  skip(size: number): void {
    this.advance(size);
  }

  /** Throws unless all bytes were read. */
  finish(): void {
    if (this.position !== this.end) throw decodeError('unexpected trailing bytes');
  }

  private advance(size: number): number {
    const at = this.position;
    if (size > this.end - at) throw decodeError('unexpected end of data');
    this.position = at + size;
    return at;
  }
}

export function decodeError(reason: string): MesozooError {
  return new MesozooError('BAD_REQUEST', `malformed data: ${reason}`);
}
