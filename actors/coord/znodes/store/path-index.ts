/**
 * Path → number of the node: hashes and numbers side by side in typed arrays, with linear probing. A path that is not
 * there is found out without a look at any node, each of which would be a miss of the processor's cache.
 *
 * Many small tables instead of one, since a table that has become too small is replaced in one step. A map of V8 would
 * be copied likewise, takes several times the memory, and is gone through by the collector.
 */
import { assert } from '../../../../protocol/core/errors.ts';
import type { Span } from '../../codec/span.ts';
import { NO_NODE, type NodeStore } from './node-store.ts';
import { PathKey } from './path-key.ts';

const TABLE_BITS = 8;
const TABLES = 1 << TABLE_BITS;
/** A place has two words: the number of a node, and the hash of its path. */
const PLACE_WORDS = 2;
const PLACES_FIRST = 4;
const TAKEN_SHARE_MAX = 0.75;
const RECENT_PLACES = 1024;

export class PathIndex {
  private readonly store: NodeStore;
  private readonly tables = Array.from(
    { length: TABLES },
    () => new Int32Array(PLACES_FIRST * PLACE_WORDS),
  );
  private readonly counts = new Int32Array(TABLES);
  private count = 0;
  /** Places of paths that were found lately, close together: the way to one in `tables` passes three pieces of memory. */
  private readonly recent = new Int32Array(RECENT_PLACES * PLACE_WORDS);
  private readonly key = new PathKey();
  /** The last that was looked for by its bytes; '' is no path. */
  private lastPath = '';
  private lastNumber = NO_NODE;
  /** Hashes of paths. */
  private expected: number[] = [];
  /** Means nothing: V8 leaves out reads that are not used. */
  private fetched = 0;

  constructor(store: NodeStore) {
    this.store = store;
  }

  get size(): number {
    return this.count;
  }

  /** NO_NODE: there is none. */
  get(path: string): number {
    if (path === this.lastPath) return this.lastNumber;
    return this.key.setText(path) ? this.numberOfKey() : NO_NODE;
  }

  /** It is the next to be asked for, whether it is there or not. */
  textOf(span: Span, start: number, length: number): string {
    const fits = this.key.setBytes(span, start, length);
    const number = fits ? this.numberOfKey() : NO_NODE;
    this.lastNumber = number;
    this.lastPath = number === NO_NODE ? span.text(start, length) : this.store.pathOf(number);
    // A new path is entered next. Bytes that are no UTF-8 give a text that is no legal path, and has no node either.
    if (fits) this.key.text = this.lastPath;
    return this.lastPath;
  }

  /**
   * Of a path that is about to be added; changes nothing. Its place is in no cache of the processor, and a create that
   * finds that out by itself waits for the memory alone: `fetchExpected` waits for many at once.
   */
  expect(span: Span, start: number, length: number): void {
    if (this.key.setBytes(span, start, length)) this.expected.push(this.key.hash);
  }

  fetchExpected(): void {
    for (const hash of this.expected) {
      const table = this.tableOf(hash);
      this.fetched ^= table[firstPlace(hash, table)]!;
    }
    this.expected = [];
  }

  /** Gives a new node its path, which is a legal one. False, and nothing has changed, when it is there already. */
  add(path: string, number: number): boolean {
    if (!this.enter(path, number)) return false;
    this.key.setText(path);
    this.store.setPath(number, path, this.key);
    return true;
  }

  /** As `add`, of a node that was deleted here and still has its path. */
  enter(path: string, number: number): boolean {
    const fits = this.key.setText(path);
    assert(fits, 'a path is not too long');
    const { hash } = this.key;
    this.makeRoom(hash & (TABLES - 1));
    const table = this.tableOf(hash);
    const at = this.placeOfKey(table);
    if (table[at] !== NO_NODE) return false;
    table[at] = number;
    table[at + 1] = hash;
    this.counts[hash & (TABLES - 1)]! += 1;
    this.count += 1;
    if (path === this.lastPath) this.lastNumber = number;
    return true;
  }

  /** The path must be there. */
  delete(path: string): void {
    if (path === this.lastPath) this.lastNumber = NO_NODE;
    this.key.setText(path);
    const { hash } = this.key;
    const table = this.tableOf(hash);
    this.recent[firstPlace(hash, this.recent)] = NO_NODE;
    closeGap(table, this.placeOfKey(table));
    this.counts[hash & (TABLES - 1)]! -= 1;
    this.count -= 1;
  }

  private numberOfKey(): number {
    const { key, recent } = this;
    const at = firstPlace(key.hash, recent);
    const likely = recent[at + 1] === key.hash ? recent[at]! : NO_NODE;
    if (likely !== NO_NODE && this.store.hasPath(likely, key)) return likely;
    const table = this.tableOf(key.hash);
    const number = table[this.placeOfKey(table)]!;
    recent[at] = number;
    recent[at + 1] = key.hash;
    return number;
  }

  /** Where it is, or the free place where it would be. */
  private placeOfKey(table: Int32Array): number {
    const { key } = this;
    for (let at = firstPlace(key.hash, table); ; at = nextPlace(at, table)) {
      const number = table[at]!;
      if (number === NO_NODE) return at;
      if (table[at + 1] === key.hash && this.store.hasPath(number, key)) return at;
    }
  }

  private tableOf(hash: number): Int32Array {
    return this.tables[hash & (TABLES - 1)]!;
  }

  private makeRoom(index: number): void {
    const table = this.tables[index]!;
    if (this.counts[index]! * PLACE_WORDS < table.length * TAKEN_SHARE_MAX) return;
    const larger = new Int32Array(table.length * 2);
    for (let from = 0; from < table.length; from += PLACE_WORDS) {
      if (table[from] === NO_NODE) continue;
      let at = firstPlace(table[from + 1]!, larger);
      while (larger[at] !== NO_NODE) at = nextPlace(at, larger);
      larger[at] = table[from]!;
      larger[at + 1] = table[from + 1]!;
    }
    this.tables[index] = larger;
  }
}

/** The lowest bits have chosen the table. */
function firstPlace(hash: number, table: Int32Array): number {
  return ((hash >>> TABLE_BITS) * PLACE_WORDS) & (table.length - 1);
}

function nextPlace(at: number, table: Int32Array): number {
  return (at + PLACE_WORDS) & (table.length - 1);
}

/** Frees a place. A search ends at a free one, so those that had to pass it move up (Knuth, 6.4, algorithm R). */
function closeGap(table: Int32Array, freed: number): void {
  const last = table.length - 1;
  let gap = freed;
  for (let at = nextPlace(gap, table); table[at] !== NO_NODE; at = nextPlace(at, table)) {
    const hasPassed = ((at - firstPlace(table[at + 1]!, table)) & last) >= ((at - gap) & last);
    if (!hasPassed) continue;
    table[gap] = table[at]!;
    table[gap + 1] = table[at + 1]!;
    gap = at;
  }
  table[gap] = NO_NODE;
}
