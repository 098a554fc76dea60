/** Selects archived calls in the orders of `mz.task.list`, without reading a block. */

import type { HistoryQuery, ListPosition } from '#actors/ports/history-store.ts';
import type { Block, BlockIndex } from './block-index.ts';
import { FINGERPRINT_BYTES, toIdPrefix } from './key-table.ts';
import { listNumbers, type NumberSet, type Span } from './number-set.ts';

const CANDIDATES_PER_STEP = 1000;
const NUMBER_DIGITS_MAX = 15;
/** It sorts after every character of an id. */
const LAST = '~';

/** Returns the calls of a block that are worth reading, if any. */
export type BlockFilter = (block: Block) => NumberSet | undefined;

export type Candidate = { readonly block: Block } & (
  | { readonly number: number }
  | { readonly fingerprint: number }
);

export interface Candidates {
  /** In the order of the query. A call that was archived twice may occur twice. */
  readonly all: readonly Candidate[];
  /** Where they end, if there are more. */
  readonly until?: ListPosition | undefined;
}

/** For the orders `oldest` and `newest`. */
export function selectByNumber(
  index: BlockIndex,
  { order, after, until }: HistoryQuery,
  filter: BlockFilter,
): Candidates {
  const isDescending = order === 'newest';
  const span = isDescending
    ? { first: until?.number ?? 0, last: (after?.number ?? Infinity) - 1 }
    : { first: (after?.number ?? 0) + 1, last: until?.number ?? Infinity };
  const all = listNearest(index, span, isDescending, filter);
  if (all.length < CANDIDATES_PER_STEP) return { all };
  return { all, until: { id: '', number: all.at(-1)!.number, position: 0 } };
}

/**
 * For the order `id` and the ids `call-…`. Among numbers of one length, they sort as the numbers.
 * The result may include calls with keys.
 */
export function selectUnkeyed(
  index: BlockIndex,
  query: HistoryQuery,
  filter: BlockFilter,
): Candidates {
  const toPrefix = (number: number) => `call-${number}-`;
  const hasUnkeyed: BlockFilter = (block) =>
    block.keyCount < block.calls ? filter(block) : undefined;
  const all = Array.from({ length: NUMBER_DIGITS_MAX }, (_, digits) => 10 ** digits)
    .map((first) => narrow({ first, last: 10 * first - 1 }, toPrefix, query))
    .flatMap((span) => listNearest(index, span, false, hasUnkeyed))
    .map((one) => ({ ...one, id: toPrefix(one.number) + LAST }))
    .sort((a, b) => (a.id < b.id ? -1 : +(a.id > b.id)));
  const last = all[CANDIDATES_PER_STEP - 1];
  if (last === undefined) return { all };
  return {
    all: all.filter(({ id }) => id <= last.id),
    until: { id: last.id, number: 0, position: 0 },
  };
}

/** For the order `id` and the ids `key-…`. */
export function selectKeyed(
  index: BlockIndex,
  query: HistoryQuery,
  filter: BlockFilter,
): Candidates {
  const span = narrow({ first: 0, last: 256 ** FINGERPRINT_BYTES - 1 }, toIdPrefix, query);
  if (span.first > span.last) return { all: [] };
  const accepts = (handle: number) => filter(index.getByHandle(handle)) !== undefined;
  const { entries, last } = index.keys.list(span, CANDIDATES_PER_STEP, accepts);
  return {
    all: entries.map(({ fingerprint, handle }) => ({
      fingerprint,
      block: index.getByHandle(handle),
    })),
    until: last < span.last ? { id: toIdPrefix(last) + LAST, number: 0, position: 0 } : undefined,
  };
}

/** Returns the values of the span whose ids can be in the query's range. `toPrefix` must ascend. */
function narrow(
  span: Span,
  toPrefix: (value: number) => string,
  { after, until, idPrefix = '' }: HistoryQuery,
): Span {
  const findFirst = (holds: (prefix: string) => boolean) => {
    let [low, high] = [span.first, span.last + 1];
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      if (holds(toPrefix(middle))) high = middle;
      else low = middle + 1;
    }
    return low;
  };
  return {
    first: findFirst((prefix) => prefix + LAST > (after?.id ?? '') && prefix + LAST > idPrefix),
    last: findFirst((prefix) => prefix > (until?.id ?? LAST) || prefix > idPrefix + LAST) - 1,
  };
}

/** Returns the first numbers of the span from one of its ends, or all if there are few. */
function listNearest(index: BlockIndex, given: Span, isDescending: boolean, filter: BlockFilter) {
  const span = { ...given };
  let found: { readonly number: number; readonly block: Block }[] = [];
  const trim = () => {
    found.sort((a, b) => (isDescending ? b.number - a.number : a.number - b.number));
    const last = found[CANDIDATES_PER_STEP - 1]?.number;
    if (last === undefined) return;
    span[isDescending ? 'first' : 'last'] = last;
    found = found.filter(({ number }) => number >= span.first && number <= span.last);
  };
  const visit = (block: Block) => {
    const set = filter(block);
    for (const number of set ? listNumbers(set, span) : []) found.push({ number, block });
    if (found.length > 2 * CANDIDATES_PER_STEP) trim();
  };
  if (span.first <= span.last) index.visit('numbers', span, visit, isDescending);
  trim();
  return found;
}
