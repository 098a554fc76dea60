/**
 * Searches the history's compacted records, of which there may be millions. They are read from disk,
 * the latest ends first, until there are enough matches.
 */

import type { Clock } from '#actors/ports/actor.ts';
import type { Columns, SearchHints, SearchPage } from '#actors/ports/history-store.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { DAY_MS } from '#protocol/core/units.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import { toStoredId } from '../store/archived-tasks.ts';
import { toColumns } from '../store/filter.ts';
import type { TaskStore } from '../store/task-store.ts';
import type { Query } from './query.ts';

const RECORDS_PER_STEP = 1000;
/** For a query that reads each whole record, because no column has what it looks for. */
const RECORDS_READ_MAX = 20_000;
/** An open page repeats its searches every few seconds, and old records hardly change. */
const CACHE_TTL_MS = 60_000;
const CACHED_QUERIES_MAX = 32;

export interface CompactedRows {
  /** The matches in any state, and the arrays of matching elements. An array may occur twice. */
  readonly rows: readonly Columns[];
  /** Set if there were too many matches: those that ended before this time are omitted. */
  readonly omittedBeforeMs?: number | undefined;
}

export class CompactedMatches {
  private readonly taskStore: TaskStore;
  private readonly clock: Clock;
  private readonly cache = new Map<string, CompactedRows & { readonly readAtMs: number }>();

  constructor(taskStore: TaskStore, clock: Clock) {
    this.taskStore = taskStore;
    this.clock = clock;
  }

  /** Throws NO_HISTORY. */
  *find(query: Query, me: string): Steps<CompactedRows> {
    const { cache, clock } = this;
    if (!this.taskStore.archived?.history.summary().compactedTasks) return { rows: [] };
    if (query.hints?.kind === 'call') return { rows: [] };
    const key = [me, ...query.terms].join(' ');
    const cached = cache.get(key);
    if (cached && clock.monotonicMs() - cached.readAtMs < CACHE_TTL_MS) return cached;
    const found = yield* this.read(query);
    if (cache.size >= CACHED_QUERIES_MAX) cache.clear();
    cache.set(key, { ...found, readAtMs: clock.monotonicMs() });
    return found;
  }

  private *read(query: Query): Steps<CompactedRows> {
    const { matches, states, ids, hints: given, readsRecords } = query;
    const { history } = this.taskStore.archived!;
    let hints = ids === undefined ? given! : { ...given, ...(yield* this.findPeriod(ids)) };
    const rows: Columns[] = [];
    const arrayNumbers = new Set<number>();
    let [count, examined] = [0, 0];
    for (let page: SearchPage | undefined; page === undefined || page.next; yield) {
      // Matches in other states only add to the counts beside the list, which are not worth reading on.
      if (states && rows.length >= limits.compactedSearchMatches)
        hints = { ...hints, states: [...states].filter(isFinal) };
      if (hints.states?.length === 0) break;
      page = history.searchCompacted(hints, page?.next, RECORDS_PER_STEP);
      for (const row of page.rows) {
        if (readsRecords && ++examined > RECORDS_READ_MAX)
          return { rows, omittedBeforeMs: row.endedAtMs + 1 };
        if (readsRecords) yield;
        if (!matches(row)) continue;
        if (states?.has(row.state) !== false && ++count > limits.compactedSearchMatches)
          return { rows, omittedBeforeMs: row.endedAtMs + 1 };
        rows.push(row);
        // An element is listed under its array, which may not match: it has no agent, for example.
        if (row.array === '' || arrayNumbers.has(row.number)) continue;
        arrayNumbers.add(row.number);
        const array = this.taskStore.findListed({ id: row.array, number: row.number });
        if (array !== undefined) rows.push({ ...toColumns(array), ...toStoredId(array) });
        yield;
      }
    }
    return { rows };
  }

  /** Returns the period in which these tasks and their elements have ended. */
  private *findPeriod(ids: readonly string[]): Steps<SearchHints> {
    let [sinceMs, beforeMs] = [Number.POSITIVE_INFINITY, 0];
    for (const word of ids) {
      const number = /^(\d{1,15})(_\d+)?$/.exec(word)?.[1];
      const id = number ? (this.taskStore.findIdByNumber(Number(number)) ?? word) : word;
      const task = this.taskStore.findIfReadable(id as TaskId);
      yield;
      if (task === undefined) continue;
      const { endedAtMs } = toColumns(task);
      // An element's end has the time of its agent's clock, hence the margin.
      sinceMs = Math.min(sinceMs, task.array ? task.submittedAtMs - DAY_MS : endedAtMs);
      beforeMs = Math.max(beforeMs, endedAtMs + DAY_MS);
    }
    return { sinceMs, beforeMs };
  }
}
