/**
 * A sorted snapshot of a search result. A client that pages through it sees each row once, without
 * repeating the search.
 */
import type { Steps } from '../../../../protocol/mesos/codec/long-messages.ts';
import type {
  SearchReply,
  SearchRequest,
  SearchSort,
} from '../../../../protocol/tasks/task-search.ts';
import { forEachInSteps } from '../../../core/time-slicer.ts';
import type { Columns } from '../../../ports/history-store.ts';
import { type Fingerprint, rankOf } from './fingerprint.ts';
import type { FoundLines, Place } from './matched-rows.ts';
import type { Found } from './scan.ts';

type Order = Pick<SearchRequest, 'sort' | 'reverse'>;

const SORTED_A_STEP = 2048;

/** Sort keys, in ascending order. */
const keys: Readonly<Record<Exclude<SearchSort, 'age'>, (line: Columns) => string | number>> = {
  name: ({ name }) => name.toLowerCase(),
  state: rankOf,
  role: ({ queue }) => queue,
  owner: ({ owner }) => owner,
  ended: ({ endedAtMs }) => -endedAtMs,
};

export class SearchList {
  /** The number of rows and elements held, as a measure of memory use. */
  readonly size: number;
  private readonly lines: FoundLines;
  /** The row references in sort order. */
  private readonly places: Uint32Array;
  private readonly arrays = new Map<string, { readonly line: number; elements: Columns[] }>();
  private readonly sortedArrays = new Set<string>();
  private readonly order: Order;
  private readonly fingerprint: Fingerprint;

  static *of(found: Found, order: Order): Steps<SearchList> {
    const places = yield* sortedBy(order.sort, found.lines);
    if (order.reverse) places.reverse();
    return new SearchList(places, found, order);
  }

  private constructor(places: Uint32Array, found: Found, order: Order) {
    this.order = order;
    this.lines = found.lines;
    this.places = places;
    this.fingerprint = found.fingerprint;
    this.size = found.lines.rowsHeld;
    if (found.elements.size > 0)
      for (let line = 0; line < places.length; line++) {
        if (places[line]! < found.firstArray) continue;
        const id = this.idAt(line);
        const elements = found.elements.get(id)?.elements;
        if (elements === undefined) continue;
        this.arrays.set(id, { line, elements });
        this.size += elements.length;
      }
  }

  /** Compares this snapshot with a new result. Returns undefined if they are the same. */
  changeTo(found: Found): SearchReply['changed'] {
    const { fingerprint, order } = this;
    if (found.fingerprint.sumFor(order.sort) === fingerprint.sumFor(order.sort)) return undefined;
    return {
      newRows: found.lines.countNewerThan(this.lines.newest),
    };
  }

  elementCount(arrayId: string): number {
    return this.arrays.get(arrayId)?.elements.length ?? 0;
  }

  /**
   * Returns the task ids of one page. An expanded array is followed by its elements, those that
   * need attention first.
   */
  *window(request: SearchRequest): Steps<{ ids: readonly string[]; lineCount: number }> {
    const { offset, limit } = request;
    const open = [...new Set(request.open)].filter((id) => this.arrays.has(id));
    open.sort((a, b) => this.arrays.get(a)!.line - this.arrays.get(b)!.line);
    const ids: string[] = [];
    let lineCount = 0;
    const append = (count: number, idAt: (index: number) => string) => {
      for (let at = Math.max(0, offset - lineCount); at < count && ids.length < limit; at++)
        ids.push(idAt(at));
      lineCount += count;
    };
    let from = 0;
    for (const id of open) {
      const array = this.arrays.get(id)!;
      if (!this.sortedArrays.has(id))
        array.elements = yield* sorted(
          array.elements,
          (a, b) => rankOf(a) - rankOf(b) || a.position - b.position,
        );
      this.sortedArrays.add(id);
      append(array.line + 1 - from, (at) => this.idAt(from + at));
      append(array.elements.length, (at) => array.elements[at]!.id);
      from = array.line + 1;
    }
    append(this.lines.length - from, (at) => this.idAt(from + at));
    return { ids, lineCount };
  }

  private idAt(line: number): string {
    return this.lines.at(this.places[line]!).id;
  }
}

/** Sorts the rows; ties are ordered newest first. */
function* sortedBy(sort: SearchSort, lines: FoundLines): Steps<Uint32Array> {
  const byAge = (yield* lines.newestFirst()) ?? (yield* comparedByAge(lines));
  if (sort === 'age') return byAge;
  // Group by key first, because most rows share their key with many others.
  const groups = new Map<string | number, Place[]>();
  yield* forEachInSteps(byAge, (place) => {
    const key = keys[sort](lines.at(place));
    if (groups.get(key)?.push(place) === undefined) groups.set(key, [place]);
  });
  const inOrder = yield* sorted([...groups.keys()], (a, b) => (a < b ? -1 : 1));
  const byKey = new Uint32Array(byAge.length);
  let count = 0;
  yield* forEachInSteps(inOrder, (key) => {
    for (const place of groups.get(key)!) byKey[count++] = place;
  });
  return byKey;
}

function* comparedByAge(lines: FoundLines): Steps<Uint32Array> {
  const places: Place[] = [];
  yield* lines.each((_, place) => places.push(place));
  return Uint32Array.from(yield* sorted(places, (a, b) => lines.numberAt(b) - lines.numberAt(a)));
}

/** A merge sort that yields between steps. */
function* sorted<Item>(
  items: readonly Item[],
  compare: (a: Item, b: Item) => number,
): Steps<Item[]> {
  if (items.length <= SORTED_A_STEP) {
    yield;
    return items.toSorted(compare);
  }
  const half = items.length >>> 1;
  const left = yield* sorted(items.slice(0, half), compare);
  const right = yield* sorted(items.slice(half), compare);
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
