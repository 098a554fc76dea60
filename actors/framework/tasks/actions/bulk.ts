/** Bulk actions: kills, holds, releases or changes all tasks that match a filter. */

import type { z } from 'zod';
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { TaskReplies, taskRequests } from '../../../../protocol/tasks/task-api.ts';
import type { Caller } from '../../../shared/auth/caller.ts';
import { countUncreated } from '../model/array-progress.ts';
import type { Task } from '../model/task.ts';
import { requireControl } from '../queries/authorization.ts';
import { createMatcher, toColumns } from '../store/filter.ts';
import { findTask, type TaskStore } from '../store/task-store.ts';
import type { ChangeDeps } from './change.ts';
import { holdTask, releaseTask } from './hold.ts';
import { killTask } from './kill.ts';
import { changeTaskAs } from './priority.ts';

export type BulkRequest = z.output<(typeof taskRequests)['bulk']>;

const LISTED_IDS_MAX = 1000;
/**
 * Tasks processed per turn. Processing all at once could block the leader long enough to lose its
 * session.
 */
const TASKS_PER_TURN = 1000;

/** A task to act on, and the number of tasks that it counts as in the reply. */
export interface Target {
  readonly task: Task;
  readonly count: number;
  /** When killing an array: cancel only the elements that have not been created yet. */
  readonly onlyUncreated?: boolean;
}

export interface BulkDeps extends ChangeDeps {
  readonly taskStore: TaskStore;
  readonly caller: Caller;
  /** Runs `effect` once all changes so far are committed; never, if leadership is lost first. */
  afterwards(effect: () => void): void;
}

/**
 * Acts on the matching tasks that have not ended. An array counts as one task unless the filter
 * selects its elements. Throws NO_TASK or NOT_ALLOWED.
 */
export function runBulkAction(
  deps: BulkDeps,
  request: BulkRequest,
  respond: (reply: TaskReplies['bulk']) => void,
): void {
  const { taskStore, caller } = deps;
  const matches = createMatcher({ ...request, order: 'id', limit: 0 });
  const tasks = [...taskStore.all()].filter(
    (task) => !task.chart.isFinal && matches(toColumns(task)),
  );
  // Kill the newest first, so that a dependent ends as killed instead of failing because of its
  // killed dependency.
  if (request.do === 'kill') tasks.reverse();
  const array =
    request.array === undefined
      ? undefined
      : requireControl(caller, findTask(taskStore, request.array));
  // Elements that have not been created are waiting too, and would replace the killed ones.
  const includesUncreated =
    request.do === 'kill' &&
    array?.array !== undefined &&
    matches({
      ...toColumns(array),
      array: array.id,
      state: array.chart.isActive ? 'TASK_QUEUED' : array.chart.state,
    });
  const uncreated = includesUncreated ? countUncreated(array.array!) : 0;
  if (uncreated > 0 && request.dryRun !== true) deps.lifecycle.arrays.stop(array!, () => undefined);
  const targets = tasks.map((task) => ({ task, count: 1 }));
  applyToTargets(deps, request, targets, (reply) =>
    respond({ ...reply, count: reply.count + uncreated }),
  );
}

/** Applies the action to the targets, in batches over several turns if there are many. */
export function applyToTargets(
  deps: BulkDeps,
  request: BulkRequest,
  targets: Target[],
  respond: (reply: TaskReplies['bulk']) => void,
): void {
  const act = ({ task, onlyUncreated }: Target) => {
    requireControl(deps.caller, task);
    if (request.dryRun) return task.id;
    // The task may have ended since it was selected in an earlier turn.
    if (onlyUncreated && !task.chart.isFinal) deps.lifecycle.arrays.stop(task, () => undefined);
    else applyAction(deps, task, request);
    return task.id;
  };
  const runBatch = (before?: TaskReplies['bulk']) => {
    const next = targets.splice(0, request.dryRun ? targets.length : TASKS_PER_TURN);
    const reply = actOnEach(next, act, before);
    if (targets.length === 0) respond(reply);
    else
      deps.afterwards(() => {
        runBatch(reply);
        // Schedule an empty timer to force another turn.
        deps.clock.after(0, () => undefined);
      });
  };
  runBatch();
}

/**
 * Restricts a bulk request to the caller's own tasks unless it explicitly selects others. A
 * selection by name alone is restricted even for operators.
 */
export function scopeToCaller(caller: Caller, request: BulkRequest): BulkRequest {
  const { owner, array, numbers, search, queue, name } = request;
  const mayIncludeOthers =
    (owner ?? array ?? numbers ?? search) !== undefined ||
    (queue === undefined
      ? name === undefined && caller.may('operate')
      : caller.may('manage', queue));
  return mayIncludeOthers ? request : { ...request, owner: caller.name };
}

function applyAction(deps: BulkDeps, task: Task, request: BulkRequest): Task {
  if (request.do === 'kill') return killTask(deps, task, request.graceSeconds);
  if (request.do === 'change') return changeTaskAs(deps, task, request.changes!);
  return request.do === 'hold' ? holdTask(deps, task) : releaseTask(deps, task);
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
  let { count, skipped } = before;
  const taskIds = [...before.taskIds];
  for (const target of targets)
    try {
      const id = act(target);
      count += target.count;
      if (taskIds.length < LISTED_IDS_MAX) taskIds.push(id);
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      skipped = {
        count: (skipped?.count ?? 0) + target.count,
        reason: skipped?.reason ?? error.message,
      };
    }
  return { count, taskIds, ...(skipped && { skipped }) };
}
