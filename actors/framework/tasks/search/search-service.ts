/**
 * Answers `mz.task.search` in time slices, and caches the result lists that clients are paging
 * through (decision 52).
 */

import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { TaskId } from '../../../../protocol/core/ids.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import type { Steps } from '../../../../protocol/mesos/codec/long-messages.ts';
import { listRolePath } from '../../../../protocol/resources/role-names.ts';
import type { SearchReply, SearchRequest } from '../../../../protocol/tasks/task-search.ts';
import { TimeSlicer } from '../../../core/time-slicer.ts';
import type { Random, Timer } from '../../../ports/actor.ts';
import type { Caller } from '../../../shared/auth/caller.ts';
import { freshId } from '../model/identity.ts';
import type { ExplainDeps } from '../queries/explain.ts';
import { PastColumns } from './history-index.ts';
import { PresentColumns } from './live-index.ts';
import { readSearch, type Search } from './query.ts';
import { SearchList } from './result-list.ts';
import { Lines } from './row-builder.ts';
import { type Found, scan } from './scan.ts';

/** How long cached counts are reused. A scrolling client sends many requests per second. */
const COUNTS_TRUSTED_MS = 1_000;
/** The indexes and cached lists are freed this long after the last search. */
const KEPT_MS = 300_000;

type Refuse = (error: MesozooError) => void;
type Tally = Pick<SearchReply, 'counts' | 'found' | 'changed' | 'without'>;

interface KeptList {
  /** The cache key: caller, query and sort order. */
  readonly question: string;
  readonly list: SearchList;
  tally: Tally;
  countedAtMs: number;
}

export class Searches {
  private readonly past: PastColumns;
  private readonly present: PresentColumns;
  private readonly deps: Omit<ExplainDeps, 'caller'> & { readonly random: Random };
  private readonly work: TimeSlicer;
  /** An LRU cache of result lists by id. */
  private readonly lists = new Map<string, KeptList>();
  private underWay = 0;
  private begun = 0;
  private release: Timer | undefined;

  constructor(parts: Searches['deps']) {
    this.deps = parts;
    this.past = new PastColumns(parts.book, parts.clock);
    this.present = new PresentColumns(parts.book);
    this.work = new TimeSlicer(parts.clock);
  }

  /** Throws BAD_REQUEST for an invalid query, or TOO_MANY_REQUESTS. Fails with NO_HISTORY. */
  answer(
    request: SearchRequest,
    caller: Caller,
    respond: (reply: SearchReply) => void,
    refuse: Refuse,
  ): void {
    this.run(
      this.replyTo(request, this.read(request.search, caller.name), caller),
      respond,
      refuse,
    );
  }

  /** Runs an action on the tasks that match a query of the user `me`. Fails like a search. */
  act(
    words: string,
    me: string,
    deed: (found: Found, search: Search) => Steps<void>,
    refuse: Refuse,
  ): void {
    const search = this.read(words, me);
    const scanning = this.scan(search);
    function* steps(): Steps<void> {
      yield* deed(yield* scanning, search);
    }
    this.run(steps(), () => undefined, refuse);
  }

  end(): void {
    this.work.end();
    this.release?.cancel();
  }

  private read(words: string, me: string): Search {
    return readSearch(words, { me, nowMs: this.deps.clock.wallMs() });
  }

  private run<Result>(steps: Steps<Result>, done: (result: Result) => void, refuse: Refuse): void {
    if (this.underWay >= limits.concurrentSearches)
      throw new MesozooError('TOO_MANY_REQUESTS', 'too many concurrent searches: try again');
    this.underWay += 1;
    this.work.add(String(this.begun++), refusing(steps, done, refuse), () => {
      this.underWay -= 1;
    });
    this.release?.cancel();
    this.release = this.deps.clock.after(KEPT_MS, () => {
      this.lists.clear();
      this.past.forget();
      this.present.forget();
    });
  }

  private *scan(search: Search): Steps<Found> {
    for (;;) {
      const past = yield* this.past.read();
      const present = yield* this.present.read();
      // Newly archived tasks are added only to the current history snapshot.
      if (this.past.isNewest(past)) return yield* scan(present, past, search);
    }
  }

  private *replyTo(request: SearchRequest, search: Search, caller: Caller): Steps<SearchReply> {
    if (request.limit === 0) {
      const { counts, count, lines, waiting } = yield* this.scan(search);
      const waitingByRole = request.byRole ? withThoseBelow(waiting) : undefined;
      return { counts, found: count, lineCount: lines.length, lines: [], waitingByRole };
    }
    const [listId, { list, tally }] = yield* this.listFor(request, search, caller.name);
    const { ids, lineCount } = yield* list.window(request);
    const maker = new Lines({ ...this.deps, caller });
    const lines: SearchReply['lines'][number][] = [];
    for (const taskId of ids) {
      const task = this.deps.book.find(taskId as TaskId);
      lines.push(
        task ? maker.lineOf(task, list.elementCount(taskId)) : { taskId, forgotten: true },
      );
      yield;
    }
    return { ...tally, listId, lineCount, lines };
  }

  private *listFor(request: SearchRequest, search: Search, me: string): Steps<[string, KeptList]> {
    const { clock, random } = this.deps;
    const { listId = '', sort, reverse, renew } = request;
    const question = JSON.stringify([me, search.words, sort, reverse]);
    const kept = this.lists.get(listId);
    if (kept?.question === question && !renew) {
      this.keep(listId, kept);
      if (clock.monotonicMs() - kept.countedAtMs >= COUNTS_TRUSTED_MS) {
        kept.countedAtMs = clock.monotonicMs();
        const found = yield* this.scan(search);
        const { counts, count } = found;
        kept.tally = { ...kept.tally, counts, found: count, changed: kept.list.changeTo(found) };
      }
      return [listId, kept];
    }
    this.lists.delete(listId);
    const found = yield* this.scan(search);
    const list = yield* SearchList.of(found, request);
    const without = found.count === 0 ? yield* this.wordTooMany(search, me) : undefined;
    const tally = { counts: found.counts, found: found.count, without };
    const made = { question, list, tally, countedAtMs: clock.monotonicMs() };
    const id = freshId('list', random);
    this.keep(id, made);
    return [id, made];
  }

  private *wordTooMany({ words }: Search, me: string): Steps<SearchReply['without']> {
    let best: SearchReply['without'];
    // Each candidate costs a scan, so try only the most recently typed terms.
    for (const word of words.slice(-3)) {
      const others = words.filter((other) => other !== word).join(' ');
      const { count } = yield* this.scan(this.read(others, me));
      if (count > (best?.found ?? 0)) best = { word, found: count };
    }
    return best;
  }

  private keep(listId: string, kept: KeptList): void {
    const { lists } = this;
    lists.delete(listId);
    let size = [...lists.values()].reduce((sum, { list }) => sum + list.size, kept.list.size);
    for (const [id, { list }] of lists) {
      if (lists.size < limits.cachedSearches && size <= limits.cachedSearchRows) break;
      lists.delete(id);
      size -= list.size;
    }
    lists.set(listId, kept);
  }
}

/** Sums the counts over subroles, and returns the roles with the most waiting tasks. */
function withThoseBelow(counts: ReadonlyMap<string, number>): SearchReply['waitingByRole'] {
  const sums = new Map<string, number>();
  for (const [queue, count] of counts)
    for (const role of listRolePath(queue)) sums.set(role, (sums.get(role) ?? 0) + count);
  const most = [...sums].sort((a, b) => b[1] - a[1]).slice(0, limits.listPage);
  return most.map(([role, waiting]) => ({ role, waiting }));
}

function* refusing<Result>(
  steps: Steps<Result>,
  done: (result: Result) => void,
  refuse: Refuse,
): Steps<void> {
  try {
    done(yield* steps);
  } catch (error) {
    if (!(error instanceof MesozooError)) throw error;
    refuse(error);
  }
}
