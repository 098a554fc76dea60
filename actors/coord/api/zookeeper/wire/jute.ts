/**
 * Jute, ZooKeeper's serialization: big-endian integers, length-prefixed strings and buffers (-1 for
 * null), count-prefixed vectors, and records as their fields in order.
 */

import { ByteView, type StringInterner } from '#actors/coord/codec/byte-view.ts';
import { openAcl } from '#actors/coord/znodes/model/acl.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { AclEntry, Stat } from '#protocol/znodes/operations.ts';

/**
 * Limits on a writer's initial capacity. The minimum is small enough to come from Node's buffer
 * pool.
 */
const INITIAL_BYTES_MIN = 512;
const INITIAL_BYTES_MAX = 64 * 1024;
const STAT_BYTES = 68;
/** The length of a null string, buffer or vector. */
const NULL_LENGTH = -1;
const TWO_32 = 0x1_0000_0000;
const NO_BYTES = Buffer.alloc(0);
const EMPTY_DATA_VIEW: DataView = new DataView(NO_BYTES.buffer, 0, 0);

/** Reads one frame. Throws MARSHALLING_ERROR if it is truncated or contains an invalid length. */
export class JuteReader {
  private readonly source: ByteView;
  // Initialized with numbers, because V8 adds a check to every use of a field that was once
  // undefined.
  private position = 0;
  private readonly end: number = 0;

  /** The frame occupies `start` to `end`, excluding its length prefix. */
  constructor(source: ByteView, start = 0, end = source.length) {
    this.source = source;
    this.position = start;
    this.end = end;
  }

  get remaining(): number {
    return this.end - this.position;
  }

  int(): number {
    return this.source.words.getInt32(this.advance(4));
  }

  bool(): boolean {
    return this.source.words.getUint8(this.advance(1)) !== 0;
  }

  /**
   * Exact within ±2^53. Larger values lose low bits, which does not affect any range check here.
   */
  long(): number {
    const at = this.advance(8);
    return this.source.words.getInt32(at) * TWO_32 + this.source.words.getUint32(at + 4);
  }

  /** Reads a long as 16 hex digits. */
  hex(): string {
    return this.source.text(this.advance(8), 8, 'hex');
  }

  /** Returns '' for null. */
  string(): string {
    return this.stringOrNull() ?? '';
  }

  stringOrNull(): string | null {
    const length = this.int();
    if (length === NULL_LENGTH) return null;
    if (length < 0) throw marshallingError();
    return this.source.text(this.advance(length), length);
  }

  /** Reads a string that must not be null, such as the path of most requests. */
  requiredString(): string {
    this.rejectNull();
    return this.string();
  }

  /**
   * Reads the path of a znode that probably exists, reusing its string from `paths`. A null path is
   * an error unless `ifNull` is given.
   */
  path(paths: StringInterner, ifNull?: string): string {
    const length = this.int();
    if (length === NULL_LENGTH && ifNull !== undefined) return ifNull;
    if (length < 0) throw marshallingError();
    return paths.intern(this.source, this.advance(length), length);
  }

  /** Returns a view into the frame, not a copy. */
  buffer(): Uint8Array | null {
    const length = this.int();
    if (length === NULL_LENGTH) return null;
    if (length < 0) throw marshallingError();
    return this.source.view(this.advance(length), length);
  }

  /** Returns a copy that may be kept. Null becomes an empty buffer. */
  copyBuffer(): Buffer {
    return Buffer.from(this.buffer() ?? NO_BYTES);
  }

  /** Each item takes at least four bytes, so a bogus count is detected before any allocation. */
  vector<Item>(read: () => Item): Item[] {
    const count = this.int();
    if (count > this.remaining / 4) throw marshallingError();
    const items: Item[] = [];
    for (let index = 0; index < count; index++) items.push(read());
    return items;
  }

  /** Reads a vector of strings that must not be null. */
  strings(): string[] {
    this.rejectNull();
    return this.vector(() => this.string());
  }

  /** Reads the length of a vector that must not be null. */
  requiredCount(): number {
    this.rejectNull();
    return this.int();
  }

  acl(): readonly AclEntry[] {
    if (this.skipEqual(OPEN_ACL_BYTES)) return openAcl.entries;
    return this.vector(() => {
      const permissions = this.int();
      const scheme = this.string();
      // The id is unused for the scheme "auth" and for an empty scheme, which is rejected.
      // ZooKeeper fails on any other null id.
      const id = scheme === 'auth' || scheme === '' ? this.string() : this.requiredString();
      return { permissions, scheme, id };
    });
  }

  /** Moves the position back by `count` bytes. */
  unread(count: number): void {
    this.position -= count;
  }

  /** Skips these bytes if they come next. */
  private skipEqual(bytes: ByteView): boolean {
    if (bytes.length > this.remaining || !this.source.matchesAt(this.position, bytes)) return false;
    this.position += bytes.length;
    return true;
  }

  private rejectNull(): void {
    if (this.int() === NULL_LENGTH) throw marshallingError();
    this.unread(4);
  }

  private advance(count: number): number {
    const at = this.position;
    if (count > this.end - at) throw marshallingError();
    this.position = at + count;
    return at;
  }
}

function marshallingError(): MesozooError {
  return new MesozooError(
    'MARSHALLING_ERROR',
    'the request is truncated or contains an invalid length',
  );
}

/** Buffers the outgoing frames of one connection until `take`. */
export class JuteWriter {
  private bytes: Buffer = NO_BYTES;
  /**
   * A view of the same memory. DataView is faster than Buffer's methods, which validate their
   * arguments.
   */
  private dataView = EMPTY_DATA_VIEW;
  length = 0;
  private frameStart = 0;
  /** The end of the last complete frame. */
  private finishedLength = 0;
  /**
   * Initial capacity of the next buffer: slightly more than recent flushes needed, because clients
   * tend to keep their batch size.
   */
  private initialBytes = INITIAL_BYTES_MIN;

  /** Returns everything written since the last `take`, and resets the writer. */
  take(): Buffer {
    const taken = this.bytes.subarray(0, this.length);
    // The next buffer gets a quarter more than this flush needed. It shrinks by at most an eighth
    // per flush, so that one small reply between large batches does not make it grow all over
    // again.
    const likelyBytes = Math.max(this.length * 1.25, this.initialBytes * 0.875, INITIAL_BYTES_MIN);
    this.initialBytes = Math.ceil(Math.min(likelyBytes, INITIAL_BYTES_MAX));
    this.bytes = NO_BYTES;
    this.dataView = EMPTY_DATA_VIEW;
    this.length = 0;
    this.finishedLength = 0;
    return taken;
  }

  begin(): void {
    this.frameStart = this.length;
    this.int(0);
  }

  end(): void {
    this.dataView.setInt32(this.frameStart, this.length - this.frameStart - 4);
    this.finishedLength = this.length;
  }

  /** Discards the current frame, if one is unfinished. */
  drop(): void {
    this.length = this.finishedLength;
  }

  /** Starts a frame with a ReplyHeader. */
  reply(xid: number, zxid: number, error: number): void {
    this.frameStart = this.length;
    const at = this.reserve(20);
    this.dataView.setInt32(at + 4, xid);
    setLong(this.dataView, at + 8, zxid);
    this.dataView.setInt32(at + 16, error);
  }

  int(value: number): void {
    const at = this.reserve(4);
    this.dataView.setInt32(at, value);
  }

  bool(value: boolean): void {
    const at = this.reserve(1);
    this.bytes[at] = value ? 1 : 0;
  }

  long(value: number): void {
    const at = this.reserve(8);
    setLong(this.dataView, at, value);
  }

  /** Writes 16 hex digits as a long. '' is written as 0. */
  hex(digits: string): void {
    this.setHex(this.reserve(8), digits);
  }

  string(text: string): void {
    // At most three bytes for each UTF-16 unit.
    const at = this.reserve(4 + text.length * 3);
    const size = this.bytes.write(text, at + 4);
    this.dataView.setInt32(at, size);
    this.length = at + 4 + size;
  }

  buffer(bytes: Uint8Array | null): void {
    if (bytes === null) {
      this.int(NULL_LENGTH);
      return;
    }
    const at = this.reserve(4 + bytes.length);
    this.dataView.setInt32(at, bytes.length);
    this.bytes.set(bytes, at + 4);
  }

  /** Like `buffer`. For short items, copying words is several times faster than creating a view. */
  range(source: DataView, start: number, length: number): void {
    const to = this.reserve(4 + length) + 4;
    const { dataView } = this;
    dataView.setInt32(to - 4, length);
    let at = 0;
    for (; at + 4 <= length; at += 4)
      dataView.setInt32(to + at, source.getInt32(start + at, true), true);
    for (; at < length; at++) dataView.setUint8(to + at, source.getUint8(start + at));
  }

  vector<Item>(items: readonly Item[], write: (item: Item) => void): void {
    this.int(items.length);
    for (const item of items) write(item);
  }

  strings(texts: readonly string[]): void {
    this.int(texts.length);
    for (const text of texts) this.string(text);
  }

  acl(entries: readonly AclEntry[]): void {
    this.vector(entries, ({ permissions, scheme, id }) => {
      this.int(permissions);
      this.string(scheme);
      this.string(id);
    });
  }

  stat(stat: Stat): void {
    const at = this.reserve(STAT_BYTES);
    const { dataView } = this;
    setLong(dataView, at, stat.czxid);
    setLong(dataView, at + 8, stat.mzxid);
    setLong(dataView, at + 16, stat.ctimeMs);
    setLong(dataView, at + 24, stat.mtimeMs);
    dataView.setInt32(at + 32, stat.version);
    dataView.setInt32(at + 36, stat.cversion);
    dataView.setInt32(at + 40, stat.aversion);
    this.setHex(at + 44, stat.ephemeralOwner);
    dataView.setInt32(at + 52, stat.dataLength);
    dataView.setInt32(at + 56, stat.numChildren);
    setLong(dataView, at + 60, stat.pzxid);
  }

  private setHex(at: number, digits: string): void {
    if (digits === '') setLong(this.dataView, at, 0);
    else this.bytes.write(digits, at, 'hex');
  }

  private reserve(count: number): number {
    const at = this.length;
    this.length = at + count;
    if (this.length > this.bytes.length) this.grow(at);
    return at;
  }

  private grow(keptBytes: number): void {
    const larger = Buffer.allocUnsafe(
      Math.max(this.initialBytes, 2 * this.bytes.length, this.length),
    );
    if (keptBytes > 0) larger.set(this.bytes.subarray(0, keptBytes));
    this.bytes = larger;
    this.dataView = new DataView(larger.buffer, larger.byteOffset, larger.length);
  }
}

/**
 * Nearly every create uses the open ACL, and decoding its two strings would cost more than the rest
 * of the request.
 */
const OPEN_ACL_BYTES = encodeAcl(openAcl.entries);

function encodeAcl(entries: readonly AclEntry[]): ByteView {
  const writer = new JuteWriter();
  writer.acl(entries);
  return new ByteView(new Uint8Array(writer.take()));
}

function setLong(dataView: DataView, at: number, value: number): void {
  dataView.setInt32(at, Math.floor(value / TWO_32));
  dataView.setInt32(at + 4, value | 0);
}
