/**
 * The rows that a search matched, stored as references into their blocks. Copying 100,000 objects
 * into a list and sorting it would take longer than the scan.
 */

import type { Columns } from '#actors/ports/history-store.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import { type Block, ROWS_PER_BLOCK } from './block.ts';

/** A reference to one matched row. Rows that were added later have higher references. */
export type RowRef = number;

interface BlockMatches {
  /** All rows of the block. */
  readonly rows: readonly Columns[];
  readonly numbers: Float64Array;
  /** The indices of the matched rows. */
  readonly found: Uint16Array;
}

/** Bucket sort is used while the range of task numbers is at most this many times the row count. */
const NUMBERS_PER_ROW_MAX = 16;
/** Fewer matches than this are copied, so that their block can be garbage collected. */
const FEW_ROWS = ROWS_PER_BLOCK / 8;
const NO_ROW: RowRef = 2 ** 31 - 1;

export class MatchedRows {
  length = 0;
  /** The highest task number among the matches. */
  newest = 0;
  /** The number of rows kept in memory, including unmatched rows of referenced blocks. */
  rowsHeld = 0;
  private oldest = Number.POSITIVE_INFINITY;
  private readonly blocks: BlockMatches[] = [];

  /** A lower bound on the references of rows that are added later. */
  get nextRef(): RowRef {
    return this.blocks.length * ROWS_PER_BLOCK;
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
    const block = { rows, numbers, found };
    this.blocks.push(found.length < FEW_ROWS ? copyMatches(block) : block);
    this.rowsHeld += this.blocks.at(-1)!.rows.length;
  }

  at(ref: RowRef): Columns {
    return this.blocks[Math.floor(ref / ROWS_PER_BLOCK)]!.rows[ref % ROWS_PER_BLOCK]!;
  }

  numberAt(ref: RowRef): number {
    return this.blocks[Math.floor(ref / ROWS_PER_BLOCK)]!.numbers[ref % ROWS_PER_BLOCK]!;
  }

  /** Visits the rows in no particular order. */
  *each(use: (match: Columns, ref: RowRef) => void): Steps<void> {
    for (const [index, { rows, found }] of this.blocks.entries()) {
      for (const row of found) use(rows[row]!, index * ROWS_PER_BLOCK + row);
      yield;
    }
  }

  countNewerThan(number: number): number {
    let count = 0;
    for (const { numbers, found } of this.blocks)
      for (const row of found) count += +(numbers[row]! > number);
    return count;
  }

  /**
   * Bucket-sorts the rows by task number. Returns undefined if the numbers are sparse or not
   * unique.
   */
  *newestFirst(): Steps<Uint32Array | undefined> {
    const range = Math.max(0, this.newest - this.oldest + 1);
    if (range > NUMBERS_PER_ROW_MAX * this.length) return undefined;
    const byAge = new Uint32Array(range).fill(NO_ROW);
    for (const [index, block] of this.blocks.entries()) {
      fillBuckets(byAge, this.newest, block, index * ROWS_PER_BLOCK);
      yield;
    }
    const refs = withoutGaps(byAge);
    return refs.length === this.length ? refs : undefined;
  }
}

function copyMatches({ rows, numbers, found }: BlockMatches): BlockMatches {
  const copy = { rows: [] as Columns[], numbers: new Float64Array(found.length) };
  found.forEach((row, at) => {
    copy.rows.push(rows[row]!);
    copy.numbers[at] = numbers[row]!;
  });
  return { ...copy, found: found.map((_, at) => at) };
}

function fillBuckets(
  byAge: Uint32Array,
  newest: number,
  { numbers, found }: BlockMatches,
  first: RowRef,
): void {
  for (let at = 0; at < found.length; at++)
    byAge[newest - numbers[found[at]!]!] = first + found[at]!;
}

function withoutGaps(refs: Uint32Array): Uint32Array {
  let count = 0;
  for (let at = 0; at < refs.length; at++) if (refs[at] !== NO_ROW) refs[count++] = refs[at]!;
  return refs.slice(0, count);
}
