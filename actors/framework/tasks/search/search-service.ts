/**
 * Answers `mz.task.search` in time slices, and caches the result lists that clients are paging
 * through (docs/design/actors.md#task-search).
 */

import { catchErrors, TimeSlicer } from '#actors/core/time-slicer.ts';
import type { Random, Timer } from '#actors/ports/actor.ts';
import type { Columns } from '#actors/ports/history-store.ts';
import { type Caller, mayManage } from '#actors/shared/auth/caller.ts';
import { OwnerCounts, SharedLimit, toHolder } from '#actors/shared/auth/shared-limit.ts';
import type { MesozooError } from '#protocol/core/errors.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import { listRolePath } from '#protocol/resources/role-names.ts';
import { findServiceName } from '#protocol/tasks/service-tasks.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';
import type { SearchReply, SearchRequest } from '#protocol/tasks/task-search.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import { getInstanceIndex } from '#protocol/tasks/text/task-label.ts';
import { findScheduleName } from '../cron/runs.ts';
import { isCall } from '../model/calls.ts';
import { generateId } from '../model/identity.ts';
import { getHoldCause } from '../model/task.ts';
import { CallMatches } from './call-matches.ts';
import { HistoryIndex } from './history-index.ts';
import { LiveIndex } from './live-index.ts';
import { parseQuery, type Query } from './query.ts';
import { ResultList } from './result-list.ts';
import { RowBuilder, type RowBuilderDeps } from './row-builder.ts';
import { type ScanResult, scan, scanCalls } from './scan.ts';

/** How long cached counts are reused. A scrolling client sends many requests per second. */
const COUNTS_TTL_MS = 1_000;
/** The indexes and cached lists are freed this long after the last search. */
const IDLE_TIMEOUT_MS = 300_000;

type Refuse = (error: MesozooError) => void;
type Tally = Pick<
  SearchReply,
  'counts' | 'found' | 'changed' | 'without' | 'omittedBeforeMs' | 'callsOmittedBeforeMs'
>;

interface CachedList {
  /** The cache key: caller, query and sort order. */
  readonly cacheKey: string;
  readonly list: ResultList;
  tally: Tally;
  countedAtMs: number;
}

const searchLimit = new SharedLimit({
  what: 'concurrent searches',
  limit: limits.concurrentSearches,
  code: 'TOO_MANY_REQUESTS',
  remedy: 'try again',
});

export class SearchService {
  private readonly historyIndex: HistoryIndex;
  private readonly liveIndex: LiveIndex;
  private readonly liveCalls: LiveIndex;
  private readonly archivedCalls: CallMatches;
  private readonly deps: Omit<RowBuilderDeps, 'caller'> & { readonly random: Random };
  private readonly work: TimeSlicer;
  /** An LRU cache of result lists by id. */
  private readonly lists = new Map<string, CachedList>();
  /** No column marks the task of a service, so its record is read once. */
  private readonly serviceVerdicts = new WeakMap<Columns, boolean>();
  /** Nor does one have the labels, or the schedule. */
  private readonly labels = new WeakMap<Columns, TaskRequest['labels']>();
  private readonly schedules = new WeakMap<Columns, string | undefined>();
  private readonly running = new OwnerCounts();
  private nextId = 0;
  private release: Timer | undefined;

  constructor(deps: SearchService['deps']) {
    this.deps = deps;
    this.historyIndex = new HistoryIndex(deps.taskStore, deps.clock);
    this.liveIndex = new LiveIndex(deps.taskStore, (task) => !isCall(task));
    this.liveCalls = new LiveIndex(deps.taskStore, isCall);
    this.archivedCalls = new CallMatches(deps.taskStore);
    this.work = new TimeSlicer(deps.clock);
  }

  /** Throws BAD_REQUEST for an invalid query, or TOO_MANY_REQUESTS. Fails with NO_HISTORY. */
  answer(
    request: SearchRequest,
    caller: Caller,
    respond: (reply: SearchReply) => void,
    refuse: Refuse,
  ): void {
    const query = this.parse(request.search, caller);
    const isOmitted = request.withoutServices ? (row: Columns) => this.isOfService(row) : undefined;
    this.run(caller, this.replyTo(request, { ...query, isOmitted }, caller), respond, refuse);
  }

  /** Runs an action on the tasks that match a query, except compacted ones. Fails like a search. */
  act(
    caller: Caller,
    query: Query,
    action: (found: ScanResult) => Steps<void>,
    refuse: Refuse,
  ): void {
    const scanning = this.scan(query);
    function* steps(): Steps<void> {
      yield* action(yield* scanning);
    }
    this.run(caller, steps(), () => undefined, refuse);
  }

  parse(terms: string, caller: Caller): Query {
    const findInstance = (id: string) => {
      const request = this.deps.taskStore.get(id as TaskId)?.request;
      return request && getInstanceIndex(request);
    };
    const readLabels = (row: Columns) =>
      mayManage(caller, row.owner, row.queue)
        ? this.labels.getOrInsertComputed(
            row,
            () => this.deps.taskStore.findListed(row)?.request.labels,
          )
        : undefined;
    const findHoldCause = ({ id, state }: Columns) => {
      const task = isFinal(state) ? undefined : this.deps.taskStore.get(id as TaskId);
      return task && getHoldCause(task);
    };
    const readSchedule = (row: Columns) =>
      this.schedules.getOrInsertComputed(row, () => {
        // Every run has an idempotency key, which an element shares with its array.
        const id = row.array || row.id;
        if (!id.startsWith('key-')) return undefined;
        const task = this.deps.taskStore.findListed({ id, number: row.number });
        return task && findScheduleName(task);
      });
    const lookups = { findInstance, readLabels, findHoldCause, readSchedule };
    return parseQuery(terms, { me: caller.name, nowMs: this.deps.clock.wallMs(), ...lookups });
  }

  private isOfService(row: Columns): boolean {
    if (!this.serviceVerdicts.has(row)) {
      const task = this.deps.taskStore.findListed(row);
      this.serviceVerdicts.set(row, (task && findServiceName(task.request)) !== undefined);
    }
    return this.serviceVerdicts.get(row)!;
  }

  private run<Result>(
    caller: Caller,
    steps: Steps<Result>,
    done: (result: Result) => void,
    refuse: Refuse,
  ): void {
    searchLimit.require(this.running, toHolder(caller));
    this.running.add(caller.name, 1);
    this.work.add(String(this.nextId++), catchErrors(steps, done, refuse), () => {
      this.running.add(caller.name, -1);
    });
    this.release?.cancel();
    this.release = this.deps.clock.after(IDLE_TIMEOUT_MS, () => {
      this.lists.clear();
      this.historyIndex.clear();
      this.liveIndex.clear();
      this.liveCalls.clear();
      this.archivedCalls.clear();
    });
  }

  /** `me` is the caller's name. Without it the scan is for a retry, which needs no compacted records. */
  private *scan(query: Query, me?: string): Steps<ScanResult> {
    const found = yield* this.scanCommands(query, me);
    if (query.hints?.kind === 'command') return found;
    const { tasks } = yield* this.liveCalls.read();
    yield* scanCalls(found, tasks, yield* this.archivedCalls.find(query, me === undefined));
    return found;
  }

  private *scanCommands(query: Query, me?: string): Steps<ScanResult> {
    for (;;) {
      const historyIndex = yield* this.historyIndex.read();
      const compacted =
        me === undefined ? undefined : yield* historyIndex.compacted.find(query, me);
      const liveIndex = yield* this.liveIndex.read();
      // The history's index may have been rebuilt while we read the live one. Tasks that are
      // archived from then on are added only to the new index, and we would miss them. So we start
      // again.
      if (this.historyIndex.isNewest(historyIndex))
        return yield* scan(liveIndex, historyIndex, compacted, query);
    }
  }

  private *replyTo(request: SearchRequest, query: Query, caller: Caller): Steps<SearchReply> {
    if (request.limit === 0) {
      const { counts, count, matches, waiting, omittedBeforeMs, callsOmittedBeforeMs } =
        yield* this.scan(query, caller.name);
      const waitingByRole = request.byRole ? sumByRole(waiting) : undefined;
      return {
        counts,
        found: count,
        rowCount: matches.length,
        rows: [],
        waitingByRole,
        omittedBeforeMs,
        callsOmittedBeforeMs,
      };
    }
    const [listId, { list, tally }] = yield* this.listFor(request, query, caller);
    const { taskStore } = this.deps;
    const open = request.open.flatMap((id) => taskStore.findIfReadable(id as TaskId)?.order ?? []);
    const { page, rowCount } = yield* list.window(request, open);
    const builder = new RowBuilder({ ...this.deps, caller });
    const rows: SearchReply['rows'][number][] = [];
    for (const row of page) {
      // The list is a snapshot, so the history may have pruned the task since. Its row stays, so
      // that the other rows keep their offsets.
      const task = taskStore.findListed(row);
      rows.push(
        task
          ? builder.buildRow(task, list.elementCount(row.number))
          : { taskId: row.id, pruned: true },
      );
      yield;
    }
    return { ...tally, listId, rowCount, rows };
  }

  private *listFor(
    request: SearchRequest,
    query: Query,
    caller: Caller,
  ): Steps<[string, CachedList]> {
    const me = caller.name;
    const { clock, random } = this.deps;
    const { listId = '', sort, reverse, renew } = request;
    const cacheKey = JSON.stringify([me, query.terms, sort, reverse, request.withoutServices]);
    const cached = this.lists.get(listId);
    if (cached?.cacheKey === cacheKey && !renew) {
      this.cache(listId, cached);
      if (clock.monotonicMs() - cached.countedAtMs >= COUNTS_TTL_MS) {
        cached.countedAtMs = clock.monotonicMs();
        const found = yield* this.scan(query, me);
        const changed = yield* cached.list.diff(found);
        cached.tally = { ...cached.tally, counts: found.counts, found: found.count, changed };
      }
      return [listId, cached];
    }
    this.lists.delete(listId);
    const found = yield* this.scan(query, me);
    const list = yield* ResultList.of(found, request);
    const without = found.count === 0 ? yield* this.suggestTermToDrop(query, caller) : undefined;
    const { counts, count, omittedBeforeMs, callsOmittedBeforeMs } = found;
    const tally = { counts, found: count, without, omittedBeforeMs, callsOmittedBeforeMs };
    const entry = { cacheKey, list, tally, countedAtMs: clock.monotonicMs() };
    const id = generateId('list', random);
    this.cache(id, entry);
    return [id, entry];
  }

  private *suggestTermToDrop({ terms }: Query, caller: Caller): Steps<SearchReply['without']> {
    let best: SearchReply['without'];
    // Each candidate costs a scan, so try only the most recently typed terms.
    // Without `kind:command`, it would scan all calls.
    for (const word of terms.filter((term) => term !== 'kind:command').slice(-3)) {
      const others = terms.filter((other) => other !== word).join(' ');
      const { count } = yield* this.scan(this.parse(others, caller), caller.name);
      if (count > (best?.found ?? 0)) best = { word, found: count };
    }
    return best;
  }

  private cache(listId: string, cached: CachedList): void {
    const { lists } = this;
    lists.delete(listId);
    let size = [...lists.values()].reduce((sum, { list }) => sum + list.size, cached.list.size);
    for (const [id, { list }] of lists) {
      if (lists.size < limits.cachedSearches && size <= limits.cachedSearchRows) break;
      lists.delete(id);
      size -= list.size;
    }
    lists.set(listId, cached);
  }
}

/** Sums the counts over subroles, and returns the roles with the most waiting tasks. */
function sumByRole(counts: ReadonlyMap<string, number>): SearchReply['waitingByRole'] {
  const sums = new Map<string, number>();
  for (const [queue, count] of counts)
    for (const role of listRolePath(queue)) sums.set(role, (sums.get(role) ?? 0) + count);
  const most = [...sums].sort((a, b) => b[1] - a[1]).slice(0, limits.listPage);
  return most.map(([role, waiting]) => ({ role, waiting }));
}
