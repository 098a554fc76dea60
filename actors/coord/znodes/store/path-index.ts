/**
 * Hash index from path to node number, in typed arrays with linear probing. Each bucket stores the
 * hash, so a miss touches no node and avoids CPU cache misses.
 *
 * The index is sharded into many small tables, because growing a table copies it in one step. A
 * `Map` would be copied too, needs several times the memory, and is traced by the garbage
 * collector.
 */
import { assert } from '#protocol/core/errors.ts';
import type { ByteView } from '../../codec/byte-view.ts';
import { NO_NODE, type NodeStore } from './node-store.ts';
import { PathKey } from './path-key.ts';

const TABLE_BITS = 8;
const TABLES = 1 << TABLE_BITS;
/** A bucket has two words: the node number and the hash of its path. */
const BUCKET_WORDS = 2;
const INITIAL_BUCKETS = 4;
const LOAD_FACTOR_MAX = 0.75;
const LOAD_FACTOR_MIN = 0.125;
const SHRINK_ABOVE_BUCKETS = 64;

export class PathIndex {
  private readonly store: NodeStore;
  private readonly tables = Array.from(
    { length: TABLES },
    () => new Int32Array(INITIAL_BUCKETS * BUCKET_WORDS),
  );
  private readonly counts = new Int32Array(TABLES);
  private count = 0;
  private readonly key = new PathKey();
  /** The last path passed to `intern`, with its node in `lastNumber`; '' is not a valid path. */
  private lastPath = '';
  private lastNumber = NO_NODE;

  constructor(store: NodeStore) {
    this.store = store;
  }

  get size(): number {
    return this.count;
  }

  /** Returns NO_NODE if the path does not exist. */
  get(path: string): number {
    if (path === this.lastPath) return this.lastNumber;
    return this.key.setText(path) ? this.lookUpKey() : NO_NODE;
  }

  /** Also remembers the result, because this path is looked up next, whether it exists or not. */
  intern(source: ByteView, start: number, length: number): string {
    const fits = this.key.setBytes(source, start, length);
    const number = fits ? this.lookUpKey() : NO_NODE;
    this.lastNumber = number;
    this.lastPath = number === NO_NODE ? source.text(start, length) : this.store.getPath(number);
    // A new path is inserted next, so keep its key. Invalid UTF-8 decodes to an invalid path, which
    // has no node either.
    if (fits) this.key.text = this.lastPath;
    return this.lastPath;
  }

  /** Inserts a new node under a valid path. Returns false, changing nothing, if the path exists. */
  add(path: string, number: number): boolean {
    if (!this.reinsert(path, number)) return false;
    this.key.setText(path);
    this.store.setPath(number, path, this.key);
    return true;
  }

  /** Like `add`, for a node that was deleted from the index and still stores its path. */
  reinsert(path: string, number: number): boolean {
    const fits = this.key.setText(path);
    assert(fits, 'path is too long');
    const { hash } = this.key;
    this.resizeIfNeeded(hash & (TABLES - 1));
    const table = this.selectTable(hash);
    const at = this.findBucket(table);
    if (table[at] !== NO_NODE) return false;
    table[at] = number;
    table[at + 1] = hash;
    this.counts[hash & (TABLES - 1)]! += 1;
    this.count += 1;
    if (path === this.lastPath) this.lastNumber = number;
    return true;
  }

  /** The path must exist. */
  delete(path: string): void {
    if (path === this.lastPath) this.lastNumber = NO_NODE;
    this.key.setText(path);
    const { hash } = this.key;
    const table = this.selectTable(hash);
    closeGap(table, this.findBucket(table));
    this.counts[hash & (TABLES - 1)]! -= 1;
    this.count -= 1;
    this.resizeIfNeeded(hash & (TABLES - 1));
  }

  private lookUpKey(): number {
    const table = this.selectTable(this.key.hash);
    return table[this.findBucket(table)]!;
  }

  /** Returns the key's bucket, or the empty bucket where it would be inserted. */
  private findBucket(table: Int32Array): number {
    const { key } = this;
    for (let at = firstBucket(key.hash, table); ; at = nextBucket(at, table)) {
      const number = table[at]!;
      if (number === NO_NODE) return at;
      if (table[at + 1] === key.hash && this.store.hasPath(number, key)) return at;
    }
  }

  private selectTable(hash: number): Int32Array {
    return this.tables[hash & (TABLES - 1)]!;
  }

  private resizeIfNeeded(index: number): void {
    const table = this.tables[index]!;
    const buckets = table.length / BUCKET_WORDS;
    const load = this.counts[index]! / buckets;
    const isSparse = load < LOAD_FACTOR_MIN && buckets > SHRINK_ABOVE_BUCKETS;
    if (load < LOAD_FACTOR_MAX && !isSparse) return;
    const resized = new Int32Array(isSparse ? table.length / 2 : table.length * 2);
    for (let from = 0; from < table.length; from += BUCKET_WORDS) {
      if (table[from] === NO_NODE) continue;
      let at = firstBucket(table[from + 1]!, resized);
      while (resized[at] !== NO_NODE) at = nextBucket(at, resized);
      resized[at] = table[from]!;
      resized[at + 1] = table[from + 1]!;
    }
    this.tables[index] = resized;
  }
}

/** The low bits of the hash already selected the table. */
function firstBucket(hash: number, table: Int32Array): number {
  return ((hash >>> TABLE_BITS) * BUCKET_WORDS) & (table.length - 1);
}

function nextBucket(at: number, table: Int32Array): number {
  return (at + BUCKET_WORDS) & (table.length - 1);
}

/**
 * Frees a bucket by backward-shift deletion, because a search stops at an empty one (Knuth, 6.4,
 * algorithm R).
 */
function closeGap(table: Int32Array, freed: number): void {
  const last = table.length - 1;
  let gap = freed;
  for (let at = nextBucket(gap, table); table[at] !== NO_NODE; at = nextBucket(at, table)) {
    // An entry may move into the gap only if its search passes the gap on the way to it.
    const hasPassed = ((at - firstBucket(table[at + 1]!, table)) & last) >= ((at - gap) & last);
    if (!hasPassed) continue;
    table[gap] = table[at]!;
    table[gap + 1] = table[at + 1]!;
    gap = at;
  }
  table[gap] = NO_NODE;
}
