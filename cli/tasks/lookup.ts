/**
 * Resolves a command-line argument to a task: by number or id, by name, by id prefix (with or
 * without `key-`), or as an instance of a service (`web[0]`).
 */

import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { didYouMean } from '#protocol/core/suggest.ts';
import type { CallRequest } from '#protocol/nats/calls.ts';
import { getArrayIndices, type Indices } from '#protocol/tasks/arrays/index-ranges.ts';
import type { TaskReplies } from '#protocol/tasks/task-api.ts';
import { isFinal, taskStates } from '#protocol/tasks/task-states.ts';
import type { TaskField, TaskView, TaskWith } from '#protocol/tasks/task-views.ts';
import { formatTaskLabel, formatTaskNumber } from '#protocol/tasks/text/task-label.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { pages } from '#runtime/nats/pages.ts';
import { readPagesAhead } from './read-ahead.ts';

/**
 * A number is never treated as an id prefix: `kill 12` must not hit `key-12ab…` when task 12 no
 * longer exists.
 */
const NUMBER = /^[1-9]\d{0,5}$/;
const LONG_REPLY = { hasLongReply: true };
/** The history has years. Where a word is ambiguous, only the tasks of this period are candidates. */
export const RECENT_MS = 7 * 86_400_000;
/** Among a million ids, some begin with any shorter word of hexadecimal letters, such as `add`. */
const OLD_ID_PREFIX_LENGTH_MIN = 8;
/** Enough tasks to choose the widths of a table's columns, and few enough to arrive at once. */
const BATCH_TASKS = 2000;

/**
 * Names are not unique: a name selects the caller's newest task of that name, or else anyone's
 * newest. Throws NO_TASK.
 */
export async function findTask(connection: Connection, word: string): Promise<TaskView> {
  const exact = await getTask(connection, word);
  if (exact !== undefined) return exact;
  if (/^[\w.-]{1,128}$/.test(word)) {
    const last = await findNewestByName(connection, word);
    if (last !== undefined) return last;
  }
  const period = word.length < OLD_ID_PREFIX_LENGTH_MIN && {
    sinceMs: connection.ports.clock.wallMs() - RECENT_MS,
  };
  for (const idPrefix of /^[A-Za-z0-9][\w-]{0,120}$/.test(word) && !NUMBER.test(word)
    ? [`key-${word}`, word]
    : []) {
    const { tasks, more } = await readTaskPage(connection, { idPrefix, limit: 5, ...period });
    if (tasks.length > 1)
      throw new MesozooError(
        'NO_TASK',
        `"${word}" is an id prefix of ${more ? 'more than ' : ''}${tasks.length} tasks: ${tasks.map(formatTaskLabel).join(', ')}; use a task number`,
      );
    if (tasks[0] !== undefined) return tasks[0];
  }
  // `sweep_3` is element 3 of the array that is named `sweep`.
  const [, array, index] = /^(.+)_(\d+)$/.exec(word) ?? [];
  if (array !== undefined) {
    const task = await findTask(connection, array);
    const { getElementId } = await resolveElements(connection, array, task);
    const element = await getTask(connection, getElementId(Number(index)));
    if (element !== undefined) return element;
    throw new MesozooError(
      'NO_TASK',
      `Task ${formatTaskLabel(task)} has no element ${index}, or has not created it yet.`,
    );
  }
  // Read only the first page, because the history can be long.
  const { tasks } = await readTaskPage(connection, { order: 'newest' });
  const known = tasks.flatMap((task) => [task.name, task.taskId]);
  throw new MesozooError('NO_TASK', `There is no task "${word}".${didYouMean(word, known)}`);
}

/**
 * Maps an array's indices to task ids. The retry of an array keeps its name but contains only some
 * elements, so a name selects each element from the run in which it ran last. An id or number
 * selects only that run. `indices` is undefined if the task is not an array.
 */
export async function resolveElements(
  connection: Connection,
  word: string,
  task: TaskView,
): Promise<{
  readonly indices: Indices | undefined;
  findRun(index: number): TaskView;
  getElementId(index: number): string;
}> {
  const runs = (await listRuns(connection, word, task)).map((run) => ({
    run,
    indices: run.request.array && getArrayIndices(run.request.array),
  }));
  // The retry of a single element is a plain task, which has its index only in its environment.
  const isElement = (run: TaskView, index: number) =>
    !run.request.array && run.request.env.MESOZOO_INDEX === String(index);
  const findRun = (index: number) =>
    runs.find(
      ({ run, indices }) => indices?.positionOf(index) !== undefined || isElement(run, index),
    )?.run ?? task;
  return {
    indices: runs.findLast(({ indices }) => indices !== undefined)?.indices,
    findRun,
    getElementId: (index) => {
      const run = findRun(index);
      return isElement(run, index) ? run.taskId : `${run.taskId}_${index}`;
    },
  };
}

/**
 * The newest task of an array's name may be the retry of only some elements. Returns the latest run
 * that stands for the whole array.
 */
export async function findWholeRun(
  connection: Connection,
  word: string,
  task: TaskView,
): Promise<TaskView> {
  const runs = await listRuns(connection, word, task);
  let run = runs.at(-1)!;
  if (runs.length === 1 || run.array === undefined) return task;
  for (;;) {
    const { retriedAs } = await connection.call('task.explain', { taskId: run.taskId });
    const successor = runs.find(({ taskId }) => taskId === retriedAs);
    if (successor === undefined) return run;
    run = successor;
  }
}

/** If `word` is the name of a retry, returns the first run with all its retries, the newest first. */
async function listRuns(connection: Connection, word: string, task: TaskView): Promise<TaskView[]> {
  const getEarlierId = ({ request }: TaskView) => request.labels?.retryOf?.replace(/_\d+$/, '');
  const runs = new Map([[task.taskId, task]]);
  let first = task;
  while (word === task.name && getEarlierId(first) !== undefined) {
    const earlier = await getTask(connection, getEarlierId(first)!);
    // The history may no longer have the earlier run. `retryOf` is only a label, so we also require
    // falling numbers, which rules out a cycle.
    if (earlier === undefined || earlier.number >= first.number) break;
    first = earlier;
    runs.set(first.taskId, first);
  }
  if (first !== task && first.array !== undefined) {
    const filter = { name: task.name, owner: task.owner, sinceMs: first.submittedAtMs };
    for (const run of await listTasks(connection, { ...filter, order: 'oldest' }))
      if (runs.has(getEarlierId(run) ?? '')) runs.set(run.taskId, run);
  }
  return [...runs.values()].sort((a, b) => b.number - a.number);
}

/**
 * Like `findTask`, but a name prefers the task that has not ended. Throws NO_TASK if several such
 * tasks have that name.
 */
export async function findLiveTask(connection: Connection, word: string): Promise<TaskView> {
  const exact = await getTask(connection, word);
  if (exact !== undefined) return exact;
  const live = taskStates.filter((state) => !isFinal(state));
  const named = /^[A-Za-z0-9._-]+$/.test(word)
    ? await listTasks(connection, { name: word, states: live })
    : [];
  const isOwn = ({ owner }: TaskView) => owner === connection.owner;
  // An operator runs `kill build` just after their own "build" has ended, and another user's
  // "build" is still running. That one must not be hit. So if the caller has a recent task of the name,
  // even an ended one, only the caller's tasks count.
  const prefersOwn =
    named.every(isOwn) || isOwn((await findNewestByName(connection, word)) ?? named[0]!);
  const [task, ...others] = prefersOwn ? named.filter(isOwn) : named;
  if (others.length > 0)
    throw new MesozooError(
      'NO_TASK',
      `${others.length + 1} active tasks are named "${word}": ${[task!, ...others]
        .slice(0, 5)
        .map(formatTaskNumber)
        .join(', ')}; select one by its number, or all of them with --all`,
    );
  return task ?? findTask(connection, word);
}

/**
 * Returns the caller's newest task of that name, or else anyone's newest. A task of the caller does
 * not count if it had ended over a week before the newest was submitted.
 */
async function findNewestByName(
  connection: Connection,
  name: string,
): Promise<TaskView | undefined> {
  const filter: TaskFilter = { name, order: 'newest', limit: 1 };
  const [last] = (await readTaskPage(connection, filter)).tasks;
  if (last === undefined || last.owner === connection.owner) return last;
  const own = { ...filter, owner: connection.owner, sinceMs: last.submittedAtMs - RECENT_MS };
  return (await readTaskPage(connection, own)).tasks[0] ?? last;
}

/** Lists all matching tasks, following pagination. */
export async function listTasks(connection: Connection, filter: TaskFilter): Promise<TaskView[]> {
  const tasks: TaskView[] = [];
  for await (const page of listTaskPages(connection, filter)) tasks.push(...page.tasks);
  return tasks;
}

export type TaskFilter = CallRequest<'task.list'>;
export type TaskPage<Task> = Omit<TaskReplies['list'], 'tasks'> & { readonly tasks: Task[] };

/**
 * Lists tasks other than elements, of which only these fields are sure to arrive. The newest come
 * first: that order is cheap to sort, and its cursor stays valid when its task is deleted.
 * With the field `array`, arrays arrive whole: they are few, and tables read much more of them.
 */
export async function* listProjectedPages<Field extends TaskField>(
  connection: Connection,
  filter: TaskFilter,
  fields: readonly Field[],
): AsyncGenerator<TaskPage<TaskWith<Field>>> {
  const first: TaskFilter = {
    limit: limits.listPage,
    ...filter,
    order: 'newest',
    fields: [...new Set<TaskField>(['number', ...fields])],
  };
  const read = (fromNumber?: number) =>
    readTaskPage(connection, fromNumber === undefined ? first : { ...first, fromNumber });
  for await (const page of readPagesAhead(read)) {
    const tasks = await completeArrays(connection, filter, page.tasks);
    yield { ...page, tasks } as TaskPage<never>;
  }
}

/**
 * Lists tasks other than elements by ascending number, in batches, so that a command can print years
 * of history as it reads them. There is at least one batch. `fields` must include `number`, and
 * works as in `listProjectedPages`.
 */
export async function* listTaskBatches(
  connection: Connection,
  { owners, untilMs, ...filter }: TaskFilter,
): AsyncGenerator<TaskPage<TaskView>> {
  const { fields, ...unprojected } = filter;
  const request: TaskFilter = { ...filter, order: 'oldest', limit: limits.listPage };
  const tasks: TaskView[] = [];
  for (let last: TaskView | undefined, more = true; more;) {
    // The cursor is a number, because the oldest tasks may expire while we read.
    const fromNumber = last && last.number + 1;
    const page: TaskPage<TaskView> = await readTaskPage(connection, {
      ...request,
      owners,
      untilMs,
      fromNumber,
    });
    [last, more] = [page.tasks.at(-1), page.more];
    tasks.push(
      ...(fields ? await completeArrays(connection, unprojected, page.tasks) : page.tasks),
    );
    if (!more || tasks.length >= BATCH_TASKS) yield { ...page, tasks: tasks.splice(0) };
  }
}

/**
 * Reads the arrays among `tasks` again, with all their fields. An array whose state has changed
 * between the two requests may no longer match the filter, and is dropped.
 */
async function completeArrays(
  connection: Connection,
  filter: TaskFilter,
  tasks: TaskView[],
): Promise<TaskView[]> {
  const numbers = tasks.filter(isArrayTask).map(({ number }) => number);
  if (numbers.length === 0) return tasks;
  const arrays = await listTasks(connection, { ...filter, numbers });
  const byNumber = new Map(arrays.map((array) => [array.number, array]));
  return tasks.flatMap((task) => (task.array ? (byNumber.get(task.number) ?? []) : task));
}

/** An array is whole, also if it comes from `listProjectedPages`. */
export function isArrayTask(
  task: TaskWith<'array'>,
): task is TaskView & Required<Pick<TaskView, 'array'>> {
  return task.array !== undefined;
}

export function listTaskPages(connection: Pick<Connection, 'call'>, filter: TaskFilter) {
  return pages(connection, 'task.list', { limit: limits.listPage, ...filter }, LONG_REPLY);
}

function readTaskPage(connection: Connection, request: TaskFilter): Promise<TaskReplies['list']> {
  return connection.call('task.list', request, LONG_REPLY);
}

/**
 * Of two instances with the index, prefers the one that is ready, and then the newer. Without an
 * instance, returns the index's last task. Throws NO_SERVICE or NO_TASK.
 */
async function findInstanceTaskId(
  connection: Connection,
  name: string,
  index: number,
): Promise<string> {
  const { instances, lastEnds = [] } = await connection.call('service.status', { name });
  const own = instances.filter((one) => one.index === index && one.taskId !== undefined);
  const found =
    own.findLast(({ state }) => state === 'ready' || state === 'available') ??
    own.at(-1) ??
    lastEnds.find((end) => end.index === index);
  if (found !== undefined) return found.taskId!;
  throw new MesozooError(
    'NO_TASK',
    `The service ${name} has no task with the index ${index}; see: mesozoo service status ${name}`,
  );
}

async function getTask(connection: Connection, taskId: string): Promise<TaskView | undefined> {
  const [, service, index] = /^([a-z][a-z0-9-]*)\[(\d+)\]$/.exec(taskId) ?? [];
  if (service !== undefined)
    return getTask(connection, await findInstanceTaskId(connection, service, Number(index)));
  // An id is never all digits, so digits are a task number. `12_3` is element 3 of array 12.
  const [, number, element] = /^([1-9]\d{0,14})(_\d+)?$/.exec(taskId) ?? [];
  if (number !== undefined) {
    const [task] = await listTasks(connection, { numbers: [Number(number)] });
    // If the list finds nothing, we go on to `task.get`. The number may lie in a part of the
    // history that is missing, and only `task.get` tells that (NO_HISTORY) from "no such task".
    if (task) return element === undefined ? task : getTask(connection, task.taskId + element);
  }
  try {
    return await connection.call('task.get', { taskId });
  } catch (error) {
    const code = error instanceof MesozooError && error.code;
    // BAD_REQUEST means that the word is no valid id. It may still be a name or a prefix.
    if (code === 'NO_TASK' || code === 'BAD_REQUEST') return undefined;
    // A name such as `backup-1767225600` has the form of an id, which the master may look for in a
    // missing part of the history. If a task has that name, the caller meant the name.
    if (code === 'NO_HISTORY' && (await findNewestByName(connection, taskId))) return undefined;
    throw error;
  }
}

export function isPattern(word: string): boolean {
  return /[*?]/.test(word);
}
