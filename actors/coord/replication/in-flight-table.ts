/**
 * In-flight table: a ring of operations indexed by their ascending tags. It is not a `Map`, because
 * a `Map` used as a queue rehashes every few hundred entries, and V8 keeps the contents of the old
 * tables alive until its next full collection.
 */

/** Tags wrap around here. V8 would box a larger number. */
const TAG_MAX = 0x7fff_ffff;
const INITIAL_CAPACITY = 64;
/** The table shrinks to this capacity when it becomes empty after a burst. */
const IDLE_CAPACITY = 2048;

function createCells<Value>(count: number): (Value | undefined)[] {
  return new Array(count).fill(undefined);
}

export class InFlightTable<Value extends { readonly tag: number }> {
  size = 0;
  /** Indexed by the low bits of the tag; at least half of the cells are free. */
  private cells = createCells<Value>(INITIAL_CAPACITY);
  /**
   * The current or last tag of each cell. Most lookups are for another member's tags and fail here,
   * without loading the value.
   */
  private tags = new Int32Array(INITIAL_CAPACITY);
  private lastTag: number;

  /** The first tag follows `lastTag`. */
  constructor(lastTag: number) {
    this.lastTag = lastTag & TAG_MAX;
  }

  /** Returns an unused tag, which is valid for `add` until the next call. */
  takeTag(): number {
    do this.lastTag = (this.lastTag + 1) & TAG_MAX;
    while (this.cells[this.toIndex(this.lastTag)] !== undefined);
    return this.lastTag;
  }

  get(tag: number): Value | undefined {
    const index = this.toIndex(tag);
    return this.tags[index] === tag ? this.cells[index] : undefined;
  }

  add(value: Value): void {
    this.put(value);
    this.size += 1;
    if (2 * this.size > this.cells.length) this.resize(2 * this.cells.length);
  }

  /** The value must be in the table. */
  delete({ tag }: Value): void {
    this.cells[this.toIndex(tag)] = undefined;
    this.size -= 1;
    if (this.size === 0 && this.cells.length > IDLE_CAPACITY) this.resize(IDLE_CAPACITY);
  }

  /** Whether a value older than `than` satisfies the predicate. Checks the nearest first. */
  someOlder(than: Value, predicate: (value: Value) => boolean): boolean {
    const age = this.computeAge(than);
    for (let back = 1; back < this.cells.length; back++) {
      const value = this.cells[this.toIndex(than.tag - back)];
      if (value !== undefined && this.computeAge(value) > age && predicate(value)) return true;
    }
    return false;
  }

  oldestFirst(): Value[] {
    const all = this.cells.filter((value) => value !== undefined);
    return all.sort((a, b) => this.computeAge(b) - this.computeAge(a));
  }

  private put(value: Value): void {
    const index = this.toIndex(value.tag);
    this.cells[index] = value;
    this.tags[index] = value.tag;
  }

  private resize(count: number): void {
    const before = this.cells;
    this.cells = createCells(count);
    this.tags = new Int32Array(count);
    for (const value of before) if (value !== undefined) this.put(value);
  }

  /** Number of tags issued since this value's. */
  private computeAge({ tag }: Value): number {
    return (this.lastTag - tag) & TAG_MAX;
  }

  private toIndex(tag: number): number {
    return tag & (this.cells.length - 1);
  }
}
