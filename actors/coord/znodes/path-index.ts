/**
 * Path → number of the node: hashes and numbers side by side in typed arrays, with linear probing. A path that is not
 * there is found out without a look at any node, each of which would be a miss of the processor's cache.
 *
 * Many small tables instead of one, since a table that has become too small is replaced in one step. A map of V8 would
 * be copied likewise, takes several times the memory, and is gone through by the collector.
 */
import { NO_NODE, type NodeStore } from './node-store.ts';

const TABLE_BITS = 8;
const TABLES = 1 << TABLE_BITS;
/** A place has two words: the number of a node, and the hash of its path. */
const PLACE_WORDS = 2;
const PLACES_FIRST = 4;
const TAKEN_SHARE_MAX = 0.75;

export class PathIndex {
  private readonly store: NodeStore;
  private readonly tables = Array.from(
    { length: TABLES },
    () => new Int32Array(PLACES_FIRST * PLACE_WORDS),
  );
  private readonly counts = new Int32Array(TABLES);
  private count = 0;
  /** Of the last node that was found by its bytes; '' is no path. */
  private lastPath = '';
  private lastNumber = NO_NODE;

  constructor(store: NodeStore) {
    this.store = store;
  }

  get size(): number {
    return this.count;
  }

  /** NO_NODE: there is none. */
  get(path: string): number {
    if (path === this.lastPath) return this.lastNumber;
    const hash = hashOf(path);
    const table = this.tableOf(hash);
    return table[this.placeOf(path, hash, table)]!;
  }

  /** Of a node that is there: it is the next to be asked for. */
  textOf(bytes: Uint8Array, start: number, length: number): string | undefined {
    const hash = hashOfBytes(bytes, start, length);
    if (hash === undefined) return undefined;
    const table = this.tableOf(hash);
    for (let at = firstPlace(hash, table); table[at] !== NO_NODE; at = nextPlace(at, table)) {
      if (table[at + 1] !== hash) continue;
      const path = this.store.pathOf(table[at]!);
      if (!isText(path, bytes, start, length)) continue;
      this.lastPath = path;
      this.lastNumber = table[at]!;
      return path;
    }
    return undefined;
  }

  /** False, and nothing has changed, when the path is there already. */
  add(path: string, number: number): boolean {
    const hash = hashOf(path);
    this.makeRoom(hash & (TABLES - 1));
    const table = this.tableOf(hash);
    const at = this.placeOf(path, hash, table);
    if (table[at] !== NO_NODE) return false;
    table[at] = number;
    table[at + 1] = hash;
    this.counts[hash & (TABLES - 1)]! += 1;
    this.count += 1;
    return true;
  }

  /** The path must be there. */
  delete(path: string): void {
    if (path === this.lastPath) this.forgetLast();
    const hash = hashOf(path);
    const table = this.tableOf(hash);
    closeGap(table, this.placeOf(path, hash, table));
    this.counts[hash & (TABLES - 1)]! -= 1;
    this.count -= 1;
  }

  private forgetLast(): void {
    this.lastPath = '';
    this.lastNumber = NO_NODE;
  }

  /** Where it is, or the free place where it would be. */
  private placeOf(path: string, hash: number, table: Int32Array): number {
    for (let at = firstPlace(hash, table); ; at = nextPlace(at, table)) {
      const number = table[at]!;
      if (number === NO_NODE) return at;
      if (table[at + 1] === hash && this.store.pathOf(number) === path) return at;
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

function hashOf(path: string): number {
  const { length } = path;
  let hash = length;
  for (let at = 0; at < length; at++) hash = mix(hash, path.charCodeAt(at));
  return spread(hash);
}

/** As `hashOf` of their text; undefined when some stand for a character together. */
function hashOfBytes(bytes: Uint8Array, start: number, length: number): number | undefined {
  let hash = length;
  for (let at = start; at < start + length; at++) {
    const code = bytes[at]!;
    if (code >= 0x80) return undefined;
    hash = mix(hash, code);
  }
  return spread(hash);
}

function mix(hash: number, code: number): number {
  return Math.imul(hash ^ code, 0x5bd1e995);
}

function spread(hash: number): number {
  const mixed = Math.imul(hash ^ (hash >>> 15), 0x85ebca6b);
  return mixed ^ (mixed >>> 13);
}

function isText(text: string, bytes: Uint8Array, start: number, length: number): boolean {
  if (text.length !== length) return false;
  for (let at = 0; at < length; at++) if (text.charCodeAt(at) !== bytes[start + at]) return false;
  return true;
}
