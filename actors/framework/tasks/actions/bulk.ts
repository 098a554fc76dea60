/** Bulk actions: kills, holds, releases or changes all tasks that match a filter. */

import type { z } from 'zod';
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { TaskReplies, taskRequests } from '../../../../protocol/tasks/task-api.ts';
import type { Caller } from '../../../shared/auth/caller.ts';
import { toBeMade } from '../model/array-progress.ts';
import type { Task } from '../model/task.ts';
import { openTo } from '../queries/authorization.ts';
import { columnsOf, matcherOf } from '../store/filter.ts';
import { findTask, type TaskBook } from '../store/task-store.ts';
import { type ChangeDeps, changeTask } from './change.ts';
import { holdTask } from './hold.ts';
import { killTask } from './kill.ts';

export type Many = z.output<(typeof taskRequests)['bulk']>;

const TOLD_MAX = 1000;
/**
 * Tasks processed per turn. Processing all at once could block the leader long enough to lose its
 * session.
 */
const STEERED_A_TURN = 1000;

/** A task to act on, and the number of tasks that it counts as in the reply. */
export interface Target {
  readonly task: Task;
  readonly count: number;
  /** When killing an array: cancel only the elements that have not been created yet. */
  readonly isOnlyRest?: boolean;
}

export interface SteeringDeps extends ChangeDeps {
  readonly book: TaskBook;
  readonly caller: Caller;
  /** Runs `effect` once all changes so far are committed; never, if leadership is lost first. */
  afterwards(effect: () => void): void;
}

/**
 * Acts on the matching tasks that have not ended. An array counts as one task unless the filter
 * selects its elements. Throws NO_TASK or NOT_ALLOWED.
 */
export function steerMany(
  deps: SteeringDeps,
  request: Many,
  respond: (reply: TaskReplies['bulk']) => void,
): void {
  const { book, caller } = deps;
  const matches = matcherOf({ ...request, order: 'id', limit: 0 });
  const tasks = [...book.all()].filter((task) => !task.chart.isFinal && matches(columnsOf(task)));
  // Kill the newest first, so that a dependent ends as killed instead of failing because of its
  // killed dependency.
  if (request.do === 'kill') tasks.reverse();
  const array =
    request.array === undefined ? undefined : openTo(caller, findTask(book, request.array));
  // Elements that have not been created are waiting too, and would replace the killed ones.
  const isRestMeant =
    request.do === 'kill' &&
    array?.array !== undefined &&
    matches({
      ...columnsOf(array),
      array: array.id,
      state: array.chart.isActive ? 'TASK_QUEUED' : array.chart.state,
    });
  const rest = isRestMeant ? toBeMade(array.array!) : 0;
  if (rest > 0 && request.dryRun !== true) deps.life.arrays.stop(array!, () => undefined);
  const targets = tasks.map((task) => ({ task, count: 1 }));
  steerEach(deps, request, targets, (reply) => respond({ ...reply, count: reply.count + rest }));
}

/** Applies the action to the targets, in batches over several turns if there are many. */
export function steerEach(
  deps: SteeringDeps,
  request: Many,
  targets: Target[],
  respond: (reply: TaskReplies['bulk']) => void,
): void {
  const act = ({ task, isOnlyRest }: Target) => {
    openTo(deps.caller, task);
    if (request.dryRun) return task.id;
    // The task may have ended since it was selected in an earlier turn.
    if (isOnlyRest && !task.chart.isFinal) deps.life.arrays.stop(task, () => undefined);
    else steer(deps, task, request);
    return task.id;
  };
  const goOn = (before?: TaskReplies['bulk']) => {
    const next = targets.splice(0, request.dryRun ? targets.length : STEERED_A_TURN);
    const reply = actOnEach(next, act, before);
    if (targets.length === 0) respond(reply);
    else
      deps.afterwards(() => {
        goOn(reply);
        // Schedule an empty timer to force another turn.
        deps.clock.after(0, () => undefined);
      });
  };
  goOn();
}

/**
 * Restricts a bulk request to the caller's own tasks unless it explicitly selects others. A
 * selection by name alone is restricted even for operators.
 */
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

/**
 * Targets for which `act` throws (for example, holding a running task) are skipped and counted in
 * the reply.
 */
export function actOnEach<One extends Target>(
  targets: readonly One[],
  act: (target: One) => string,
  before: TaskReplies['bulk'] = { count: 0, taskIds: [] },
): TaskReplies['bulk'] {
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
