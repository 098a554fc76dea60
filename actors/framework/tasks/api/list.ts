/** Tasks of the book and of the history in pages, in the order of their ids or of their submission. */

import type { z } from 'zod';
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { TaskId } from '../../../../protocol/core/ids.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import type { TaskReplies, taskRequests } from '../../../../protocol/tasks/task-api.ts';
import { isFinal } from '../../../../protocol/tasks/task-states.ts';
import { comparisons, type HistoryQuery, type Place } from '../../../ports/history-store.ts';
import type { Caller } from '../../../shared/auth/caller.ts';
import type { TaskBook } from '../model/book.ts';
import { columnsOf, matcherOf } from './filter.ts';
import { viewFor } from './rights.ts';

type Filter = z.output<(typeof taskRequests)['list']>;
type Comparison = (a: Place, b: Place) => number;

/** An answer must fit a message: a page ends early when its tasks are large. */
const PAGE_BYTES = limits.natsPayloadBytes / 2;

/** Throws NO_HISTORY, and NO_TASK where the page should begin after a task whose place is not known any more. */
export function listTasks(book: TaskBook, filter: Filter, caller: Caller): TaskReplies['list'] {
  const page = pageOf(book, { ...filter, after: placeAfter(book, filter) });
  const tasks: TaskReplies['list']['tasks'] = [];
  let bytes = 0;
  for (const { id } of page.first) {
    const task = book.find(id as TaskId);
    // The history is just forgetting it.
    if (task === undefined) continue;
    const view = viewFor(caller, task);
    bytes += JSON.stringify(view).length;
    if (tasks.length > 0 && bytes > PAGE_BYTES) return { tasks, more: true };
    tasks.push(view);
  }
  return { tasks, more: tasks.length > 0 && page.first.length < page.offered };
}

/** The first of those that the query names, and how many were seen: more than these where there are more. */
export function pageOf(book: TaskBook, query: HistoryQuery): Pick<Page, 'first' | 'offered'> {
  const matches = matcherOf(query);
  const page = new Page(query.limit, comparisons[query.order]);
  for (const task of book.all()) {
    const columns = columnsOf(task);
    if (matches(columns)) page.offer(columns);
  }
  if (query.states?.some(isFinal) !== false)
    for (const place of pastPlaces(book, query)) page.offer(place);
  return page;
}

/** More than a page, where there are so many. One that is on its way into the history is in both. */
function pastPlaces(book: TaskBook, query: HistoryQuery): readonly Place[] {
  const limit = query.limit + 1;
  const found: Place[] = [];
  for (let { after } = query; ; ) {
    const places = book.past?.store.list({ ...query, after, limit }) ?? [];
    found.push(...places.filter(({ id }) => book.get(id as TaskId) === undefined));
    if (places.length < limit || found.length >= limit) return found;
    after = places.at(-1);
  }
}

function placeAfter(book: TaskBook, { after, order }: Filter): Place | undefined {
  if (after === undefined) return undefined;
  // An id has its place in the order of ids whether or not there is such a task.
  if (order === 'id') return { id: after, number: 0, position: 0 };
  const last = book.find(after as TaskId);
  if (last === undefined)
    throw new MesozooError(
      'NO_TASK',
      `after: there is no task ${after} any more; begin again, or list in the order of ids`,
    );
  return columnsOf(last);
}

/** The first few of many: what is offered is not sorted as a whole, since a page of 200,000 tasks is asked for often. */
class Page {
  readonly first: Place[] = [];
  offered = 0;
  private readonly size: number;
  private readonly compare: Comparison;

  constructor(size: number, compare: Comparison) {
    this.size = size;
    this.compare = compare;
  }

  offer(task: Place): void {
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
