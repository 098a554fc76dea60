/**
 * The rows that a search matched, stored as references into their blocks. Copying 100,000 objects
 * into a list and sorting it would take longer than the scan.
 */
import type { Steps } from '../../../../protocol/mesos/codec/long-messages.ts';
import type { Columns } from '../../../ports/history-store.ts';
import { type Block, ROWS_A_BLOCK } from './block.ts';

/** A reference to one matched row. Rows that were added later have higher references. */
export type Place = number;

interface Part {
  /** All rows of the block. */
  readonly rows: readonly Columns[];
  readonly numbers: Float64Array;
  /** The indices of the matched rows. */
  readonly found: Uint16Array;
}

/** Bucket sort is used while the range of task numbers is at most this many times the row count. */
const NUMBERS_A_LINE_MAX = 16;
/** Fewer matches than this are copied, so that their block can be garbage collected. */
const FEW_ROWS = ROWS_A_BLOCK / 8;
const NOBODY: Place = 2 ** 31 - 1;

export class FoundLines {
  length = 0;
  /** The highest task number among the matches. */
  newest = 0;
  /** The number of rows kept in memory, including unmatched rows of referenced blocks. */
  rowsHeld = 0;
  private oldest = Number.POSITIVE_INFINITY;
  private readonly parts: Part[] = [];

  /** A lower bound on the references of rows that are added later. */
  get nextPlace(): Place {
    return this.parts.length * ROWS_A_BLOCK;
  }

  add({ rows, numbers }: Block, found: Uint16Array): void {
    if (found.length === 0) return;
    let { oldest, newest } = this;
    for (let at = 0; at < found.length; at++) {
      const number = numbers[found[at]!]!;
      if (number < oldest) oldest = number;
      if (number > newest) newest = number;
    }
    this.oldest = oldest;
    this.newest = newest;
    this.length += found.length;
    const part = { rows, numbers, found };
    this.parts.push(found.length < FEW_ROWS ? copyOfFound(part) : part);
    this.rowsHeld += this.parts.at(-1)!.rows.length;
  }

  at(place: Place): Columns {
    return this.parts[Math.floor(place / ROWS_A_BLOCK)]!.rows[place % ROWS_A_BLOCK]!;
  }

  numberAt(place: Place): number {
    return this.parts[Math.floor(place / ROWS_A_BLOCK)]!.numbers[place % ROWS_A_BLOCK]!;
  }

  /** Visits the rows in no particular order. */
  *each(use: (line: Columns, place: Place) => void): Steps<void> {
    for (const [index, { rows, found }] of this.parts.entries()) {
      for (const row of found) use(rows[row]!, index * ROWS_A_BLOCK + row);
      yield;
    }
  }

  countNewerThan(number: number): number {
    let count = 0;
    for (const { numbers, found } of this.parts)
      for (const row of found) count += +(numbers[row]! > number);
    return count;
  }

  /**
   * Bucket-sorts the rows by task number. Returns undefined if the numbers are sparse or not
   * unique.
   */
  *newestFirst(): Steps<Uint32Array | undefined> {
    const range = Math.max(0, this.newest - this.oldest + 1);
    if (range > NUMBERS_A_LINE_MAX * this.length) return undefined;
    const byAge = new Uint32Array(range).fill(NOBODY);
    for (const [index, part] of this.parts.entries()) {
      enter(byAge, this.newest, part, index * ROWS_A_BLOCK);
      yield;
    }
    const places = withoutGaps(byAge);
    return places.length === this.length ? places : undefined;
  }
}

function copyOfFound({ rows, numbers, found }: Part): Part {
  const copy = { rows: [] as Columns[], numbers: new Float64Array(found.length) };
  found.forEach((row, at) => {
    copy.rows.push(rows[row]!);
    copy.numbers[at] = numbers[row]!;
  });
  return { ...copy, found: found.map((_, at) => at) };
}

function enter(byAge: Uint32Array, newest: number, { numbers, found }: Part, first: Place): void {
  for (let at = 0; at < found.length; at++)
    byAge[newest - numbers[found[at]!]!] = first + found[at]!;
}

function withoutGaps(places: Uint32Array): Uint32Array {
  let count = 0;
  for (let at = 0; at < places.length; at++)
    if (places[at] !== NOBODY) places[count++] = places[at]!;
  return places.slice(0, count);
}
