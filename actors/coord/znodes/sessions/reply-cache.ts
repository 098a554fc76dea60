/**
 * Reply cache of one session, so that a duplicate write gets its original reply.
 *
 * Limited in count and bytes: the oldest replies are evicted first, the latest never. Each is
 * stored as a latin1 string, which costs V8 far less than a small buffer or the decoded objects.
 */
import type { Zxid } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { OperationResult } from '#protocol/znodes/operations.ts';
import { ByteReader, ByteWriter } from '../../codec/bytes.ts';
import { readResult, writeResult } from '../codec/result-codec.ts';
import { HashSum, hasher } from '../model/hash.ts';

const CAPACITY = limits.sessionOutstanding;
const writer = new ByteWriter();

export class ReplyCache {
  readonly sum = new HashSum();
  private readonly texts: string[] = [];
  private firstKept = 1;
  private last = 0;
  private bytes = 0;

  remember(number: number, zxid: Zxid, wallMs: number, result: OperationResult): void {
    writer.clear();
    writer.varuint(zxid);
    writer.varuint(wallMs);
    writeResult(writer, result, { zxid, wallMs });
    this.put(number, writer.toLatin1());
  }

  /** Adds an encoded reply, as returned by `all`. */
  put(number: number, text: string): void {
    // The cache holds consecutive numbers. A restore from a snapshot starts at any number.
    if (number !== this.last + 1) this.resetAt(number);
    if (this.count === CAPACITY) this.evictOldest();
    this.last = number;
    this.texts[number % CAPACITY] = text;
    this.bytes += text.length;
    addHash(this.sum, number, text);
    while (this.bytes > limits.sessionReplyBytes && this.count > 1) this.evictOldest();
  }

  find(number: number): { readonly zxid: Zxid; readonly result: OperationResult } | undefined {
    if (number < this.firstKept || number > this.last) return undefined;
    const reader = new ByteReader(Buffer.from(this.texts[number % CAPACITY]!, 'latin1'));
    const zxid = reader.varuint() as Zxid;
    const wallMs = reader.varuint();
    return { zxid, result: readResult(reader, { zxid, wallMs }) };
  }

  get count(): number {
    return this.last - this.firstKept + 1;
  }

  /** Write number of the oldest cached reply. */
  get first(): number {
    return this.firstKept;
  }

  /** The encoded replies, oldest first. */
  all(): string[] {
    const texts: string[] = [];
    for (let number = this.firstKept; number <= this.last; number++)
      texts.push(this.texts[number % CAPACITY]!);
    return texts;
  }

  get byteLength(): number {
    return this.bytes;
  }

  evictAllButLast(): void {
    while (this.count > 1) this.evictOldest();
  }

  clear(): void {
    this.resetAt(1);
  }

  private resetAt(number: number): void {
    this.texts.length = 0;
    this.sum.clear();
    this.bytes = 0;
    this.firstKept = number;
    this.last = number - 1;
  }

  private evictOldest(): void {
    const text = this.texts[this.firstKept % CAPACITY]!;
    subtractHash(this.sum, this.firstKept, text);
    this.texts[this.firstKept % CAPACITY] = '';
    this.bytes -= text.length;
    this.firstKept += 1;
  }
}

function addHash(sum: HashSum, number: number, text: string): void {
  hash(number, text);
  sum.add(hasher.high, hasher.low);
}

function subtractHash(sum: HashSum, number: number, text: string): void {
  hash(number, text);
  sum.subtract(hasher.high, hasher.low);
}

function hash(number: number, text: string): void {
  hasher.begin(5);
  hasher.number(number);
  hasher.latin1(text);
  hasher.end();
}
