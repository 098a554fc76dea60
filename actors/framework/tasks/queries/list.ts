/** Lists in-memory and archived tasks in pages, ordered by id or by submission. */

import type { z } from 'zod';
import { comparisons, type HistoryQuery, type ListPosition } from '#actors/ports/history-store.ts';
import { withKnownJson } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import type { TaskReplies, taskRequests } from '#protocol/tasks/task-api.ts';
import { type TaskKind, taskKinds } from '#protocol/tasks/task-search.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { parseCallNumber } from '../model/calls.ts';
import type { Task } from '../model/task.ts';
import { toStoredId } from '../store/archived-tasks.ts';
import { createMatcher, excludesKind, toColumns } from '../store/filter.ts';
import type { TaskStore } from '../store/task-store.ts';
import { examineCalls } from './list-calls.ts';

type Filter = z.output<(typeof taskRequests)['list']>;

interface Match extends ListPosition {
  /** Spares a lookup, unless the task has ended and so may have left the memory. */
  readonly live?: Task;
}

/** The matches from a cursor up to `until`. Without `until`, there are no others. */
interface Examined {
  readonly matches: readonly Match[];
  readonly until?: ListPosition | undefined;
}

/** The history is read on the main thread, so one query examines at most this many tasks. */
const ARCHIVED_PER_STEP = 2000;
/** Few enough for a name pattern that takes 10 µs per task. */
const LIVE_PER_STEP = 1000;
/** With `fields`, the size of a page does not limit the size of the archived records that it reads. */
const RECORDS_PER_STEP = 20;

/** Throws NO_HISTORY, or NO_TASK if the task that `after` refers to no longer exists. */
export function* listTasks(
  taskStore: TaskStore,
  filter: Filter,
  toView: (task: Task) => TaskView,
  isSelected: (task: Task) => boolean = () => true,
): Steps<TaskReplies['list']> {
  const query = { ...filter, after: resolveCursor(taskStore, filter) };
  const found = yield* selectPage(taskStore, query);
  const page = found.slice(0, query.limit);
  const more = found.length > page.length;
  const matches = createMatcher({ ...query, after: undefined });
  const tasks: TaskReplies['list']['tasks'] = [];
  const explains = filter.fields?.includes('wait');
  const texts: string[] = [];
  const finish = (more: boolean) =>
    withKnownJson({ tasks, more }, `{"tasks":[${texts.join()}],"more":${more}}`);
  let bytes = 0;
  let records = 0;
  for (const match of page) {
    const { live } = match;
    // A damaged record, of which the reply warns, must not hide the other tasks.
    const task =
      live?.chart.isFinal === false
        ? live
        : taskStore.findListed(match, filter.numbers !== undefined);
    // The record is damaged, or the history has pruned it since we selected the page.
    if (task === undefined) continue;
    // The task may have changed since its slice, and the history applies `untilMs` only roughly. The
    // last task stays, as the cursor of the next page.
    const isMatch = matches(toColumns(task)) && !isTooLate(task, query) && isSelected(task);
    if (!isMatch && !(more && match === page.at(-1))) {
      yield;
      continue;
    }
    const view = toView(task);
    const text = JSON.stringify(view);
    bytes += Buffer.byteLength(text);
    if (tasks.length > 0 && bytes > limits.pageBytes) return finish(true);
    tasks.push(view);
    texts.push(text);
    // An explanation may scan all agents.
    if (explains) yield;
    else if ((filter.fields || task.call) && task !== live && ++records % RECORDS_PER_STEP === 0)
      yield;
  }
  return finish(tasks.length > 0 && more);
}

/**
 * Returns the first `limit` matches, and one more if there are more. Each step examines the same
 * range in memory and in the history, so a task that is archived between two steps is found once.
 */
export function* selectPage(taskStore: TaskStore, query: HistoryQuery): Steps<Match[]> {
  const compare = comparisons[query.order];
  const found: Match[] = [];
  const kinds = taskKinds.filter((kind) => !excludesKind(query, kind));
  for (let { after } = query; ; yield) {
    if (query.numbers === undefined || query.array)
      for (const kind of kinds) yield* taskStore.listIndexes[kind].load(query.order);
    const rest = { ...query, after, limit: query.limit + 1 - found.length };
    const ranges = kinds.map((kind) => examineLive(taskStore, rest, kind));
    const findUntil = () => ranges.flatMap((range) => range.until ?? []).sort(compare)[0];
    const { archivedCalls } = taskStore;
    if (query.states?.some(isFinal) !== false) {
      // A call may leave the memory while we read its block.
      const live = new Set(ranges.flatMap(({ matches }) => matches.map(({ number }) => number)));
      const isSeen = (number: number) => live.has(number) || !!taskStore.getByNumber(number);
      if (kinds.includes('command')) ranges.push(examineArchived(taskStore, rest));
      if (kinds.includes('call') && archivedCalls?.index.calls)
        ranges.push(yield* examineCalls(archivedCalls, { ...rest, until: findUntil() }, isSeen));
    }
    const until = findUntil();
    const matches = ranges
      .flatMap((range) => range.matches)
      .filter((match) => until === undefined || compare(match, until) <= 0);
    found.push(...matches.sort(compare).slice(0, rest.limit));
    if (until === undefined || found.length > query.limit) return found;
    after = until;
  }
}

function examineLive(taskStore: TaskStore, query: HistoryQuery, kind: TaskKind): Examined {
  const { numbers, array, limit } = query;
  const isMatch = createMatcher({ ...query, kind });
  if (numbers !== undefined && !array) {
    const tasks = [...new Set(numbers)].flatMap((number) => taskStore.getByNumber(number) ?? []);
    return { matches: tasks.map(toColumns).filter(isMatch) };
  }
  const tasks = taskStore.listIndexes[kind].list(query, LIVE_PER_STEP);
  const matches: Match[] = [];
  for (const task of tasks) {
    const columns = toColumns(task);
    if (!isMatch(columns) || isTooLate(task, query)) continue;
    const { id, number, position } = columns;
    if (matches.push({ id, number, position, live: task }) === limit)
      return { matches, until: columns };
  }
  return { matches, until: tasks.length < LIVE_PER_STEP ? undefined : toColumns(tasks.at(-1)!) };
}

function isTooLate({ submittedAtMs }: Task, { untilMs }: HistoryQuery): boolean {
  return untilMs !== undefined && submittedAtMs > untilMs;
}

/** Skips tasks that are being archived and are still in memory. */
function examineArchived(taskStore: TaskStore, query: HistoryQuery): Examined {
  const history = taskStore.archived?.history;
  if (history === undefined) return { matches: [] };
  // Arrays that reused a key have the same id, and only the number tells their elements apart.
  const array = query.array ? taskStore.findIfReadable(query.array as TaskId) : undefined;
  const stored = array ? { ...query, array: toStoredId(array).id, numbers: [array.order] } : query;
  const until = history.seek(stored, ARCHIVED_PER_STEP);
  const places = history.list({ ...stored, until });
  return {
    matches: places.filter(({ id, number }) => taskStore.get(id as TaskId)?.order !== number),
    until: places.length < query.limit ? until : places.at(-1),
  };
}

function resolveCursor(
  taskStore: TaskStore,
  { after, order, fromNumber }: Filter,
): ListPosition | undefined {
  if (fromNumber !== undefined && order === 'id')
    throw new MesozooError('BAD_REQUEST', 'fromNumber: requires the order "newest" or "oldest"');
  if (after === undefined) {
    if (fromNumber === undefined) return undefined;
    return order === 'newest'
      ? { id: '', number: fromNumber + 1, position: 0 }
      : { id: '', number: fromNumber - 1, position: Number.MAX_SAFE_INTEGER };
  }
  // In id order, the cursor is valid even if the task does not exist.
  if (order === 'id') {
    const task = taskStore.findIfReadable(after as TaskId);
    return { id: after, number: 0, position: 0, ...(task && toStoredId(task)) };
  }
  const last = taskStore.find(after as TaskId);
  // A call may expire between two pages.
  const number = last === undefined ? parseCallNumber(after) : undefined;
  if (number !== undefined) return { id: after, number, position: 0 };
  if (last === undefined)
    throw new MesozooError(
      'NO_TASK',
      `after: task ${after} no longer exists; restart the listing, or order it by id`,
    );
  return toColumns(last);
}
