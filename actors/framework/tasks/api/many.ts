/** Does the same with all tasks that a filter names. */

import type { z } from 'zod';
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { TaskReplies, taskRequests } from '../../../../protocol/tasks/task-api.ts';
import type { Caller } from '../../../shared/auth/caller.ts';
import { type ChangeDeps, changeTask } from '../actions/change.ts';
import { holdTask } from '../actions/hold.ts';
import { killTask } from '../actions/kill.ts';
import { toBeMade } from '../model/arrays.ts';
import type { TaskBook } from '../model/book.ts';
import type { Task } from '../model/task.ts';
import { findTask } from './explain.ts';
import { columnsOf, matcherOf } from './filter.ts';
import { openTo } from './rights.ts';

export type Many = z.output<(typeof taskRequests)['many']>;

const TOLD_MAX = 1000;
/** A leader that stood still for all of them would lose its session. */
const STEERED_A_TURN = 1000;

/** What is acted on, and as how many tasks that is told. */
export interface Target {
  readonly task: Task;
  readonly count: number;
  /** Of an array that is killed: only the elements that are no tasks yet. */
  readonly isOnlyRest?: boolean;
}

export interface SteeringDeps extends ChangeDeps {
  readonly book: TaskBook;
  readonly caller: Caller;
  /** Once what has changed so far is decided; never, if the leadership ends first. */
  afterwards(effect: () => void): void;
}

/** Of those that have not ended; an array counts as one, unless its elements are asked for. Throws NO_TASK, NOT_ALLOWED. */
export function steerMany(
  deps: SteeringDeps,
  request: Many,
  respond: (reply: TaskReplies['many']) => void,
): void {
  const { book, caller } = deps;
  const matches = matcherOf({ ...request, order: 'id', limit: 0 });
  const tasks = [...book.all()].filter((task) => !task.chart.isFinal && matches(columnsOf(task)));
  // The newest first: what is killed has not failed for its dependency a moment before.
  if (request.do === 'kill') tasks.reverse();
  const array =
    request.array === undefined ? undefined : openTo(caller, findTask(book, request.array));
  // Elements that are no tasks yet wait too, and would take the places of those that are killed.
  const isRestMeant =
    request.do === 'kill' &&
    array?.array !== undefined &&
    matches({
      ...columnsOf(array),
      array: array.id,
      state: array.chart.isActive ? 'TASK_QUEUED' : array.chart.state,
    });
  const rest = isRestMeant ? toBeMade(array.array!) : 0;
  if (rest > 0 && request.dryRun !== true) deps.arrays.stop(array!, () => undefined);
  const targets = tasks.map((task) => ({ task, count: 1 }));
  steerEach(deps, request, targets, (reply) => respond({ ...reply, count: reply.count + rest }));
}

/** Over several turns, where they are many. */
export function steerEach(
  deps: SteeringDeps,
  request: Many,
  targets: Target[],
  respond: (reply: TaskReplies['many']) => void,
): void {
  const act = ({ task, isOnlyRest }: Target) => {
    openTo(deps.caller, task);
    if (request.dryRun) return task.id;
    // It may have ended since it was chosen, some turns ago.
    if (isOnlyRest && !task.chart.isFinal) deps.arrays.stop(task, () => undefined);
    else steer(deps, task, request);
    return task.id;
  };
  const goOn = (before?: TaskReplies['many']) => {
    const next = targets.splice(0, request.dryRun ? targets.length : STEERED_A_TURN);
    const reply = actOnEach(next, act, before);
    if (targets.length === 0) respond(reply);
    else
      deps.afterwards(() => {
        goOn(reply);
        // An input of our own, so that there is a next turn.
        deps.clock.after(0, () => undefined);
      });
  };
  goOn();
}

/** "All" are a user's own, unless he names others; a name is everybody's own, an operator's too. */
export function meantBy(caller: Caller, request: Many): Many {
  const { owner, array, numbers, search, queue, name } = request;
  const mayBeOthers =
    (owner ?? array ?? numbers ?? search) !== undefined ||
    (queue === undefined
      ? name === undefined && caller.may('operate')
      : caller.may('manage', queue));
  return mayBeOthers ? request : { ...request, owner: caller.name };
}

function steer(deps: ChangeDeps, task: Task, request: Many): Task {
  if (request.do === 'kill') return killTask(deps, task, request.graceSeconds);
  if (request.do === 'change') return changeTask(deps, task, request.changes!);
  return holdTask(deps, task, request.do === 'hold');
}

/** What `act` refuses (a task that runs cannot be held) is left out, and said to be. */
export function actOnEach<One extends Target>(
  targets: readonly One[],
  act: (target: One) => string,
  before: TaskReplies['many'] = { count: 0, taskIds: [] },
): TaskReplies['many'] {
  let { count, leftOut } = before;
  const taskIds = [...before.taskIds];
  for (const target of targets)
    try {
      const id = act(target);
      count += target.count;
      if (taskIds.length < TOLD_MAX) taskIds.push(id);
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      leftOut = { count: (leftOut?.count ?? 0) + target.count, why: leftOut?.why ?? error.message };
    }
  return { count, taskIds, ...(leftOut && { leftOut }) };
}
