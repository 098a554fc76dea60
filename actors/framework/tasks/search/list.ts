/** What a search has found, in an order that stays: who scrolls through it meets each line once, and costs no search. */
import type { Steps } from '../../../../protocol/mesos/codec/long-messages.ts';
import type {
  SearchReply,
  SearchRequest,
  SearchSort,
} from '../../../../protocol/tasks/task-search.ts';
import { inSteps } from '../../../core/sliced-work.ts';
import type { Columns } from '../../../ports/history-store.ts';
import { type Fingerprint, rankOf } from './fingerprint.ts';
import type { FoundLines, Place } from './found-lines.ts';
import type { Found } from './scan.ts';

type Order = Pick<SearchRequest, 'sort' | 'reverse'>;

const SORTED_A_STEP = 2048;

/** The least comes first. */
const keys: Readonly<Record<Exclude<SearchSort, 'age'>, (line: Columns) => string | number>> = {
  name: ({ name }) => name.toLowerCase(),
  state: rankOf,
  role: ({ queue }) => queue,
  owner: ({ owner }) => owner,
  ended: ({ endedAtMs }) => -endedAtMs,
};

export class SearchList {
  /** Lines and elements: what it costs in memory. */
  readonly size: number;
  private readonly lines: FoundLines;
  /** Of `lines`, in the order of the list. */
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

  /** How a list of what is found now would differ; undefined where it would not. */
  changeTo(found: Found): SearchReply['changed'] {
    const { fingerprint, order } = this;
    if (found.fingerprint.sumFor(order.sort) === fingerprint.sumFor(order.sort)) return undefined;
    return {
      newLines: found.lines.countNewerThan(this.lines.newest),
    };
  }

  elementCount(arrayId: string): number {
    return this.arrays.get(arrayId)?.elements.length ?? 0;
  }

  /** The ids of these lines, where the elements of open arrays follow them: those that need a look first. */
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

/** The newest first among equals. */
function* sortedBy(sort: SearchSort, lines: FoundLines): Steps<Uint32Array> {
  const byAge = (yield* lines.newestFirst()) ?? (yield* comparedByAge(lines));
  if (sort === 'age') return byAge;
  // Most lines share their key with many others.
  const groups = new Map<string | number, Place[]>();
  yield* inSteps(byAge, (place) => {
    const key = keys[sort](lines.at(place));
    if (groups.get(key)?.push(place) === undefined) groups.set(key, [place]);
  });
  const inOrder = yield* sorted([...groups.keys()], (a, b) => (a < b ? -1 : 1));
  const byKey = new Uint32Array(byAge.length);
  let count = 0;
  yield* inSteps(inOrder, (key) => {
    for (const place of groups.get(key)!) byKey[count++] = place;
  });
  return byKey;
}

function* comparedByAge(lines: FoundLines): Steps<Uint32Array> {
  const places: Place[] = [];
  yield* lines.each((_, place) => places.push(place));
  return Uint32Array.from(yield* sorted(places, (a, b) => lines.numberAt(b) - lines.numberAt(a)));
}

/** Short runs are sorted at one stroke each, and then merged. */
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
  // By age they mostly come in order, or against it.
  if (compare(right.at(-1)!, left[0]!) < 0) return right.concat(left);
  if (compare(left.at(-1)!, right[0]!) <= 0) return left.concat(right);
  const merged: Item[] = [];
  let [inLeft, inRight] = [0, 0];
  yield* inSteps(items, () => {
    const isLeft =
      inRight === right.length ||
      (inLeft < left.length && compare(left[inLeft]!, right[inRight]!) <= 0);
    merged.push(isLeft ? left[inLeft++]! : right[inRight++]!);
  });
  return merged;
}
