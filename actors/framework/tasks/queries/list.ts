/** Lists in-memory and archived tasks in pages, ordered by id or by submission. */

import type { z } from 'zod';
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { TaskId } from '../../../../protocol/core/ids.ts';
import { limits } from '../../../../protocol/core/limits.ts';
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

/** Throws NO_HISTORY, or NO_TASK if the task that `after` refers to no longer exists. */
export function listTasks(
  taskStore: TaskStore,
  filter: Filter,
  caller: Caller,
): TaskReplies['list'] {
  const page = selectPage(taskStore, { ...filter, after: resolveCursor(taskStore, filter) });
  const tasks: TaskReplies['list']['tasks'] = [];
  let bytes = 0;
  for (const { id } of page.first) {
    const task = taskStore.find(id as TaskId);
    // The history has just pruned this task.
    if (task === undefined) continue;
    const view = toAuthorizedView(caller, task);
    bytes += JSON.stringify(view).length;
    if (tasks.length > 0 && bytes > PAGE_BYTES) return { tasks, more: true };
    tasks.push(view);
  }
  return { tasks, more: tasks.length > 0 && page.first.length < page.offered };
}

/**
 * Returns the first page of matches and the number of matches seen, which exceeds the page size if
 * there are more.
 */
export function selectPage(
  taskStore: TaskStore,
  query: HistoryQuery,
): Pick<Page, 'first' | 'offered'> {
  const matches = createMatcher(query);
  const page = new Page(query.limit, comparisons[query.order]);
  for (const task of taskStore.all()) {
    const columns = toColumns(task);
    if (matches(columns)) page.offer(columns);
  }
  if (query.states?.some(isFinal) !== false)
    for (const position of listArchived(taskStore, query)) page.offer(position);
  return page;
}

/**
 * Returns archived matches, more than one page if possible. Skips tasks that are being archived and
 * are still in memory.
 */
function listArchived(taskStore: TaskStore, query: HistoryQuery): readonly ListPosition[] {
  const limit = query.limit + 1;
  const found: ListPosition[] = [];
  for (let { after } = query; ; ) {
    const places = taskStore.archived?.history.list({ ...query, after, limit }) ?? [];
    found.push(...places.filter(({ id }) => taskStore.get(id as TaskId) === undefined));
    if (places.length < limit || found.length >= limit) return found;
    after = places.at(-1);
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
    first.splice(low, 0, task);
    if (first.length > size) first.pop();
  }
}
