/** Finds the archived calls that match a list's query, one range at a time. */

import { comparisons, type HistoryQuery, type ListPosition } from '#actors/ports/history-store.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import type { ArchivedCalls } from '../blocks/archived-calls.ts';
import type { Block } from '../blocks/block-index.ts';
import {
  type BlockFilter,
  type Candidate,
  type Candidates,
  selectByNumber,
  selectKeyed,
  selectUnkeyed,
} from '../blocks/candidates.ts';
import type { Call } from '../model/calls.ts';
import { compileNamePattern, createMatcher, toColumns } from '../store/filter.ts';

const ROWS_PER_STEP = 200;

interface Examined {
  readonly matches: readonly ListPosition[];
  readonly until?: ListPosition | undefined;
}

/**
 * Returns the matches from the cursor up to `until`, or else to the query's own `until`. Its first
 * step decides which calls it reads. Throws NO_HISTORY.
 */
export function* examineCalls(
  calls: ArchivedCalls,
  query: HistoryQuery,
  isSeen: (number: number) => boolean,
): Steps<Examined> {
  const { index } = calls;
  const filter = createBlockFilter(query);
  const read = (selected: Candidates, isWanted?: (task: Call) => boolean) =>
    readMatches(
      calls,
      query,
      selected,
      (task) => !isSeen(task.order) && (isWanted?.(task) ?? true),
    );
  if (query.numbers !== undefined) {
    const all = [...new Set(query.numbers)]
      .sort((a, b) => a - b)
      .flatMap((number) => index.findByNumber(number).map((block) => ({ number, block })));
    return yield* read({ all: all.filter(({ block }) => filter(block)) });
  }
  if (query.order !== 'id') return yield* read(selectByNumber(index, query, filter));
  const unkeyed = selectUnkeyed(index, query, filter);
  const keyed = unkeyed.until ? undefined : selectKeyed(index, query, filter);
  const first = yield* read(unkeyed, ({ request }) => request.idempotencyKey === undefined);
  if (first.until !== undefined) return first;
  const second = yield* read(keyed!);
  return { matches: [...first.matches, ...second.matches], until: second.until };
}

function* readMatches(
  calls: ArchivedCalls,
  query: HistoryQuery,
  { all, until }: Candidates,
  isWanted: (task: Call) => boolean,
): Steps<Examined> {
  const isMatch = createMatcher(query);
  const isStrict = query.numbers !== undefined;
  const matches: ListPosition[] = [];
  for (const [at, candidate] of all.entries()) {
    const { block } = candidate;
    const previous = all[at - 1];
    // The candidates of given numbers are not in the order of the query.
    if (matches.length >= query.limit && !isStrict && !hasSamePlace(candidate, previous!))
      return { matches, until: matches.sort(comparisons[query.order]).at(-1) };
    if (previous && (block !== previous.block || at % ROWS_PER_STEP === 0)) yield;
    for (const task of readCandidate(calls, candidate, isStrict)) {
      const columns = toColumns(task);
      const isInTime = task.submittedAtMs <= (query.untilMs ?? Number.POSITIVE_INFINITY);
      if (isMatch(columns) && isInTime && isWanted(task) && calls.isLatest(block, task.order))
        matches.push(columns);
    }
  }
  return { matches, until };
}

function hasSamePlace(a: Candidate, b: Candidate): boolean {
  return 'fingerprint' in a && 'fingerprint' in b && a.fingerprint === b.fingerprint;
}

/** A damaged block, of which the reply warns, must not hide the other tasks. */
function readCandidate(calls: ArchivedCalls, candidate: Candidate, isStrict: boolean): Call[] {
  try {
    return 'number' in candidate
      ? [calls.read(candidate.block, candidate.number) ?? []].flat()
      : calls.listByFingerprint(candidate.block, candidate.fingerprint);
  } catch (error) {
    if (isStrict || !(error instanceof MesozooError)) throw error;
    return [];
  }
}

function createBlockFilter(query: HistoryQuery): BlockFilter {
  const { states, owner, owners, name, sinceMs = 0, untilMs = Number.POSITIVE_INFINITY } = query;
  const isNamed = name === undefined ? undefined : compileNamePattern(name);
  const mayHave = (all: readonly string[] | undefined, value: string | undefined) =>
    value === undefined || all?.includes(value) !== false;
  const verdicts = new Map<Block['values'], boolean>();
  const mayMatch = (values: Block['values']) =>
    values.states.some((state) => states?.includes(state) ?? true) &&
    mayHave(values.functions, query.function) &&
    mayHave(values.queues, query.queue) &&
    mayHave(values.agentIds, query.agentId) &&
    (isNamed === undefined || values.names?.some(isNamed) !== false);
  const isUnsuccessful = states?.includes('TASK_FINISHED') === false;
  return (block) => {
    if (block.lastEndedAtMs < sinceMs || block.firstSubmittedAtMs > untilMs) return undefined;
    if ((owner ?? block.owner) !== block.owner || !mayHave(owners, block.owner)) return undefined;
    if (!verdicts.getOrInsertComputed(block.values, mayMatch)) return undefined;
    return isUnsuccessful ? block.unsuccessful : block.numbers;
  };
}
