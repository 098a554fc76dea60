/** Task selectors: an argument that selects one task, a whole array, or a range of its elements. */
import { MesozooError } from '#protocol/core/errors.ts';
import {
  getArrayIndices,
  IndexSet,
  type Indices,
  parseIndices,
} from '#protocol/tasks/arrays/index-ranges.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import {
  findTask,
  findWholeRun,
  listTaskPages,
  resolveElements,
  type TaskFilter,
} from './lookup.ts';

export interface Selection {
  readonly task: TaskView;
  /** The range of a selector such as `TASK_[1-5]`. */
  readonly indices?: Indices;
  /** The same range as text, for requests. */
  readonly elements?: string;
}

/** Throws NO_TASK, or BAD_REQUEST if the range is invalid or the task is not an array. */
export async function selectTasks(
  connection: Connection,
  word: string,
  find = findTask,
): Promise<Selection> {
  const [, name = word, range] = /^(.+)_\[(.*)\]$/.exec(word) ?? [];
  if (range === undefined) return selectOne(connection, word, find);
  const task = await find(connection, name);
  const indices = parseIndices(range);
  if (indices === undefined)
    throw new MesozooError(
      'BAD_REQUEST',
      `"${range}" is not a valid range: write ${name}_[1-5] or ${name}_[1,3,7-9]`,
    );
  // After `retry sweep_3`, the newest task named `sweep` is that element's retry, which is no
  // array. The name still stands for the array, so `sweep_[1-5]` is accepted.
  const isRetriedElement = name === task.name && task.request.env.MESOZOO_INDEX !== undefined;
  if (task.array === undefined && !isRetriedElement)
    throw new MesozooError('BAD_REQUEST', `${name} is not an array: remove _[${range}]`);
  return { task, indices, elements: range };
}

/**
 * Splits a selection by the runs in which its elements ran last, if `word` is the name of a retried
 * array. The task of such a part may be the retry of one element, which is no array. Indices that
 * the array lacks are skipped, or keep the selection whole, so that the master refuses it.
 */
export async function splitByRun(
  connection: Connection,
  word: string,
  selection: Selection,
  missing: 'skip' | 'keep',
): Promise<Selection[]> {
  const { task, indices } = selection;
  if (indices === undefined || task.request.labels?.retryOf === undefined) return [selection];
  const name = word === task.name ? word : word.replace(/_(\[.*\]|\d+)$/, '');
  const { indices: all, findRun } = await resolveElements(connection, name, task);
  const byRun = new Map<TaskView, IndexSet>();
  for (const index of all ?? []) {
    if (indices.positionOf(index) === undefined) continue;
    const run = findRun(index);
    byRun
      .set(run, byRun.get(run) ?? new IndexSet())
      .get(run)!
      .add(index);
  }
  const count = [...byRun.values()].reduce((sum, { size }) => sum + size, 0);
  if (count === 0 || (missing === 'keep' && count < indices.count)) return [selection];
  return [...byRun].map(([run, some]) => ({ task: run, elements: some.toString() }));
}

/** Returns what a retry of the selection must name. */
export async function selectRetried(
  connection: Connection,
  word: string,
  selection: Selection,
): Promise<Selection[]> {
  if (selection.indices !== undefined) return splitByRun(connection, word, selection, 'skip');
  return [{ task: await findWholeRun(connection, word, selection.task) }];
}

/** Treats `TASK_7` as a one-element range while that element has not been created as a task yet. */
async function selectOne(
  connection: Connection,
  word: string,
  find: typeof findTask,
): Promise<Selection> {
  try {
    return { task: await find(connection, word) };
  } catch (error) {
    rethrowUnlessNotFound(error);
    const asRange = word.replace(/_(\d+)$/, '_[$1]');
    const selection =
      asRange === word
        ? undefined
        : await selectTasks(connection, asRange, find).catch(rethrowUnlessNotFound);
    if (
      selection?.task.request.array === undefined ||
      getArrayIndices(selection.task.request.array).positionOf(selection.indices!.at(0)) ===
        undefined
    )
      throw error;
    return selection;
  }
}

/** A failure such as a timeout must not be reported as "no such task". */
function rethrowUnlessNotFound(error: unknown): undefined {
  if (!(error instanceof MesozooError && ['NO_TASK', 'BAD_REQUEST'].includes(error.code)))
    throw error;
}

/**
 * Yields, in index order, the selected elements that exist so far and match the `mz.task.list`
 * filter.
 */
export async function* listElements(
  connection: Connection,
  { task, indices }: Selection,
  filter: TaskFilter,
): AsyncGenerator<TaskView> {
  const last = indices?.at(indices.count - 1) ?? Number.POSITIVE_INFINITY;
  for await (const { tasks } of listTaskPages(connection, {
    ...filter,
    array: task.taskId,
    order: 'oldest',
  }))
    for (const element of tasks) {
      const index = Number(element.taskId.slice(task.taskId.length + 1));
      if (index > last) return;
      if (indices === undefined || indices.positionOf(index) !== undefined) yield element;
    }
}
