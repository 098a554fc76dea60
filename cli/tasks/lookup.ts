/** Finds the task that an argument means: by its id or number, by the beginning of an id (with or without `key-`), or by name. */
import { MesozooError } from '../../protocol/core/errors.ts';
import { type Indices, indicesOf } from '../../protocol/tasks/arrays/index-ranges.ts';
import type { TaskReplies, TaskView } from '../../protocol/tasks/task-api.ts';
import { isFinal, taskStates } from '../../protocol/tasks/task-states.ts';
import type { Connection } from '../../runtime/nats/client-connection.ts';
import { didYouMean } from '../format/nearest.ts';

/** Never taken for the beginning of an id: `kill 12` must not hit `key-12ab…` when task 12 is gone. */
const NUMBER = /^[1-9]\d{0,5}$/;

/** Names are not unique: of several tasks one's own is meant, and of those the one that was submitted last. Throws NO_TASK. */
export async function findTask(connection: Connection, word: string): Promise<TaskView> {
  const exact = await getTask(connection, word);
  if (exact !== undefined) return exact;
  // A week's history is long: only first pages are asked for.
  const some = async (filter: object) => (await pageOf(connection, filter)).tasks;
  if (/^[\w.-]{1,128}$/.test(word)) {
    const last = await lastNamed(connection, word);
    if (last !== undefined) return last;
  }
  for (const idPrefix of /^[A-Za-z0-9][\w-]{0,120}$/.test(word) && !NUMBER.test(word)
    ? [`key-${word}`, word]
    : []) {
    const { tasks, more } = await pageOf(connection, { idPrefix, limit: 5 });
    if (tasks.length > 1)
      throw new MesozooError(
        'NO_TASK',
        `"${word}" begins the ids of ${more ? 'more than ' : ''}${tasks.length} tasks: ${tasks.map(({ taskId }) => taskId).join(', ')}`,
      );
    if (tasks[0] !== undefined) return tasks[0];
  }
  const [, array, index] = /^(.+)_(\d+)$/.exec(word) ?? [];
  if (array !== undefined) {
    const task = await findTask(connection, array);
    const { taskId } = task;
    const { idOf } = await elementsNamed(connection, array, task);
    const element = await getTask(connection, idOf(Number(index)));
    if (element !== undefined) return element;
    throw new MesozooError('NO_TASK', `Task ${taskId} has no element ${index}, or not yet.`);
  }
  const tasks = await some({ order: 'newest' });
  const known = tasks.flatMap((task) => [task.name, task.taskId]);
  throw new MesozooError('NO_TASK', `There is no task "${word}".${didYouMean(word, known)}`);
}

/**
 * A name goes over to the retry of an array, which has only some of the elements. By that name, all are meant, each
 * where it ran last; by id or number only the task's own. `indices` is undefined for what is no array.
 */
export async function elementsNamed(
  connection: Connection,
  word: string,
  task: TaskView,
): Promise<{ readonly indices: Indices | undefined; idOf(index: number): string }> {
  const runs: { run: TaskView; indices: Indices | undefined }[] = [];
  for (let run: TaskView | undefined = task; run !== undefined; ) {
    const { array, labels }: TaskView['request'] = run.request;
    runs.push({ run, indices: array && indicesOf(array) });
    if (word !== task.name || labels?.retryOf === undefined) break;
    const earlier = await getTask(connection, labels.retryOf.replace(/_\d+$/, ''));
    run = earlier !== undefined && earlier.number < run.number ? earlier : undefined;
  }
  return {
    indices: runs.findLast(({ indices }) => indices !== undefined)?.indices,
    idOf: (index) => {
      for (const { run, indices } of runs) {
        if (indices?.positionOf(index) !== undefined) return `${run.taskId}_${index}`;
        if (run.request.env.MESOZOO_INDEX === String(index)) return run.taskId;
      }
      return `${task.taskId}_${index}`;
    },
  };
}

/** For what is done to a task: a name means the one that has not ended. Throws NO_TASK where several have that name. */
export async function findLiveTask(connection: Connection, word: string): Promise<TaskView> {
  const exact = await getTask(connection, word);
  if (exact !== undefined) return exact;
  const live = taskStates.filter((state) => !isFinal(state));
  const named = /^[A-Za-z0-9._-]+$/.test(word)
    ? await listTasks(connection, { name: word, states: live })
    : [];
  const isOwn = ({ owner }: TaskView) => owner === connection.owner;
  // An operator whose own has just ended must not hit another's of the same name.
  const meansOwn = named.every(isOwn) || isOwn((await lastNamed(connection, word)) ?? named[0]!);
  const [task, ...others] = meansOwn ? named.filter(isOwn) : named;
  if (others.length > 0)
    throw new MesozooError(
      'NO_TASK',
      `${others.length + 1} tasks that have not ended are called "${word}": ${[task!, ...others]
        .slice(0, 5)
        .map(({ taskId }) => taskId)
        .join(', ')}; name one by its id, or all with --all`,
    );
  return task ?? findTask(connection, word);
}

/** Another's only where one has none of that name. */
async function lastNamed(connection: Connection, name: string): Promise<TaskView | undefined> {
  const filter = { name, order: 'newest', limit: 1 };
  const [last] = (await pageOf(connection, filter)).tasks;
  if (last === undefined || last.owner === connection.owner) return last;
  return (await pageOf(connection, { ...filter, owner: connection.owner })).tasks[0] ?? last;
}

/** All pages. */
export async function listTasks(connection: Connection, filter: object): Promise<TaskView[]> {
  const tasks: TaskView[] = [];
  for await (const page of pagesOf(connection, filter)) tasks.push(...page.tasks);
  return tasks;
}

export async function* pagesOf(
  connection: Connection,
  filter: object,
): AsyncGenerator<TaskReplies['list']> {
  for (let request = filter; ; ) {
    const page = await pageOf(connection, request);
    yield page;
    const after = page.tasks.at(-1)?.taskId;
    if (!page.more || after === undefined) return;
    request = { ...filter, after };
  }
}

function pageOf(connection: Connection, request: object): Promise<TaskReplies['list']> {
  return connection.ask(connection.subjects.task('list'), request, { repeatable: true });
}

async function getTask(connection: Connection, taskId: string): Promise<TaskView | undefined> {
  // No id is all digits. `12_3` is element 3 of array 12.
  const [, number, element] = /^([1-9]\d{0,14})(_\d+)?$/.exec(taskId) ?? [];
  if (number !== undefined) {
    const [task] = await listTasks(connection, { numbers: [Number(number)] });
    return task && element !== undefined ? getTask(connection, task.taskId + element) : task;
  }
  try {
    return await connection.ask<TaskView>(
      connection.subjects.task('get'),
      { taskId },
      { repeatable: true },
    );
  } catch (error) {
    if (error instanceof MesozooError && ['NO_TASK', 'BAD_REQUEST'].includes(error.code))
      return undefined;
    throw error;
  }
}
