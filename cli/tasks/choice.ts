/** The tasks that a word means: one task, the elements of an array, or a range of them. */
import { MesozooError } from '../../protocol/core/errors.ts';
import { type Indices, indicesOf, parseIndices } from '../../protocol/tasks/arrays/index-ranges.ts';
import type { TaskView } from '../../protocol/tasks/task-api.ts';
import type { Connection } from '../../runtime/nats/client-connection.ts';
import { findTask, pagesOf } from './lookup.ts';

export interface Choice {
  readonly task: TaskView;
  /** Of `TASK_[1-5]`. */
  readonly indices?: Indices;
  /** The same, as requests name them. */
  readonly elements?: string;
}

/** Throws NO_TASK, and BAD_REQUEST for a range that is none, or not of an array. */
export async function choose(
  connection: Connection,
  word: string,
  find = findTask,
): Promise<Choice> {
  const [, name = word, range] = /^(.+)_\[(.*)\]$/.exec(word) ?? [];
  if (range === undefined) return chooseOne(connection, word, find);
  const task = await find(connection, name);
  const indices = parseIndices(range);
  if (indices === undefined)
    throw new MesozooError(
      'BAD_REQUEST',
      `"${range}" is no range: write it as ${name}_[1-5] or ${name}_[1,3,7-9]`,
    );
  if (task.array === undefined)
    throw new MesozooError('BAD_REQUEST', `${name} is no array: leave out _[${range}]`);
  return { task, indices, elements: range };
}

/** `TASK_7` is a range of one while that element is no task yet. */
async function chooseOne(
  connection: Connection,
  word: string,
  find: typeof findTask,
): Promise<Choice> {
  try {
    return { task: await find(connection, word) };
  } catch (error) {
    rethrowUnlessNotFound(error);
    const asRange = word.replace(/_(\d+)$/, '_[$1]');
    const choice =
      asRange === word
        ? undefined
        : await choose(connection, asRange, find).catch(rethrowUnlessNotFound);
    if (
      choice === undefined ||
      indicesOf(choice.task.request.array!).positionOf(choice.indices!.at(0)) === undefined
    )
      throw error;
    return choice;
  }
}

/** A cluster that cannot answer has not said that there is no such task. */
function rethrowUnlessNotFound(error: unknown): undefined {
  if (!(error instanceof MesozooError && ['NO_TASK', 'BAD_REQUEST'].includes(error.code)))
    throw error;
}

/** Those that are made by now and pass the filter of `mz.task.list`, by their index. */
export async function* elementsOf(
  connection: Connection,
  { task, indices }: Choice,
  filter: object,
): AsyncGenerator<TaskView> {
  const last = indices?.at(indices.count - 1) ?? Number.POSITIVE_INFINITY;
  for await (const { tasks } of pagesOf(connection, {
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
