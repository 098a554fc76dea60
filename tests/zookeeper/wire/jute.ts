/**
 * Jute, ZooKeeper's serialization format: big-endian fields in order, without tags. Strings and
 * buffers are a length and bytes, and vectors a count and items; -1 means null. This codec is
 * deliberately independent of the coord's, because no test would catch a bug that both ends share.
 */
export class JuteWriter {
  readonly #chunks: Buffer[] = [];

  bool(value: boolean): this {
    return this.raw(Buffer.from([value ? 1 : 0]));
  }

  int(value: number): this {
    const chunk = Buffer.alloc(4);
    chunk.writeInt32BE(value);
    return this.raw(chunk);
  }

  long(value: bigint): this {
    const chunk = Buffer.alloc(8);
    chunk.writeBigInt64BE(BigInt.asIntN(64, value));
    return this.raw(chunk);
  }

  buffer(value: Buffer | null): this {
    return value === null ? this.int(-1) : this.int(value.length).raw(value);
  }

  string(value: string | null): this {
    return this.buffer(value === null ? null : Buffer.from(value, 'utf8'));
  }

  vector<Item>(items: readonly Item[] | null, write: (item: Item) => void): this {
    this.int(items === null ? -1 : items.length);
    for (const item of items ?? []) write(item);
    return this;
  }

  strings(items: readonly string[]): this {
    return this.vector(items, (item) => this.string(item));
  }

  raw(bytes: Buffer): this {
    this.#chunks.push(bytes);
    return this;
  }

  bytes(): Buffer {
    return Buffer.concat(this.#chunks);
  }
}

/** Throws RangeError when a record is longer than its frame. */
export class JuteReader {
  readonly #bytes: Buffer;
  #offset = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  /** Number of unread bytes. It is 0 after a record has been read completely. */
  get left(): number {
    return this.#bytes.length - this.#offset;
  }

  bool(): boolean {
    return this.#consume(1)[0] !== 0;
  }

  int(): number {
    return this.#consume(4).readInt32BE();
  }

  long(): bigint {
    return this.#consume(8).readBigInt64BE();
  }

  buffer(): Buffer | null {
    const length = this.int();
    return length < 0 ? null : this.#consume(length);
  }

  string(): string | null {
    return this.buffer()?.toString('utf8') ?? null;
  }

  vector<Item>(read: () => Item): Item[] | null {
    const count = this.int();
    return count < 0 ? null : Array.from({ length: count }, read);
  }

  #consume(length: number): Buffer {
    if (length > this.left)
      throw new RangeError(`need ${length} bytes, but only ${this.left} remain`);
    const slice = this.#bytes.subarray(this.#offset, this.#offset + length);
    this.#offset += length;
    return slice;
  }
}

/** Prefixes a payload with its length. */
export function frame(payload: Buffer): Buffer {
  return new JuteWriter().buffer(payload).bytes();
}
