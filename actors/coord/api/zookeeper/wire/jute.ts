/**
 * ZooKeeper's encoding ("jute"): big-endian integers, strings and buffers with a length before them (-1: null),
 * vectors with a count before them, records as their fields in order.
 */
import { MesozooError } from '../../../../../protocol/core/errors.ts';
import type { AclEntry, Stat } from '../../../../../protocol/znodes/operations.ts';
import { type KnownTexts, Span } from '../../../codec/span.ts';
import { openAcl } from '../../../znodes/operations/acl.ts';

/** Bounds of what a writer begins with: the least is cut from Node's pool. */
const FIRST_BYTES_MIN = 512;
const FIRST_BYTES_MAX = 64 * 1024;
const STAT_BYTES = 68;
/** Instead of the length of a string, a buffer or a vector that is not there. */
const NULL_LENGTH = -1;
const TWO_32 = 0x1_0000_0000;
const NO_BYTES = Buffer.alloc(0);
const NO_WORDS: DataView = new DataView(NO_BYTES.buffer, 0, 0);

/** Reads one frame. Throws MesozooError MARSHALLING_ERROR for what ends too early or has an impossible length. */
export class JuteReader {
  private readonly span: Span;
  // With a number from the start: a field that was undefined once, V8 checks at each use.
  private position = 0;
  private readonly end: number = 0;

  /** The frame stands in `span` from `start` to `end`, without its length. */
  constructor(span: Span, start = 0, end = span.length) {
    this.span = span;
    this.position = start;
    this.end = end;
  }

  get left(): number {
    return this.end - this.position;
  }

  int(): number {
    return this.span.words.getInt32(this.advance(4));
  }

  bool(): boolean {
    return this.span.words.getUint8(this.advance(1)) !== 0;
  }

  /** Whole numbers within ±2^53; larger ones lose their last bits, which no bound here can tell. */
  long(): number {
    const at = this.advance(8);
    return this.span.words.getInt32(at) * TWO_32 + this.span.words.getUint32(at + 4);
  }

  /** A long as 16 hex digits. */
  hex(): string {
    return this.span.text(this.advance(8), 8, 'hex');
  }

  /** Null is ''. */
  string(): string {
    return this.stringOrNull() ?? '';
  }

  stringOrNull(): string | null {
    const length = this.int();
    if (length === NULL_LENGTH) return null;
    if (length < 0) throw unreadable();
    return this.span.text(this.advance(length), length);
  }

  /** A string that has to be there, as paths have to in most requests. */
  text(): string {
    this.refuseNull();
    return this.string();
  }

  /** As `text`, of a znode that is likely to be among `paths`; `ifNull` where it need not be given. */
  path(paths: KnownTexts, ifNull?: string): string {
    const length = this.int();
    if (length === NULL_LENGTH && ifNull !== undefined) return ifNull;
    if (length < 0) throw unreadable();
    return paths.textOf(this.span, this.advance(length), length);
  }

  /** A view. */
  buffer(): Uint8Array | null {
    const length = this.int();
    if (length === NULL_LENGTH) return null;
    if (length < 0) throw unreadable();
    return this.span.view(this.advance(length), length);
  }

  /** A copy, to be kept; null is no bytes. */
  ownBuffer(): Buffer {
    return Buffer.from(this.buffer() ?? NO_BYTES);
  }

  /** Each item takes at least four bytes, so a count that lies is found before anything is allocated for it. */
  vector<Item>(read: () => Item): Item[] {
    const count = this.int();
    if (count > this.left / 4) throw unreadable();
    const items: Item[] = [];
    for (let index = 0; index < count; index++) items.push(read());
    return items;
  }

  /** A vector that has to be there. */
  strings(): string[] {
    this.refuseNull();
    return this.vector(() => this.string());
  }

  acl(): readonly AclEntry[] {
    if (this.skipEqual(OPEN_ACL_BYTES)) return openAcl.entries;
    return this.vector(() => {
      const permissions = this.int();
      const scheme = this.string();
      // Nobody looks at the id of "auth", or of an entry that is refused for its scheme; ZooKeeper stumbles over others.
      const id = scheme === 'auth' || scheme === '' ? this.string() : this.text();
      return { permissions, scheme, id };
    });
  }

  /** So many bytes that were read are read again. */
  unread(count: number): void {
    this.position -= count;
  }

  /** Passes over these bytes if they come next. */
  private skipEqual(bytes: Span): boolean {
    if (bytes.length > this.left || !this.span.hasAt(this.position, bytes)) return false;
    this.position += bytes.length;
    return true;
  }

  private refuseNull(): void {
    if (this.int() === NULL_LENGTH) throw unreadable();
    this.unread(4);
  }

  private advance(count: number): number {
    const at = this.position;
    if (count > this.end - at) throw unreadable();
    this.position = at + count;
    return at;
  }
}

function unreadable(): MesozooError {
  return new MesozooError('MARSHALLING_ERROR', 'the request ends too early, or a length is none');
}

/** Gathers frames for one connection; `take` gives them away. */
export class JuteWriter {
  private bytes: Buffer = NO_BYTES;
  /** The same memory: a buffer's own methods check far more than is needed. */
  private words = NO_WORDS;
  length = 0;
  private frameStart = 0;
  /** A little more than was taken lately: who asks for much at once does so again. */
  private firstBytes = FIRST_BYTES_MIN;

  /** What was written since the last `take`. */
  take(): Buffer {
    const taken = this.bytes.subarray(0, this.length);
    const likelyBytes = Math.max(this.length * 1.25, this.firstBytes * 0.875, FIRST_BYTES_MIN);
    this.firstBytes = Math.ceil(Math.min(likelyBytes, FIRST_BYTES_MAX));
    this.bytes = NO_BYTES;
    this.words = NO_WORDS;
    this.length = 0;
    return taken;
  }

  begin(): void {
    this.frameStart = this.length;
    this.int(0);
  }

  end(): void {
    this.words.setInt32(this.frameStart, this.length - this.frameStart - 4);
  }

  /** Forgets the frame that was begun. */
  drop(): void {
    this.length = this.frameStart;
  }

  /** Begins a frame with a reply's header. */
  reply(xid: number, zxid: number, error: number): void {
    this.frameStart = this.length;
    const at = this.room(20);
    this.words.setInt32(at + 4, xid);
    setLong(this.words, at + 8, zxid);
    this.words.setInt32(at + 16, error);
  }

  int(value: number): void {
    const at = this.room(4);
    this.words.setInt32(at, value);
  }

  bool(value: boolean): void {
    const at = this.room(1);
    this.bytes[at] = value ? 1 : 0;
  }

  long(value: number): void {
    const at = this.room(8);
    setLong(this.words, at, value);
  }

  /** 16 hex digits as a long; '' is 0. */
  hex(digits: string): void {
    this.setHex(this.room(8), digits);
  }

  string(text: string): void {
    // At most three bytes for each UTF-16 unit.
    const at = this.room(4 + text.length * 3);
    const size = this.bytes.write(text, at + 4);
    this.words.setInt32(at, size);
    this.length = at + 4 + size;
  }

  buffer(bytes: Uint8Array | null): void {
    if (bytes === null) {
      this.int(NULL_LENGTH);
      return;
    }
    const at = this.room(4 + bytes.length);
    this.words.setInt32(at, bytes.length);
    this.bytes.set(bytes, at + 4);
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
    const at = this.room(STAT_BYTES);
    const { words } = this;
    setLong(words, at, stat.czxid);
    setLong(words, at + 8, stat.mzxid);
    setLong(words, at + 16, stat.ctimeMs);
    setLong(words, at + 24, stat.mtimeMs);
    words.setInt32(at + 32, stat.version);
    words.setInt32(at + 36, stat.cversion);
    words.setInt32(at + 40, stat.aversion);
    this.setHex(at + 44, stat.ephemeralOwner);
    words.setInt32(at + 52, stat.dataLength);
    words.setInt32(at + 56, stat.numChildren);
    setLong(words, at + 60, stat.pzxid);
  }

  private setHex(at: number, digits: string): void {
    if (digits === '') setLong(this.words, at, 0);
    else this.bytes.write(digits, at, 'hex');
  }

  private room(count: number): number {
    const at = this.length;
    this.length = at + count;
    if (this.length > this.bytes.length) this.grow(at);
    return at;
  }

  private grow(keptBytes: number): void {
    const larger = Buffer.allocUnsafe(
      Math.max(this.firstBytes, 2 * this.bytes.length, this.length),
    );
    if (keptBytes > 0) larger.set(this.bytes.subarray(0, keptBytes));
    this.bytes = larger;
    this.words = new DataView(larger.buffer, larger.byteOffset, larger.length);
  }
}

/** Nearly every create has it, and to make its two strings takes longer than to read all the rest. */
const OPEN_ACL_BYTES = bytesOfAcl(openAcl.entries);

function bytesOfAcl(entries: readonly AclEntry[]): Span {
  const writer = new JuteWriter();
  writer.acl(entries);
  return new Span(new Uint8Array(writer.take()));
}

function setLong(words: DataView, at: number, value: number): void {
  words.setInt32(at, Math.floor(value / TWO_32));
  words.setInt32(at + 4, value | 0);
}
