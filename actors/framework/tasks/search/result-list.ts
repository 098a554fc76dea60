/**
 * A sorted snapshot of a search result. A client that pages through it sees each row once, without
 * repeating the search.
 */

import { forEachInSteps } from '#actors/core/time-slicer.ts';
import type { Columns } from '#actors/ports/history-store.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import type { SearchReply, SearchRequest, SearchSort } from '#protocol/tasks/task-search.ts';
import { type Fingerprint, getStateRank } from './fingerprint.ts';
import type { ScanResult } from './scan.ts';

type Order = Pick<SearchRequest, 'sort' | 'reverse'>;

const SORT_STEP_SIZE = 2048;

/** Sort keys, in ascending order. */
const keys: Readonly<Record<Exclude<SearchSort, 'age'>, (row: Columns) => string | number>> = {
  name: ({ name }) => name.toLowerCase(),
  state: getStateRank,
  role: ({ queue }) => queue,
  owner: ({ owner }) => owner,
  ended: ({ endedAtMs }) => -endedAtMs,
};

export class ResultList {
  /** The number of rows and elements held, as a measure of memory use. */
  size: number;
  private readonly rows: readonly Columns[];
  private readonly newest: number;
  private readonly arrays = new Map<number, { readonly row: number; elements: Columns[] }>();
  private readonly sortedArrays = new Set<number>();
  private readonly order: Order;
  private readonly fingerprint: Fingerprint;

  static *of(result: ScanResult, order: Order): Steps<ResultList> {
    const rows = yield* sortRows(order.sort, result.matches);
    if (order.reverse) rows.reverse();
    const list = new ResultList(rows, result, order);
    yield* forEachInSteps(rows, ({ number }, row) => {
      const elements = result.elements.get(number)?.elements;
      if (elements === undefined) return;
      list.arrays.set(number, { row, elements });
      list.size += elements.length;
    });
    return list;
  }

  private constructor(rows: readonly Columns[], result: ScanResult, order: Order) {
    this.order = order;
    this.rows = rows;
    this.newest = result.newest;
    this.fingerprint = result.fingerprint;
    this.size = rows.length;
  }

  /** Compares this snapshot with a new result. Returns undefined if they are the same. */
  *diff(result: ScanResult): Steps<SearchReply['changed']> {
    const { fingerprint, order } = this;
    if (result.fingerprint.sumFor(order.sort) === fingerprint.sumFor(order.sort)) return undefined;
    let newRows = 0;
    yield* forEachInSteps(result.matches, ({ number }) => {
      if (number > this.newest) newRows += 1;
    });
    return { newRows };
  }

  elementCount(arrayNumber: number): number {
    return this.arrays.get(arrayNumber)?.elements.length ?? 0;
  }

  /**
   * Returns the rows of one page. The arrays with `openNumbers` are followed by their elements, those
   * that need attention first.
   */
  *window(
    { offset, limit }: SearchRequest,
    openNumbers: readonly number[],
  ): Steps<{ page: readonly Columns[]; rowCount: number }> {
    const open = [...new Set(openNumbers)].filter((number) => this.arrays.has(number));
    open.sort((a, b) => this.arrays.get(a)!.row - this.arrays.get(b)!.row);
    const page: Columns[] = [];
    let rowCount = 0;
    const append = (count: number, rowAt: (index: number) => Columns) => {
      for (let at = Math.max(0, offset - rowCount); at < count && page.length < limit; at++)
        page.push(rowAt(at));
      rowCount += count;
    };
    let from = 0;
    for (const number of open) {
      const array = this.arrays.get(number)!;
      if (!this.sortedArrays.has(number))
        array.elements = yield* mergeSort(
          array.elements,
          (a, b) => getStateRank(a) - getStateRank(b) || a.position - b.position,
        );
      this.sortedArrays.add(number);
      append(array.row + 1 - from, (at) => this.rows[from + at]!);
      append(array.elements.length, (at) => array.elements[at]!);
      from = array.row + 1;
    }
    append(this.rows.length - from, (at) => this.rows[from + at]!);
    return { page, rowCount };
  }
}

/** Sorts the rows; ties are ordered newest first. */
function* sortRows(sort: SearchSort, rows: readonly Columns[]): Steps<Columns[]> {
  const byAge = yield* mergeSort(rows, (a, b) => b.number - a.number);
  if (sort === 'age') return byAge;
  // Group by key first, because most rows share their key with many others.
  const groups = new Map<string | number, Columns[]>();
  yield* forEachInSteps(byAge, (row) => {
    const key = keys[sort](row);
    if (groups.get(key)?.push(row) === undefined) groups.set(key, [row]);
  });
  const inOrder = yield* mergeSort([...groups.keys()], (a, b) => (a < b ? -1 : 1));
  const byKey: Columns[] = [];
  yield* forEachInSteps(inOrder, (key) => {
    for (const row of groups.get(key)!) byKey.push(row);
  });
  return byKey;
}

/** A merge sort that yields between steps. */
function* mergeSort<Item>(
  items: readonly Item[],
  compare: (a: Item, b: Item) => number,
): Steps<Item[]> {
  if (items.length <= SORT_STEP_SIZE) {
    yield;
    return items.toSorted(compare);
  }
  const half = items.length >>> 1;
  const left = yield* mergeSort(items.slice(0, half), compare);
  const right = yield* mergeSort(items.slice(half), compare);
  // When sorting by age, the input is usually already ascending or descending.
  if (compare(right.at(-1)!, left[0]!) < 0) return right.concat(left);
  if (compare(left.at(-1)!, right[0]!) <= 0) return left.concat(right);
  const merged: Item[] = [];
  let [inLeft, inRight] = [0, 0];
  yield* forEachInSteps(items, () => {
    const isLeft =
      inRight === right.length ||
      (inLeft < left.length && compare(left[inLeft]!, right[inRight]!) <= 0);
    merged.push(isLeft ? left[inLeft++]! : right[inRight++]!);
  });
  return merged;
}
