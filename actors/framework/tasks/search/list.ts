/** What a search has found, in an order that stays: who scrolls through it meets each line once, and costs no search. */
import type { Steps } from '../../../../protocol/mesos/long-messages.ts';
import type { SearchReply, SearchRequest, SearchSort } from '../../../../protocol/task-search.ts';
import type { Columns } from '../../../history-store.ts';
import { inSteps } from '../../../sliced-work.ts';
import { type Fingerprint, rankOf } from './fingerprint.ts';
import type { Found } from './scan.ts';

type Order = Pick<SearchRequest, 'sort' | 'reverse'>;

const SORTED_A_STEP = 2048;
const PLACED_A_STEP = 8192;
const NUMBERS_A_LINE_MAX = 16;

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
  private readonly lines: readonly Columns[];
  private readonly arrays = new Map<string, { readonly line: number; elements: Columns[] }>();
  private readonly sortedArrays = new Set<string>();
  private readonly order: Order;
  private readonly fingerprint: Fingerprint;

  static *of(found: Found, order: Order): Steps<SearchList> {
    const lines = yield* sortedBy(order.sort, found);
    if (order.reverse) lines.reverse();
    return new SearchList(lines, found, order);
  }

  private constructor(lines: readonly Columns[], found: Found, order: Order) {
    this.order = order;
    this.lines = lines;
    this.fingerprint = found.fingerprint;
    this.size = lines.length;
    if (found.elements.size > 0)
      for (const [line, { id }] of lines.entries()) {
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
      newLines: found.numbers.reduce((count, one) => count + +(one > fingerprint.newest), 0),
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
      append(array.line + 1 - from, (at) => this.lines[from + at]!.id);
      append(array.elements.length, (at) => array.elements[at]!.id);
      from = array.line + 1;
    }
    append(this.lines.length - from, (at) => this.lines[from + at]!.id);
    return { ids, lineCount };
  }
}

/** The newest first among equals. */
function* sortedBy(sort: SearchSort, found: Found): Steps<Columns[]> {
  const byAge = yield* newestFirst(found);
  if (sort === 'age') return byAge;
  // Most lines share their key with many others.
  const groups = new Map<string | number, Columns[]>();
  yield* inSteps(byAge, (line) => {
    const key = keys[sort](line);
    if (groups.get(key)?.push(line) === undefined) groups.set(key, [line]);
  });
  const inOrder = yield* sorted([...groups.keys()], (a, b) => (a < b ? -1 : 1));
  const byKey: Columns[] = [];
  yield* inSteps(inOrder, (key) => {
    for (const line of groups.get(key)!) byKey.push(line);
  });
  return byKey;
}

/** Each line has a number of its own. Where few numbers are left out, that is its place, and nothing is compared. */
function* newestFirst({ lines, numbers, fingerprint }: Found): Steps<Columns[]> {
  const range =
    fingerprint.newest -
    numbers.reduce((least, one) => Math.min(least, one), fingerprint.newest) +
    1;
  if (range <= NUMBERS_A_LINE_MAX * lines.length) {
    const places = new Int32Array(range).fill(-1);
    for (let place = 0; place < numbers.length; place++) {
      places[fingerprint.newest - numbers[place]!] = place;
      if (place % PLACED_A_STEP === 0) yield;
    }
    const inOrder: Columns[] = [];
    for (let at = 0; at < range; at++) {
      if (places[at]! >= 0) inOrder.push(lines[places[at]!]!);
      if (at % PLACED_A_STEP === 0) yield;
    }
    if (inOrder.length === lines.length) return inOrder;
  }
  const places = yield* sorted([...numbers.keys()], (a, b) => numbers[b]! - numbers[a]!);
  return places.map((place) => lines[place]!);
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
