/** Bulk actions: kills, holds, releases, requeues or changes what search/bulk-actions.ts selects. */

import type { z } from 'zod';
import type { CommitSlicer } from '#actors/core/commit-slicer.ts';
import type { Caller } from '#actors/shared/auth/caller.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import { findServiceName, ONE_OFF_LABEL } from '#protocol/tasks/service-tasks.ts';
import type { TaskReplies, taskRequests } from '#protocol/tasks/task-api.ts';
import type { Task } from '../model/task.ts';
import { requireControl } from '../queries/authorization.ts';
import type { ChangeDeps } from './change.ts';
import { holdTask, releaseTask } from './hold.ts';
import { killTask, requeueTask } from './kill.ts';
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
  readonly slicer: CommitSlicer;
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
    if (request.do === 'requeue') return requeueTask(deps, task, { dryRun: request.dryRun }).id;
    if (request.dryRun) return task.id;
    if (onlyIfWaiting && task.chart.isActive)
      throw new MesozooError('BAD_REQUEST', `task ${task.id} has started in the meantime`);
    // The task may have ended since it was selected in an earlier turn.
    if (onlyUncreated && !task.chart.isFinal) {
      deps.lifecycle.arrays.cancelUncreated(task);
      deps.lifecycle.arrays.advance(task);
    } else applyAction(deps, task, request);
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
  return request.do === 'hold' ? holdTask(deps, task) : releaseTask(deps, task, request.cause);
}

/**
 * Targets for which `act` throws (for example, holding a running task) are skipped and counted in
 * the reply. The tasks of services are spared, unless the request names them or a cause, or kills
 * one-off commands. `narrow` returns what is left of a target, in the turn of its `act`.
 */
export function* actOnEach<One extends Target>(
  { numbers, cause, do: action }: BulkRequest,
  targets: readonly One[],
  act: (target: One) => string,
  narrow?: (target: One) => Steps<One | undefined>,
): Steps<TaskReplies['bulk']> {
  let count = 0;
  let skipped: TaskReplies['bulk']['skipped'];
  const taskIds: string[] = [];
  const spared = new Set<string>();
  for (const target of targets) {
    const { request } = target.task;
    const isWanted =
      (numbers ?? cause) !== undefined || (action === 'kill' && request.labels?.[ONE_OFF_LABEL]);
    const service = isWanted ? undefined : findServiceName(request);
    if (service !== undefined) {
      spared.add(service);
      continue;
    }
    try {
      const left = narrow ? yield* narrow(target) : target;
      const id = left && act(left);
      count += left?.count ?? 0;
      if (id !== undefined && taskIds.length < LISTED_IDS_MAX) taskIds.push(id);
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
