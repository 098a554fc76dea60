/** Bulk actions: kills, holds, releases or changes all tasks that match a filter. */

import type { z } from 'zod';
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { Steps } from '../../../../protocol/mesos/codec/incremental-writer.ts';
import { findServiceName } from '../../../../protocol/tasks/service-tasks.ts';
import type { TaskReplies, taskRequests } from '../../../../protocol/tasks/task-api.ts';
import type { CommitSlicer } from '../../../core/commit-slicer.ts';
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
/** A task to act on, and the number of tasks that it counts as in the reply. */
export interface Target {
  readonly task: Task;
  readonly count: number;
  /** When killing an array: cancel only the elements that have not been created yet. */
  readonly onlyUncreated?: boolean;
  /** The task was selected because it waits, so it is skipped if it starts before its slice. */
  readonly onlyIfWaiting?: boolean;
}

export interface BulkDeps extends ChangeDeps {
  readonly taskStore: TaskStore;
  readonly caller: Caller;
  readonly slicer: CommitSlicer;
}

/**
 * Acts on the matching tasks that have not ended. An array counts as one task unless the filter
 * selects its elements. Throws NO_TASK or NOT_ALLOWED.
 */
export function* runBulkAction(
  deps: BulkDeps,
  request: BulkRequest,
  respond: (reply: TaskReplies['bulk']) => void,
): Steps<void> {
  const { taskStore, caller } = deps;
  const matches = createMatcher({ ...request, order: 'id', limit: 0 });
  const targets: Target[] = [];
  const sparesRunning = request.do === 'kill' && request.states?.includes('TASK_RUNNING') === false;
  yield* taskStore.scan((task) => {
    const { isFinal, isActive } = task.chart;
    if (!isFinal && matches(toColumns(task)))
      targets.push({ task, count: 1, onlyIfWaiting: sparesRunning && !isActive });
  });
  // Kill the newest first, so that a dependent ends as killed instead of failing because of its
  // killed dependency.
  if (request.do === 'kill') targets.reverse();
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
  if (uncreated > 0 && request.dryRun !== true) cancelUncreated(deps, array!);
  applyToTargets(deps, request, targets, (reply) =>
    respond({ ...reply, count: reply.count + uncreated }),
  );
}

/** Applies the action to the targets, in slices if there are many. */
export function applyToTargets(
  deps: BulkDeps,
  request: BulkRequest,
  targets: Target[],
  respond: (reply: TaskReplies['bulk']) => void,
): void {
  const act = ({ task, onlyUncreated, onlyIfWaiting }: Target) => {
    requireControl(deps.caller, task);
    if (request.dryRun) return task.id;
    if (onlyIfWaiting && task.chart.isActive)
      throw new MesozooError('BAD_REQUEST', `task ${task.id} has started in the meantime`);
    // The task may have ended since it was selected in an earlier turn.
    if (onlyUncreated && !task.chart.isFinal) cancelUncreated(deps, task);
    else applyAction(deps, task, request);
    return task.id;
  };
  function* actAndRespond(): Steps<void> {
    const reply = yield* actOnEach(request, targets, act);
    // The elements of arrays are visited by jobs of their own.
    for (const { task } of targets) while (deps.slicer.isRunning(task)) yield;
    respond(reply);
  }
  deps.slicer.run(targets, actAndRespond());
}

function cancelUncreated({ lifecycle }: BulkDeps, array: Task): void {
  lifecycle.arrays.cancelUncreated(array);
  lifecycle.arrays.advance(array);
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
 * the reply. The tasks of services are spared, unless the request names them.
 */
export function* actOnEach<One extends Target>(
  { numbers }: BulkRequest,
  targets: readonly One[],
  act: (target: One) => string,
): Steps<TaskReplies['bulk']> {
  let count = 0;
  let skipped: TaskReplies['bulk']['skipped'];
  const taskIds: string[] = [];
  const spared = new Set<string>();
  for (const target of targets) {
    const service = numbers === undefined ? findServiceName(target.task.request) : undefined;
    if (service !== undefined) {
      spared.add(service);
      continue;
    }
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
    yield;
  }
  const sparedServices = [...spared].sort().slice(0, LISTED_IDS_MAX);
  return {
    count,
    taskIds,
    ...(skipped && { skipped }),
    ...(spared.size > 0 && { sparedServices }),
  };
}
