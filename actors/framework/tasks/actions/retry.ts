/**
 * Retries an ended task by submitting a new one with the same owner, request, directory and
 * payload. For an array, only the elements that did not finish are retried.
 *
 * The first retry of a task is its successor, whose id is derived from the task's id. Therefore the
 * ended task needs no update, a bulk retry can skip tasks that were already retried, and dependents
 * can wait for the successor.
 */
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { TaskId } from '../../../../protocol/core/ids.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import { IndexSet, parseIndices } from '../../../../protocol/tasks/arrays/index-ranges.ts';
import { AUTOMATIC_KEY_PREFIX } from '../../../../protocol/tasks/history-api.ts';
import type { TaskReplies } from '../../../../protocol/tasks/task-api.ts';
import {
  type Dependency,
  SAME_ELEMENT,
  type TaskRequest,
} from '../../../../protocol/tasks/task-request.ts';
import { finalTaskStates, isFinal } from '../../../../protocol/tasks/task-states.ts';
import { treePaths } from '../../../../protocol/znodes/paths.ts';
import type { CoordClient } from '../../../client/contract.ts';
import type { Caller } from '../../../shared/auth/caller.ts';
import { madeBefore, suppliersOf } from '../files/files.ts';
import { Condition } from '../model/condition.ts';
import { idOfKey } from '../model/identity.ts';
import { lacksContent, type SealedPayload, type Submission } from '../model/submission.ts';
import { submittedAs, type Task } from '../model/task.ts';
import { decodeTaskNode } from '../model/task-codec.ts';
import { openTo } from '../queries/authorization.ts';
import { pageOf } from '../queries/list.ts';
import { conditionsOf } from '../store/dependencies.ts';
import { findTask, type TaskBook } from '../store/task-store.ts';
import { actOnEach, type Many, type Target } from './bulk.ts';

export interface RetryDeps {
  readonly book: TaskBook;
  readonly caller: Caller;
  readonly client: Pick<CoordClient, 'request'>;
  /** Throws MesozooError. */
  readonly submit: (submission: Submission) => TaskReplies['submit'];
  readonly refuse: (error: MesozooError) => void;
}

interface Wanted {
  readonly elements?: string | undefined;
  readonly idempotencyKey?: string | undefined;
  /** The idempotency key of the new task, if it differs from the key of the retry request. */
  readonly ownKey?: string | undefined;
}
export type RetryTarget = Target & Pick<Wanted, 'elements'>;
type Contents = ReadonlyMap<Task, SealedPayload | undefined>;

/**
 * Fails with BAD_REQUEST if the task has not ended, has nothing left to run, or has a dependency
 * that cannot be met.
 */
export function retryTask(
  deps: RetryDeps,
  task: Task,
  wanted: Wanted,
  respond: (reply: TaskReplies['retry']) => void,
): void {
  openTo(deps.caller, task);
  withContents(deps, [task], (contents) => respond(submitAgain(deps, task, wanted, contents)));
}

/**
 * Retries the oldest task first, so that each finds the successors of its dependencies. Throws
 * BAD_REQUEST if too many tasks match.
 */
export function retryMany(
  deps: RetryDeps,
  request: Many,
  respond: (reply: TaskReplies['bulk']) => void,
): void {
  const { book, caller } = deps;
  const { array, dryRun, idempotencyKey } = request;
  if (array !== undefined) openTo(caller, findTask(book, array));
  const states =
    request.states?.filter(isFinal) ?? finalTaskStates.filter((state) => state !== 'TASK_FINISHED');
  const limit = limits.retriesPerRequest;
  const { first, offered } = pageOf(book, { ...request, states, order: 'oldest', limit });
  checkRetryCount(offered);
  if (array === undefined) {
    const tasks = first
      .flatMap(({ id }) => book.find(id as TaskId) ?? [])
      .filter((task) => isYetToRunAgain(book, task, request));
    retryEach(
      deps,
      request,
      tasks.map((task) => ({ task, count: 1 })),
      respond,
    );
  } else if (dryRun || offered === 0) respond({ count: offered, taskIds: [] });
  else {
    const elements = first.map(({ id }) => id.slice(array.length + 1)).join(',');
    retryTask(deps, findTask(book, array), { elements, idempotencyKey }, ({ taskId }) =>
      respond({ count: offered, taskIds: [taskId] }),
    );
  }
}

/** Throws BAD_REQUEST if `count` exceeds the limit for one retry request. */
export function checkRetryCount(count: number): void {
  if (count > limits.retriesPerRequest)
    throw new MesozooError(
      'BAD_REQUEST',
      `more than ${limits.retriesPerRequest} tasks match: narrow the selection by name or time`,
    );
}

/**
 * False for a task that this request created, and for one that a different request has already
 * retried.
 */
export function isYetToRunAgain(book: TaskBook, task: Task, request: Wanted): boolean {
  const successor = successorOf(book, task);
  return !isMadeBy(task, request) && (successor === undefined || isMadeBy(successor, request));
}

export function retryEach(
  deps: RetryDeps,
  request: Many,
  targets: readonly RetryTarget[],
  respond: (reply: TaskReplies['bulk']) => void,
): void {
  if (request.dryRun) {
    respond(actOnEach(targets, ({ task }) => openTo(deps.caller, task).id));
    return;
  }
  const { idempotencyKey: key } = request;
  const again = ({ task, elements }: RetryTarget, contents: Contents) => {
    openTo(deps.caller, task);
    // Partial retries of several arrays create several tasks, which cannot share one idempotency
    // key.
    const ownKey = key && elements !== undefined ? `${key}/${task.order}` : key;
    return submitAgain(deps, task, { elements, idempotencyKey: key, ownKey }, contents).taskId;
  };
  withContents(
    deps,
    targets.map(({ task }) => task),
    (contents) => respond(actOnEach(targets, (target) => again(target, contents))),
  );
}

/**
 * Loads the tasks' payloads. After a task has ended, its environment and files are only in its
 * znode.
 */
function withContents(
  { client, refuse }: RetryDeps,
  tasks: readonly Task[],
  goOn: (contents: Contents) => void,
): void {
  const contents = new Map(tasks.map((task) => [task, submittedAs(task).brought]));
  const unread = [...contents].filter(([, brought]) => brought && lacksContent(brought));
  const next = () => {
    const [task] = unread.pop() ?? [];
    if (task === undefined) return goOn(contents);
    client.request('get', { path: treePaths.task(submittedAs(task).id) }, (answer) => {
      if (!answer.ok)
        return refuse(
          new MesozooError('UNAVAILABLE', `cannot read task ${task.id} at the moment: try again`),
        );
      try {
        contents.set(task, decodeTaskNode(answer.value.data as Uint8Array).brought);
        next();
      } catch (error) {
        if (error instanceof SyntaxError)
          refuse(new MesozooError('NO_TASK', `the record of task ${task.id} is corrupt`));
        else if (error instanceof MesozooError) refuse(error);
        else throw error;
      }
    });
  };
  next();
}

function submitAgain(
  { book, submit }: RetryDeps,
  task: Task,
  wanted: Wanted,
  contents: Contents,
): TaskReplies['retry'] {
  const { id, chart, request } = task;
  const { elements, idempotencyKey, ownKey = idempotencyKey } = wanted;
  if (!chart.isFinal && elements === undefined)
    throw new MesozooError('BAD_REQUEST', `task ${id} has not ended: it is ${chart.state}`);
  const successor = successorOf(book, task);
  if (successor && isMadeBy(successor, wanted))
    return { taskId: successor.id, state: successor.chart.state };
  const array = elementsAgain(task, elements);
  const isWhole =
    chart.isFinal && (elements === undefined || array!.indices === unfinishedOf(task).toString());
  return submit({
    owner: task.owner,
    request: {
      ...request,
      held: undefined,
      beginAtMs: undefined,
      deadlineAtMs: undefined,
      array,
      dependsOn: dependenciesAgain(book, task, array),
      labels: { ...request.labels, retryOf: id, retryKey: idempotencyKey ?? '' },
      idempotencyKey: isWhole && successor === undefined ? successorKey(task) : ownKey,
    },
    made: madeBefore(task),
    brought: contents.get(task),
    directoryAgents: submittedAs(task).directoryAgents,
  });
}

function successorKey({ id, order }: Task): string {
  return `${AUTOMATIC_KEY_PREFIX}retry-${order}-${id}`;
}

function successorOf(book: TaskBook, task: Task): Task | undefined {
  return book.find(idOfKey(successorKey(task), task.owner));
}

/** Whether the task was created by an earlier delivery of the same retry request. */
function isMadeBy({ request }: Task, { idempotencyKey }: Wanted): boolean {
  return idempotencyKey !== undefined && request.labels?.retryKey === idempotencyKey;
}

/**
 * Selects the array elements to retry. Each keeps its index, because its file names depend on it.
 */
function elementsAgain(task: Task, elements: string | undefined): TaskRequest['array'] {
  const { id, request, array: progress } = task;
  if (progress === undefined) {
    if (elements === undefined) return undefined;
    throw new MesozooError('BAD_REQUEST', `elements: task ${id} is not an array`);
  }
  const indices = new IndexSet();
  for (const index of elements === undefined ? unfinishedOf(task) : parseIndices(elements)!) {
    if (progress.elements.positionOf(index) === undefined) continue;
    if (progress.hasFinished(index) === undefined)
      throw new MesozooError('BAD_REQUEST', `element ${index} of task ${id} has not ended`);
    indices.add(index);
  }
  if (indices.size === 0)
    throw new MesozooError(
      'BAD_REQUEST',
      elements === undefined
        ? `all elements of task ${id} have finished`
        : `task ${id} has no such elements`,
    );
  const { values, atOnce } = request.array!;
  return {
    indices: indices.toString(),
    ...(values && {
      values: [...indices].map((index) => values[progress.elements.positionOf(index)!]!),
    }),
    ...(atOnce !== undefined && { atOnce }),
  };
}

function unfinishedOf({ array }: Task): IndexSet {
  const indices = new IndexSet();
  for (const position of array!.unfinished) indices.add(array!.elements.at(position));
  return indices;
}

/**
 * Keeps the satisfied dependencies, which may supply artifacts, and replaces each failed one with
 * its latest successor.
 */
function dependenciesAgain(book: TaskBook, task: Task, array: TaskRequest['array']): Dependency[] {
  const ofArray = task.element
    ? suppliersOf(book, task.element.array).filter(({ elements }) => elements !== SAME_ELEMENT)
    : [];
  return conditionsOf(book, { dependsOn: [...task.request.dependsOn, ...ofArray] }).map(
    ({ on, dependency }) => {
      const needed = dependency.elements === SAME_ELEMENT ? array!.indices : dependency.elements;
      const condition = new Condition(on, { ...dependency, elements: needed });
      if (dependency.when !== 'finished' || condition.verdict() !== 'never') return dependency;
      let last = on;
      for (let next = successorOf(book, on); next; next = successorOf(book, next)) last = next;
      if (last.chart.state !== 'TASK_FINISHED' && (last === on || last.chart.isFinal))
        throw new MesozooError(
          'BAD_REQUEST',
          `task ${task.id} cannot run: ${condition.whyNever()}; retry ${last.id} first`,
        );
      const hasAll =
        needed !== undefined &&
        [...parseIndices(needed)!].every(
          (index) => last.array?.elements.positionOf(index) !== undefined,
        );
      return { ...dependency, taskId: last.id, elements: hasAll ? dependency.elements : undefined };
    },
  );
}
