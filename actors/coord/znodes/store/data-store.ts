/**
 * Stores the data and paths of all znodes, outside V8's heap. The garbage collector
 * would otherwise traverse a million strings or buffers repeatedly, and stall the member
 * (docs/design/storage.md#the-off-heap-tree).
 *
 * Blocks are multiples of 16 bytes, and come from slabs.
 * Large data get a buffer of their own. A reference is valid only together with the length it was
 * allocated for.
 *
 * A positive reference is a block in a slab, and a negative one is a key of `long`.
 */
import { assert } from '#protocol/core/errors.ts';
import { type ByteSink, NO_DATA, NULL_DATA } from '../model/data.ts';
import { hasher } from '../model/hash.ts';
import { SegmentedMap } from '../model/segmented-map.ts';
import { SlabAllocator } from './slab-allocator.ts';

const UNIT_BYTES = 16;
const REGION_BITS = 12;
const REGION_UNITS = 1 << REGION_BITS;
const LONG_BYTES = 1024;
/**
 * Small copies share a pool of this size, because a buffer for each would cost more than its
 * content.
 */
const POOL_BYTES = 32 * 1024;
/** Reserved references for empty and for null data. */
const NOTHING = 0;
const NULL = 1;

/**
 * One buffer viewed as bytes and as words. Copying and hashing whole words is several times faster.
 */
class Region {
  readonly bytes: Uint8Array;
  readonly words: Int32Array;
  readonly memory: ArrayBuffer;
  readonly buffer: Buffer;
  readonly view: DataView;

  constructor(size: number) {
    this.memory = new ArrayBuffer(size);
    this.bytes = new Uint8Array(this.memory);
    this.words = new Int32Array(this.memory);
    this.buffer = Buffer.from(this.memory);
    this.view = new DataView(this.memory);
  }
}

export class DataStore {
  private readonly slabs = new SlabAllocator(
    REGION_BITS,
    () => new Region(REGION_UNITS * UNIT_BYTES),
    new Region(0),
  );
  private readonly long = new SegmentedMap<number, Uint8Array>();
  /** Reused, because references have 32 bits and a member may see more writes than that. */
  private readonly freeLong: number[] = [];
  private pool = new Region(0);
  private poolUsed = 0;

  /** Stores a copy of `data` and returns its reference. */
  put(data: Uint8Array): number {
    const { length } = data;
    if (length === 0) return data === NULL_DATA ? NULL : NOTHING;
    if (length > LONG_BYTES) return this.putLong(data);
    const reference = this.slabs.allocate(toUnits(length));
    this.getRegion(reference).bytes.set(data, toOffset(reference));
    return reference;
  }

  /**
   * Like `release` followed by `put`. New data usually have a similar length, and reuse the block.
   */
  replace(reference: number, length: number, data: Uint8Array): number {
    if (reference > NULL && toUnits(length) === toUnits(data.length)) {
      this.getRegion(reference).bytes.set(data, toOffset(reference));
      return reference;
    }
    this.release(reference, length);
    return this.put(data);
  }

  /**
   * Like `put`, for the first `count` words (at least one). For a short path a loop is cheaper than
   * creating a view.
   */
  putWords(words: Int32Array, count: number): number {
    const length = 4 * count;
    if (length > LONG_BYTES) return this.putLong(new Uint8Array(words.buffer, 0, length));
    const reference = this.slabs.allocate(toUnits(length));
    const stored = this.getRegion(reference).words;
    const first = toOffset(reference) >>> 2;
    for (let at = 0; at < count; at++) stored[first + at] = words[at]!;
    return reference;
  }

  /** Returns a copy. */
  get(reference: number, length: number): Uint8Array {
    if (reference === NULL) return NULL_DATA;
    if (reference === NOTHING) return NO_DATA;
    if (reference < 0) return this.getLong(reference).slice();
    const size = toUnits(length) * UNIT_BYTES;
    if (this.poolUsed + size > this.pool.bytes.length) {
      this.pool = new Region(POOL_BYTES);
      this.poolUsed = 0;
    }
    const start = this.poolUsed;
    this.poolUsed += size;
    const from = this.getRegion(reference).words;
    const to = this.pool.words;
    const firstFrom = toOffset(reference) >>> 2;
    const firstTo = start >>> 2;
    for (let word = 0; word < size >>> 2; word++) to[firstTo + word] = from[firstFrom + word]!;
    return new Uint8Array(this.pool.memory, start, length);
  }

  /** Returns a view that is valid until the next `put` or `release`. */
  view(reference: number, length: number): Uint8Array {
    if (reference === NULL) return NULL_DATA;
    if (reference === NOTHING) return NO_DATA;
    if (reference < 0) return this.getLong(reference).subarray(0, length);
    return new Uint8Array(this.getRegion(reference).memory, toOffset(reference), length);
  }

  /** Decodes the bytes from `start` to `end` (at least one) as UTF-8. */
  text(reference: number, end: number, start = 0): string {
    if (reference < 0)
      return Buffer.from(this.getLong(reference).buffer).toString('utf8', start, end);
    const offset = toOffset(reference);
    return this.getRegion(reference).buffer.toString('utf8', offset + start, offset + end);
  }

  /** Passes the bytes from `start` to `end` (at least one) to `sink`. */
  copy(reference: number, start: number, end: number, sink: ByteSink): void {
    if (reference < 0) sink.range(new DataView(this.getLong(reference).buffer), start, end - start);
    else sink.range(this.getRegion(reference).view, toOffset(reference) + start, end - start);
  }

  /**
   * Whether the stored data start with the first `count` words. `count` is at least one, and within
   * the data.
   */
  beginsWith(reference: number, words: Int32Array, count: number): boolean {
    const isLong = reference < 0;
    const stored = isLong
      ? new Int32Array(this.getLong(reference).buffer, 0, count)
      : this.getRegion(reference).words;
    const first = isLong ? 0 : toOffset(reference) >>> 2;
    for (let at = 0; at < count; at++) if (stored[first + at] !== words[at]) return false;
    return true;
  }

  /** Leaves the result in `hasher`. */
  hash(reference: number, length: number): void {
    hasher.begin(3);
    if (reference === NULL) hasher.word(-1);
    else if (reference === NOTHING) hasher.bytes(NO_DATA);
    else if (reference < 0) hasher.bytes(this.getLong(reference));
    else {
      const { words, bytes } = this.getRegion(reference);
      hasher.words(words, bytes, toOffset(reference), length);
    }
  }

  release(reference: number, length: number): void {
    if (reference === NOTHING || reference === NULL) return;
    if (reference < 0) {
      this.long.delete(reference);
      this.freeLong.push(reference);
      return;
    }
    this.slabs.release(reference, toUnits(length));
  }

  private putLong(data: Uint8Array): number {
    // If no reference is free, those from -1 to `-size` are all in use, and we take the next.
    const reference = this.freeLong.pop() ?? -1 - this.long.size;
    this.long.add(reference, new Uint8Array(data));
    return reference;
  }

  private getLong(reference: number): Uint8Array {
    const bytes = this.long.get(reference);
    assert(bytes !== undefined, 'released data were read');
    return bytes;
  }

  private getRegion(reference: number): Region {
    return this.slabs.getMemory(reference);
  }
}

function toUnits(length: number): number {
  return (length + UNIT_BYTES - 1) >>> 4;
}

function toOffset(reference: number): number {
  return (reference & (REGION_UNITS - 1)) * UNIT_BYTES;
}
