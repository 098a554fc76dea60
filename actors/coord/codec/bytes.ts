/**
 * Bytes out and in, for operations, snapshots and messages between coords: variable-length integers, strings and blocks.
 *
 * Written by hand because every operation passes here: nothing is allocated but the strings and views themselves.
 */
import { assert, MesozooError } from '../../../protocol/core/errors.ts';
import { type KnownTexts, Span } from './span.ts';

const TWO_TO_31 = 0x8000_0000;
/** Of a number's first four bytes. */
const SMALL_BITS = 28;

const POOL_BYTES = 64 * 1024;
const SHARED_COPY_BYTES_MAX = 4096;
/** Behind a long block: a number that follows it must not have it moved. */
const TAIL_BYTES = 64;
/** So few a loop has copied before a call of the runtime has looked at its arguments. */
const LOOPED_BYTES_MAX = 16;
let pool: Buffer<ArrayBuffer> = Buffer.from(new ArrayBuffer(POOL_BYTES));
let poolTaken = 0;

/** Grows as needed; reused from one encoding to the next, so results are copied out, or taken with their memory. */
export class ByteWriter {
  length = 0;
  /** What stands before it was taken. */
  private start = 0;
  /** Of `bytes` and `buffer`: to ask a view for it takes as long as to make another. */
  private memory: ArrayBuffer;
  private bytes: Uint8Array<ArrayBuffer>;
  private buffer: Buffer;
  /** Those of `lastHex8`; none: undefined. */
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

  /** For so many more bytes: who knows how many are to come has them written without being moved. */
  room(count: number): void {
    if (this.length + count > this.bytes.length) this.move(count);
  }

  u8(value: number): void {
    this.room(1);
    this.bytes[this.length++] = value;
  }

  u32(value: number): void {
    assert(value >>> 0 === value, 'a word has 32 bits');
    this.room(4);
    const { bytes, length: at } = this;
    bytes[at] = value;
    bytes[at + 1] = value >>> 8;
    bytes[at + 2] = value >>> 16;
    bytes[at + 3] = value >>> 24;
    this.length = at + 4;
  }

  /** A whole number from 0 to 2^53 - 1, seven bits a byte, the lowest first. */
  varuint(value: number): void {
    this.room(8);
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

  /** A whole number of either sign, below 2^52: small ones are short. */
  varint(value: number): void {
    this.varuint(value < 0 ? -2 * value - 1 : 2 * value);
  }

  string(text: string): void {
    if (text.length <= LOOPED_BYTES_MAX && this.shortAscii(text)) return;
    // The length of a short one takes one byte, whatever its characters take: it is put right afterwards.
    const isShort = 3 * text.length < 0x80;
    const sizeMax = isShort ? 3 * text.length : Buffer.byteLength(text);
    this.varuint(sizeMax);
    this.room(sizeMax);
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
    this.room(length);
    const { bytes: target, length: at } = this;
    if (length > LOOPED_BYTES_MAX) target.set(bytes, at);
    else for (let index = 0; index < length; index++) target[at + index] = bytes[index]!;
    this.length = at + length;
  }

  /** Text whose characters are all below 256, one byte each. */
  latin1(text: string): void {
    this.varuint(text.length);
    this.room(text.length);
    this.length += this.buffer.write(text, this.length, 'latin1');
  }

  /** 16 hexadecimal digits as 8 bytes. The last ones come again: requests of one client arrive together. */
  hex8(digits: string): void {
    if (digits !== this.lastDigits) {
      this.lastDigits = undefined;
      const isWhole = digits.length === 16 && this.lastHex8.write(digits, 'hex') === 8;
      assert(isWhole, 'a session has 16 hex digits');
      this.lastDigits = digits;
    }
    this.raw(this.lastHex8);
  }

  /** Small ones share memory: a buffer for each would cost more than its content. */
  copy(start = this.start, end = this.length): Uint8Array {
    const size = end - start;
    if (size > SHARED_COPY_BYTES_MAX) return this.bytes.slice(start, end);
    if (poolTaken + size > pool.length) {
      pool = Buffer.from(new ArrayBuffer(POOL_BYTES));
      poolTaken = 0;
    }
    const at = poolTaken;
    poolTaken += size;
    this.buffer.copy(pool, at, start, end);
    return new Uint8Array(pool.buffer, at, size);
  }

  /** All that was written, without a copy: what comes next is written behind it. */
  take(): Uint8Array {
    const taken = new Uint8Array(this.memory, this.start, this.length - this.start);
    this.start = this.length;
    return taken;
  }

  toLatin1(): string {
    return this.buffer.toString('latin1', this.start, this.length);
  }

  /** As a block at the end of another. */
  appendTo(target: ByteWriter): void {
    target.block(this.bytes.subarray(this.start, this.length));
  }

  /** Forgets the first `count` bytes. */
  drop(count: number): void {
    this.bytes.copyWithin(this.start, this.start + count, this.length);
    this.length -= count;
  }

  /** False, with nothing written, when a character needs more than one byte. */
  private shortAscii(text: string): boolean {
    this.room(text.length + 1);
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

  /** Into new memory, with room for so much more. What was taken keeps the old. */
  private move(count: number): void {
    const needed = this.length - this.start + count;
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

/** Eight bytes and their hexadecimal digits, of those that were read lately: there are far more operations than sessions. */
class Hex8Texts {
  private readonly high = new Int32Array(HEX8_KEPT);
  private readonly low = new Int32Array(HEX8_KEPT);
  private readonly texts: string[] = new Array(HEX8_KEPT).fill('0'.repeat(16));

  get(span: Span, at: number): string {
    const high = span.words.getInt32(at, true);
    const low = span.words.getInt32(at + 4, true);
    const place = Math.imul(high ^ low, 0x9e3779b1) >>> HEX8_SHIFT;
    if (this.high[place] === high && this.low[place] === low) return this.texts[place]!;
    const text = span.text(at, 8, 'hex');
    this.high[place] = high;
    this.low[place] = low;
    this.texts[place] = text;
    return text;
  }
}

const HEX8_KEPT = 1024;
const HEX8_SHIFT = 32 - Math.log2(HEX8_KEPT);
const hex8Texts = new Hex8Texts();

/** Reads within bounds: every method throws MesozooError BAD_REQUEST instead of reading past `end`. */
export class ByteReader {
  // With a number from the start: a field that was undefined once, V8 checks at each use.
  position = 0;
  end = 0;
  readonly span: Span;
  private readonly words: DataView;

  constructor(bytes: Uint8Array) {
    this.span = new Span(bytes);
    this.words = this.span.words;
    this.end = bytes.length;
  }

  get left(): number {
    return this.end - this.position;
  }

  u8(): number {
    if (this.position >= this.end) throw unreadable('it ends too early');
    return this.words.getUint8(this.position++);
  }

  flag(): boolean {
    const flag = this.u8();
    if (flag > 1) throw unreadable('a flag is neither 0 nor 1');
    return flag === 1;
  }

  u32(): number {
    return this.words.getUint32(this.advance(4), true);
  }

  /** Nearly all are small, and are put together without floating point. */
  varuint(): number {
    let value = 0;
    for (let shift = 0; shift < SMALL_BITS; shift += 7) {
      const byte = this.u8();
      value |= (byte & 0x7f) << shift;
      if (byte >= 0x80) continue;
      // One encoding a number.
      if (byte === 0 && shift > 0) throw unreadable('a number has needless bytes');
      return value;
    }
    return this.largeVaruint(value);
  }

  private largeVaruint(lowBits: number): number {
    let value = lowBits;
    for (let unit = 2 ** SMALL_BITS; unit <= Number.MAX_SAFE_INTEGER; unit *= 128) {
      const byte = this.u8();
      value += (byte & 0x7f) * unit;
      if (byte === 0) throw unreadable('a number has needless bytes');
      if (byte < 0x80 && value <= Number.MAX_SAFE_INTEGER) return value;
    }
    throw unreadable('a number is too large');
  }

  varint(): number {
    const value = this.varuint();
    if (value < TWO_TO_31) return (value >> 1) ^ -(value & 1);
    return value % 2 === 0 ? value / 2 : -(value + 1) / 2;
  }

  string(): string {
    const size = this.varuint();
    const at = this.advance(size);
    return size === 0 ? '' : this.span.text(at, size);
  }

  latin1(): string {
    const size = this.varuint();
    const at = this.advance(size);
    return this.span.text(at, size, 'latin1');
  }

  /** A view, not a copy. */
  block(): Uint8Array {
    return this.raw(this.varuint());
  }

  /** A view, not a copy. */
  raw(size: number): Uint8Array {
    return this.span.view(this.advance(size), size);
  }

  hex8(): string {
    const at = this.advance(8);
    return hex8Texts.get(this.span, at);
  }

  /** A string, which `known` may have already. */
  knownString(known: KnownTexts): string {
    const size = this.varuint();
    const at = this.advance(size);
    return known.textOf(this.span, at, size);
  }

  /** Passes over these bytes if they come next. */
  skipEqual(bytes: Span): boolean {
    if (bytes.length > this.left || !this.span.hasAt(this.position, bytes)) return false;
    this.position += bytes.length;
    return true;
  }

  /** A copy of what was read from `start` on. */
  since(start: number): Span {
    return new Span(this.span.view(start, this.position - start).slice());
  }

  skip(size: number): void {
    this.advance(size);
  }

  /** Reading must end exactly at the end. */
  finish(): void {
    if (this.position !== this.end) throw unreadable('it has bytes too many');
  }

  private advance(size: number): number {
    const at = this.position;
    if (size > this.end - at) throw unreadable('it ends too early');
    this.position = at + size;
    return at;
  }
}

export function unreadable(why: string): MesozooError {
  return new MesozooError('BAD_REQUEST', `the bytes are not readable: ${why}`);
}
