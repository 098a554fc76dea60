/**
 * A sorted snapshot of a search result. A client that pages through it sees each row once, without
 * repeating the search.
 */

import { forEachInSteps } from '#actors/core/time-slicer.ts';
import type { Columns } from '#actors/ports/history-store.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import type { SearchReply, SearchRequest, SearchSort } from '#protocol/tasks/task-search.ts';
import { type Fingerprint, getStateRank } from './fingerprint.ts';
import type { MatchedRows, RowRef } from './matched-rows.ts';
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
  readonly size: number;
  private readonly matches: MatchedRows;
  /** The row references in sort order. */
  private readonly refs: Uint32Array;
  private readonly arrays = new Map<string, { readonly row: number; elements: Columns[] }>();
  private readonly sortedArrays = new Set<string>();
  private readonly order: Order;
  private readonly fingerprint: Fingerprint;

  static *of(result: ScanResult, order: Order): Steps<ResultList> {
    const refs = yield* sortRows(order.sort, result.matches);
    if (order.reverse) refs.reverse();
    return new ResultList(refs, result, order);
  }

  private constructor(refs: Uint32Array, result: ScanResult, order: Order) {
    this.order = order;
    this.matches = result.matches;
    this.refs = refs;
    this.fingerprint = result.fingerprint;
    this.size = result.matches.rowsHeld;
    if (result.elements.size > 0)
      for (let row = 0; row < refs.length; row++) {
        if (refs[row]! < result.firstArray) continue;
        const id = this.idAt(row);
        const elements = result.elements.get(id)?.elements;
        if (elements === undefined) continue;
        this.arrays.set(id, { row, elements });
        this.size += elements.length;
      }
  }

  /** Compares this snapshot with a new result. Returns undefined if they are the same. */
  diff(result: ScanResult): SearchReply['changed'] {
    const { fingerprint, order } = this;
    if (result.fingerprint.sumFor(order.sort) === fingerprint.sumFor(order.sort)) return undefined;
    return {
      newRows: result.matches.countNewerThan(this.matches.newest),
    };
  }

  elementCount(arrayId: string): number {
    return this.arrays.get(arrayId)?.elements.length ?? 0;
  }

  /**
   * Returns the task ids of one page. An expanded array is followed by its elements, those that
   * need attention first.
   */
  *window(request: SearchRequest): Steps<{ ids: readonly string[]; rowCount: number }> {
    const { offset, limit } = request;
    const open = [...new Set(request.open)].filter((id) => this.arrays.has(id));
    open.sort((a, b) => this.arrays.get(a)!.row - this.arrays.get(b)!.row);
    const ids: string[] = [];
    let rowCount = 0;
    const append = (count: number, idAt: (index: number) => string) => {
      for (let at = Math.max(0, offset - rowCount); at < count && ids.length < limit; at++)
        ids.push(idAt(at));
      rowCount += count;
    };
    let from = 0;
    for (const id of open) {
      const array = this.arrays.get(id)!;
      if (!this.sortedArrays.has(id))
        array.elements = yield* mergeSort(
          array.elements,
          (a, b) => getStateRank(a) - getStateRank(b) || a.position - b.position,
        );
      this.sortedArrays.add(id);
      append(array.row + 1 - from, (at) => this.idAt(from + at));
      append(array.elements.length, (at) => array.elements[at]!.id);
      from = array.row + 1;
    }
    append(this.matches.length - from, (at) => this.idAt(from + at));
    return { ids, rowCount };
  }

  private idAt(row: number): string {
    return this.matches.at(this.refs[row]!).id;
  }
}

/** Sorts the rows; ties are ordered newest first. */
function* sortRows(sort: SearchSort, matches: MatchedRows): Steps<Uint32Array> {
  const byAge = (yield* matches.newestFirst()) ?? (yield* sortByAge(matches));
  if (sort === 'age') return byAge;
  // Group by key first, because most rows share their key with many others.
  const groups = new Map<string | number, RowRef[]>();
  yield* forEachInSteps(byAge, (ref) => {
    const key = keys[sort](matches.at(ref));
    if (groups.get(key)?.push(ref) === undefined) groups.set(key, [ref]);
  });
  const inOrder = yield* mergeSort([...groups.keys()], (a, b) => (a < b ? -1 : 1));
  const byKey = new Uint32Array(byAge.length);
  let count = 0;
  yield* forEachInSteps(inOrder, (key) => {
    for (const ref of groups.get(key)!) byKey[count++] = ref;
  });
  return byKey;
}

function* sortByAge(matches: MatchedRows): Steps<Uint32Array> {
  const refs: RowRef[] = [];
  yield* matches.each((_, ref) => refs.push(ref));
  return Uint32Array.from(
    yield* mergeSort(refs, (a, b) => matches.numberAt(b) - matches.numberAt(a)),
  );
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
