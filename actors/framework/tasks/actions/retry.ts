/**
 * Runs a task that has ended once more: as a new task of the same owner, with the same request, in the same directory and with all that it
 * brought along. Of an array only the elements that did not finish.
 *
 * The first retry of a task is its successor, whose id follows from the task's own. So nothing is written to what has
 * ended, a filter leaves out what was run again, and who depended on a task can wait for its successor.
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
import { findTask } from '../api/explain.ts';
import { pageOf } from '../api/list.ts';
import { actOnEach, type Many, type Target } from '../api/many.ts';
import { openTo } from '../api/rights.ts';
import { madeBefore, suppliersOf } from '../files/files.ts';
import type { TaskBook } from '../model/book.ts';
import { Condition, conditionsOf } from '../model/dependencies.ts';
import { decodeTaskNode, submittedAs, type Task } from '../model/task.ts';
import { lacksContent, type SealedBrought } from '../submit/brought.ts';
import { idOfKey } from '../submit/identity.ts';
import type { Submission } from '../submit/submit.ts';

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
  /** Of the new task, where it is not the key of the request. */
  readonly ownKey?: string | undefined;
}
export type RetryTarget = Target & Pick<Wanted, 'elements'>;
type Contents = ReadonlyMap<Task, SealedBrought | undefined>;

/** Refuses with BAD_REQUEST what has not ended, what has nothing left to run, and what would fail for a dependency. */
export function retryTask(
  deps: RetryDeps,
  task: Task,
  wanted: Wanted,
  respond: (reply: TaskReplies['retry']) => void,
): void {
  openTo(deps.caller, task);
  withContents(deps, [task], (contents) => respond(submitAgain(deps, task, wanted, contents)));
}

/** The oldest first, so that each finds the successors of its dependencies. Throws BAD_REQUEST for too many. */
export function retryMany(
  deps: RetryDeps,
  request: Many,
  respond: (reply: TaskReplies['many']) => void,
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

/** Throws BAD_REQUEST for more than one request runs again. */
export function checkRetryCount(count: number): void {
  if (count > limits.retriesPerRequest)
    throw new MesozooError(
      'BAD_REQUEST',
      `more than ${limits.retriesPerRequest} tasks are meant: choose fewer, by name or time`,
    );
}

/** Not what has been run again already, unless by this very request, nor what that has made. */
export function isYetToRunAgain(book: TaskBook, task: Task, request: Wanted): boolean {
  const successor = successorOf(book, task);
  return !isMadeBy(task, request) && (successor === undefined || isMadeBy(successor, request));
}

export function retryEach(
  deps: RetryDeps,
  request: Many,
  targets: readonly RetryTarget[],
  respond: (reply: TaskReplies['many']) => void,
): void {
  if (request.dryRun) {
    respond(actOnEach(targets, ({ task }) => openTo(deps.caller, task).id));
    return;
  }
  const { idempotencyKey: key } = request;
  const again = ({ task, elements }: RetryTarget, contents: Contents) => {
    openTo(deps.caller, task);
    // Some elements of several arrays become several tasks, which cannot share a key.
    const ownKey = key && elements !== undefined ? `${key}/${task.order}` : key;
    return submitAgain(deps, task, { elements, idempotencyKey: key, ownKey }, contents).taskId;
  };
  withContents(
    deps,
    targets.map(({ task }) => task),
    (contents) => respond(actOnEach(targets, (target) => again(target, contents))),
  );
}

/** Of an ended task only its znode has environment and files. */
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
          new MesozooError('UNAVAILABLE', `task ${task.id} cannot be read just now: send again`),
        );
      try {
        contents.set(task, decodeTaskNode(answer.value.data as Uint8Array).brought);
        next();
      } catch (error) {
        if (error instanceof SyntaxError)
          refuse(new MesozooError('NO_TASK', `task ${task.id} is not readable`));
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

/** By this very request, which was sent again. */
function isMadeBy({ request }: Task, { idempotencyKey }: Wanted): boolean {
  return idempotencyKey !== undefined && request.labels?.retryKey === idempotencyKey;
}

/** Each keeps its index, by which its files are named. */
function elementsAgain(task: Task, elements: string | undefined): TaskRequest['array'] {
  const { id, request, array: progress } = task;
  if (progress === undefined) {
    if (elements === undefined) return undefined;
    throw new MesozooError('BAD_REQUEST', `elements: task ${id} is no array`);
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

/** What was met stays, for its files; in the place of what has failed stands its last successor. */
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
