/** Lists in-memory and archived tasks in pages, ordered by id or by submission. */

import type { z } from 'zod';
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { TaskId } from '../../../../protocol/core/ids.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import type { Steps } from '../../../../protocol/mesos/codec/incremental-writer.ts';
import type { TaskReplies, taskRequests } from '../../../../protocol/tasks/task-api.ts';
import { isFinal } from '../../../../protocol/tasks/task-states.ts';
import { comparisons, type HistoryQuery, type ListPosition } from '../../../ports/history-store.ts';
import type { Caller } from '../../../shared/auth/caller.ts';
import { createMatcher, toColumns } from '../store/filter.ts';
import type { TaskStore } from '../store/task-store.ts';
import { toAuthorizedView } from './authorization.ts';

type Filter = z.output<(typeof taskRequests)['list']>;
type Comparison = (a: ListPosition, b: ListPosition) => number;

/** A reply must fit into one NATS message, so a page of large tasks is cut short. */
const PAGE_BYTES = limits.natsPayloadBytes / 2;
/** The history is read on the main thread, so one query examines at most this many tasks. */
const ARCHIVED_PER_STEP = 2000;

/** Throws NO_HISTORY, or NO_TASK if the task that `after` refers to no longer exists. */
export function* listTasks(
  taskStore: TaskStore,
  filter: Filter,
  caller: Caller,
): Steps<TaskReplies['list']> {
  const query = { ...filter, after: resolveCursor(taskStore, filter) };
  const page = yield* selectPage(taskStore, query);
  const more = page.first.length < page.offered;
  const matches = createMatcher(query);
  const tasks: TaskReplies['list']['tasks'] = [];
  let bytes = 0;
  for (const { id } of page.first) {
    // A damaged record, of which the reply warns, must not hide the other tasks.
    const task = filter.numbers
      ? taskStore.find(id as TaskId)
      : taskStore.findIfReadable(id as TaskId);
    if (task === undefined) continue;
    // The task may have changed since its slice. The last one stays, as the cursor of the next page.
    if (!matches(toColumns(task)) && !(more && id === page.first.at(-1)!.id)) continue;
    const view = toAuthorizedView(caller, task);
    bytes += JSON.stringify(view).length;
    if (tasks.length > 0 && bytes > PAGE_BYTES) return { tasks, more: true };
    tasks.push(view);
  }
  return { tasks, more: tasks.length > 0 && more };
}

/**
 * Returns the first page of matches and the number of matches seen, which exceeds the page size if
 * there are more.
 */
export function* selectPage(
  taskStore: TaskStore,
  query: HistoryQuery,
): Steps<Pick<Page, 'first' | 'offered'>> {
  const matches = createMatcher(query);
  const page = new Page(query.limit, comparisons[query.order]);
  yield* taskStore.scan((task) => {
    const columns = toColumns(task);
    if (matches(columns)) page.offer(columns);
  });
  // The history comes second, so that a task that is archived between two slices is not missed.
  if (query.states?.some(isFinal) !== false)
    for (const position of yield* listArchived(taskStore, query)) page.offer(position);
  return page;
}

/**
 * Returns archived matches, more than one page if possible. Skips tasks that are being archived and
 * are still in memory.
 */
function* listArchived(taskStore: TaskStore, query: HistoryQuery): Steps<readonly ListPosition[]> {
  const history = taskStore.archived?.history;
  if (history === undefined) return [];
  const limit = query.limit + 1;
  const found: ListPosition[] = [];
  for (let { after } = query; ; yield) {
    const until = history.seek({ ...query, after }, ARCHIVED_PER_STEP);
    const places = history.list({ ...query, after, until, limit });
    found.push(...places.filter(({ id }) => taskStore.get(id as TaskId) === undefined));
    after = places.length < limit ? until : places.at(-1);
    if (after === undefined || found.length >= limit) return found;
  }
}

function resolveCursor(
  taskStore: TaskStore,
  { after, order, fromNumber }: Filter,
): ListPosition | undefined {
  if (fromNumber !== undefined && order !== 'newest')
    throw new MesozooError('BAD_REQUEST', 'fromNumber: requires the order "newest"');
  if (after === undefined)
    return fromNumber === undefined ? undefined : { id: '', number: fromNumber + 1, position: 0 };
  // In id order, the cursor is valid even if the task does not exist.
  if (order === 'id') return { id: after, number: 0, position: 0 };
  const last = taskStore.find(after as TaskId);
  if (last === undefined)
    throw new MesozooError(
      'NO_TASK',
      `after: task ${after} no longer exists; restart the listing, or order it by id`,
    );
  return toColumns(last);
}

/**
 * Keeps the first `size` items (top-k selection), which avoids sorting up to 200,000 tasks for
 * every page.
 */
class Page {
  readonly first: ListPosition[] = [];
  offered = 0;
  private readonly size: number;
  private readonly compare: Comparison;

  constructor(size: number, compare: Comparison) {
    this.size = size;
    this.compare = compare;
  }

  offer(task: ListPosition): void {
    this.offered += 1;
    const { first, size, compare } = this;
    if (first.length === size && compare(task, first[size - 1]!) > 0) return;
    let low = 0;
    for (let high = first.length; low < high; ) {
      const middle = (low + high) >>> 1;
      if (compare(first[middle]!, task) < 0) low = middle + 1;
      else high = middle;
    }
    // A task that was archived during the scan is found twice.
    if (first[low]?.id === task.id) this.offered -= 1;
    else first.splice(low, 0, task);
    if (first.length > size) first.pop();
  }
}
