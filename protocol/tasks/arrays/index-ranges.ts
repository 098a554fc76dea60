/**
 * Index lists and sets for job arrays, written as `1-500`, `1,3,5-9` or `0-100:10` (every tenth).
 */

export interface IndexRange {
  readonly first: number;
  readonly last: number;
  readonly step: number;
}

const PART = /^(\d{1,9})(?:-(\d{1,9})(?::(\d{1,9}))?)?$/;

/** Returns undefined if the text is malformed or its ranges overlap. */
export function parseIndices(text: string): Indices | undefined {
  const ranges: IndexRange[] = [];
  for (const part of text.split(',')) {
    const match = PART.exec(part.trim());
    if (match === null) return undefined;
    const [, first = '', last = first, step = '1'] = match;
    const range = { first: Number(first), last: Number(last), step: Number(step) };
    if (range.last < range.first || range.step < 1) return undefined;
    ranges.push(range);
  }
  ranges.sort((a, b) => a.first - b.first);
  const overlap = ranges.some((range, at) => at > 0 && range.first <= ranges[at - 1]!.last);
  return overlap ? undefined : new Indices(ranges);
}

/** Returns the indices of a validated array request. With only `values`, they start at 1. */
export function getArrayIndices(array: {
  readonly indices?: string;
  readonly values?: readonly string[];
}): Indices {
  return parseIndices(array.indices ?? `1-${array.values!.length}`)!;
}

/** An ordered index list. Maps between indices and their 0-based positions. */
export class Indices {
  readonly count: number;
  /** Sorted and non-overlapping. */
  private readonly ranges: readonly IndexRange[];
  /** The position of each range's first index. */
  private readonly positions: readonly number[];

  constructor(ranges: readonly IndexRange[]) {
    this.ranges = ranges;
    const positions: number[] = [];
    let count = 0;
    for (const range of ranges) {
      positions.push(count);
      count += countIndices(range);
    }
    this.positions = positions;
    this.count = count;
  }

  at(position: number): number {
    const at = findLastIndex(this.positions.length, (index) => this.positions[index]! <= position);
    const range = this.ranges[at];
    if (range === undefined || position >= this.count)
      throw new RangeError(`there are ${this.count} indices, and none at ${position}`);
    return range.first + (position - this.positions[at]!) * range.step;
  }

  positionOf(index: number): number | undefined {
    const at = findLastIndex(this.ranges.length, (one) => this.ranges[one]!.first <= index);
    const range = this.ranges[at];
    if (range === undefined || index > range.last || (index - range.first) % range.step !== 0)
      return undefined;
    return this.positions[at]! + (index - range.first) / range.step;
  }

  *[Symbol.iterator](): Generator<number> {
    for (const { first, last, step } of this.ranges)
      for (let index = first; index <= last; index += step) yield index;
  }
}

/** Binary search for the last index at which a monotonic predicate holds; -1 if there is none. */
function findLastIndex(count: number, predicate: (index: number) => boolean): number {
  let [low, high] = [0, count];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (predicate(middle)) low = middle + 1;
    else high = middle;
  }
  return low - 1;
}

function countIndices({ first, last, step }: IndexRange): number {
  return Math.floor((last - first) / step) + 1;
}

type Range = [first: number, last: number];

const BITS = 'bits:';
/** Sets with up to this many ranges are always stored as readable text. */
const READABLE_RANGES = 1000;

/**
 * A run-length encoded set of integers. Its size in memory is proportional to the number of ranges.
 */
export class IndexSet {
  /**
   * Disjoint, non-adjacent ranges in a gap buffer: `lower` ascends up to the last insertion, and
   * `upper` holds the rest in reverse. A pass that fills half a million gaps therefore moves each
   * range once.
   */
  private readonly lower: Range[] = [];
  private readonly upper: Range[] = [];
  private packed: string | undefined;
  size = 0;

  /** Parses the output of `toString` or `pack`. */
  static parse(text: string): IndexSet {
    const set = new IndexSet();
    if (text.startsWith(BITS)) {
      const bits = Buffer.from(text.slice(BITS.length), 'base64');
      for (let index = 0; index < bits.length * 8; index++)
        if (bits[index >> 3]! & (1 << (index & 7))) set.add(index);
    } else if (text !== '')
      for (const part of text.split(',')) {
        const [first = 0, last = first] = part.split('-').map(Number);
        set.lower.push([first, last]);
        set.size += last - first + 1;
      }
    return set;
  }

  *ranges(): Generator<Readonly<Range>> {
    for (let at = 0; at < this.rangeCount; at++) yield this.rangeAt(at);
  }

  has(index: number): boolean {
    const at = findLastIndex(this.rangeCount, (one) => this.rangeAt(one)[0] <= index);
    return at >= 0 && index <= this.rangeAt(at)[1];
  }

  add(index: number): void {
    this.addRange(index, index);
  }

  /** Adds `first` to `last` inclusive, or nothing if `last` is less. The time does not depend on their distance. */
  addRange(first: number, last: number): void {
    if (last < first) return;
    const { lower, upper } = this;
    this.moveGap(first);
    let range = lower.at(-1);
    if (range !== undefined && last <= range[1]) return;
    if (range === undefined || range[1] < first - 1) {
      // No range touches `first`, so we start an empty one, which the code below extends.
      range = [first, first - 1];
      lower.push(range);
    }
    let end = last;
    while (upper.length > 0 && upper.at(-1)![0] <= last + 1) {
      const [from, to] = upper.pop()!;
      this.size -= to - from + 1;
      end = Math.max(end, to);
    }
    this.size += end - range[1];
    range[1] = end;
    this.packed = undefined;
  }

  delete(index: number): void {
    if (!this.has(index)) return;
    this.moveGap(index);
    const [first, last] = this.lower.pop()!;
    if (first < index) this.lower.push([first, index - 1]);
    if (index < last) this.upper.push([index + 1, last]);
    this.size -= 1;
    this.packed = undefined;
  }

  /** Whether the set is well-formed, which `parse` does not check, and within 0 to `end` - 1. */
  isBelow(end: number): boolean {
    let before = -1;
    for (const [first, last] of this.ranges()) {
      if (!(Number.isInteger(first) && Number.isInteger(last) && before < first && first <= last))
        return false;
      before = last;
    }
    return before < end;
  }

  countBelow(index: number): number {
    let count = 0;
    for (const [first, last] of this.ranges()) {
      if (first >= index) break;
      count += Math.min(last, index - 1) - first + 1;
    }
    return count;
  }

  *[Symbol.iterator](): Generator<number> {
    for (const [first, last] of this.ranges())
      for (let index = first; index <= last; index++) yield index;
  }

  toString(): string {
    return Array.from(this.ranges(), ([first, last]) =>
      first === last ? `${first}` : `${first}-${last}`,
    ).join(',');
  }

  /**
   * Serializes the set for a znode: at most 167,000 characters for any set of numbers below one
   * million.
   */
  pack(): string {
    this.packed ??= this.asBits() ?? this.toString();
    return this.packed;
  }

  /**
   * Encodes the set as a bitmap. Returns undefined if the ranges, at most 14 characters each, are
   * no longer.
   */
  private asBits(): string | undefined {
    const { rangeCount } = this;
    if (rangeCount <= READABLE_RANGES) return undefined;
    const [, greatest] = this.rangeAt(rangeCount - 1);
    // A character of base64 holds six bits.
    if (rangeCount * 14 <= greatest / 6) return undefined;
    const bits = Buffer.alloc((greatest >> 3) + 1);
    for (const index of this) bits[index >> 3]! |= 1 << (index & 7);
    return BITS + bits.toString('base64');
  }

  /** Afterwards, `lower` has exactly the ranges that begin at or before `index`. */
  private moveGap(index: number): void {
    const { lower, upper } = this;
    while (lower.length > 0 && lower.at(-1)![0] > index) upper.push(lower.pop()!);
    while (upper.length > 0 && upper.at(-1)![0] <= index) lower.push(upper.pop()!);
  }

  private get rangeCount(): number {
    return this.lower.length + this.upper.length;
  }

  private rangeAt(at: number): Range {
    return at < this.lower.length ? this.lower[at]! : this.upper[this.rangeCount - 1 - at]!;
  }
}
