/** What a search has found, in an order that stays: who scrolls through it meets each line once, and costs no search. */
import type { Steps } from '../../../../protocol/mesos/long-messages.ts';
import { groupOfState, stateGroups } from '../../../../protocol/task-groups.ts';
import type { SearchReply, SearchRequest, SearchSort } from '../../../../protocol/task-search.ts';
import { taskStates } from '../../../../protocol/task-states.ts';
import type { Columns } from '../../../history-store.ts';
import { type Found, inSteps } from './scan.ts';

type Order = Pick<SearchRequest, 'sort' | 'reverse'>;

const SORTED_A_STEP = 2048;

const ranks = new Map(taskStates.map((state) => [state, stateGroups.indexOf(groupOfState[state])]));
const rankOf = ({ state }: Columns) => ranks.get(state)!;
const newest = (a: Columns, b: Columns) => b.number - a.number;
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
  private readonly ids: readonly string[];
  private readonly arrays = new Map<string, { readonly line: number; elements: Columns[] }>();
  private readonly sortedArrays = new Set<string>();
  private readonly order: Order;
  private readonly print: Print;

  static *of(found: Found, order: Order): Steps<SearchList> {
    const lines = yield* sortedBy(order.sort, found.lines);
    if (order.reverse) lines.reverse();
    return new SearchList(lines, found, order);
  }

  private constructor(lines: readonly Columns[], found: Found, order: Order) {
    this.order = order;
    this.ids = lines.map(({ id }) => id);
    this.print = printOf(found, order);
    this.size = lines.length;
    if (found.elements.size > 0)
      for (const [line, id] of this.ids.entries()) {
        const elements = found.elements.get(id)?.elements;
        if (elements === undefined) continue;
        this.arrays.set(id, { line, elements });
        this.size += elements.length;
      }
  }

  /** How a list of what is found now would differ; undefined where it would not. */
  changeTo(found: Found): SearchReply['changed'] {
    const { sum, newest } = this.print;
    if (printOf(found, this.order).sum === sum) return undefined;
    return { newLines: found.lines.reduce((count, line) => count + +(line.number > newest), 0) };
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
      append(array.line + 1 - from, (at) => this.ids[from + at]!);
      append(array.elements.length, (at) => array.elements[at]!.id);
      from = array.line + 1;
    }
    append(this.ids.length - from, (at) => this.ids[from + at]!);
    return { ids, lineCount };
  }
}

interface Print {
  /** Differs where other lines are found, or where what they are sorted by has changed. */
  readonly sum: number;
  readonly newest: number;
}

function printOf({ lines, elements }: Found, { sort }: Order): Print {
  const isByState = sort === 'state' || sort === 'ended';
  let sum = 0;
  let newest = 0;
  const add = (value: number) => {
    const mixed = Math.imul(value, 0x9e3779b1);
    sum = (sum + Math.imul(mixed ^ (mixed >>> 15), 0x85ebca6b)) | 0;
  };
  for (const line of lines) {
    add(line.number * 8 + (isByState ? rankOf(line) : 0));
    newest = Math.max(newest, line.number);
  }
  for (const ofArray of elements.values())
    for (const { number, position } of ofArray.elements) add(-1 - number * 1021 - position);
  return { sum, newest };
}

/** The newest first among equals. */
function* sortedBy(sort: SearchSort, lines: readonly Columns[]): Steps<Columns[]> {
  const byAge = yield* sorted(lines, newest);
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
