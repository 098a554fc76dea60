/**
 * Holds or releases a waiting task. A held array starts no further elements. As in Slurm, the owner
 * cannot release a hold that an operator or a manager of the role has placed.
 */

import type { Clock } from '#actors/ports/actor.ts';
import type { Caller } from '#actors/shared/auth/caller.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { HoldCause } from '#protocol/tasks/hold-causes.ts';
import type { TaskLifecycle } from '../lifecycle/task-lifecycle.ts';
import type { Task } from '../model/task.ts';
import type { TaskStore } from '../store/task-store.ts';

export interface HoldDeps {
  readonly clock: Clock;
  readonly lifecycle: TaskLifecycle;
  readonly taskStore: TaskStore;
  readonly caller: Caller;
}

/**
 * Idempotent. With `ownerMayRelease`, a manager's hold counts as the owner's. Throws TASK_ENDED, or
 * BAD_REQUEST if the task is running.
 */
export function holdTask(deps: HoldDeps, task: Task, ownerMayRelease = false): Task {
  const { caller, lifecycle } = deps;
  requireNotEnded(task);
  if (task.array === undefined) setHeld(deps, task, true);
  else lifecycle.arrays.hold(task, true, (element) => holdTask(deps, element, ownerMayRelease));
  clearCause(deps, task);
  if (caller.name !== task.owner) setHeldBy(deps, task, ownerMayRelease ? undefined : caller.name);
  return task;
}

/**
 * Idempotent. Elements of an array stay held if the caller may not release them, or if they lack
 * the given `cause`. Throws TASK_ENDED, or NOT_ALLOWED if only a manager's hold is left to release.
 */
export function releaseTask(deps: HoldDeps, task: Task, cause?: HoldCause): Task {
  const { caller, lifecycle } = deps;
  const mayRelease = ({ heldBy, request }: Task) =>
    heldBy === undefined || caller.may('manage', request.queue);
  requireNotEnded(task);
  const held =
    task.array?.held === false
      ? [...task.array.live.values()].filter(({ chart }) => chart.context.held)
      : [task];
  if (held.length > 0 && !held.some(mayRelease)) {
    const { id, heldBy, request } = held[0]!;
    throw new MesozooError(
      'NOT_ALLOWED',
      `task ${id} is held by ${heldBy}: only operators and managers of the role "${request.queue}" may release it`,
    );
  }
  setHeldBy(deps, task, undefined);
  clearCause(deps, task);
  if (task.array === undefined) setHeld(deps, task, false);
  else
    lifecycle.arrays.hold(task, false, (element) => {
      const isSelected = cause === undefined || element.holdCause === cause;
      if (isSelected && mayRelease(element)) releaseTask(deps, element);
    });
  return task;
}

function requireNotEnded({ id, chart }: Task): void {
  if (chart.isFinal) throw new MesozooError('TASK_ENDED', `task ${id} has ended as ${chart.state}`);
}

function setHeld({ clock, lifecycle }: HoldDeps, task: Task, isHeld: boolean): void {
  if (task.chart.context.held === isHeld) return;
  const event = isHeld ? 'HELD' : 'RELEASED';
  if (!lifecycle.accepts(task, event))
    throw new MesozooError(
      'BAD_REQUEST',
      `task ${task.id} is already running: only waiting tasks can be held`,
    );
  lifecycle.send(task, event, { atMs: clock.wallMs() });
}

/** A user has decided about the task, so any hold that remains is that user's. */
function clearCause({ taskStore }: HoldDeps, task: Task): void {
  if (task.holdCause === undefined) return;
  task.holdCause = undefined;
  taskStore.changed(task, task.chart.state);
}

function setHeldBy({ taskStore }: HoldDeps, task: Task, manager: string | undefined): void {
  if (task.heldBy === manager) return;
  task.heldBy = manager;
  taskStore.changed(task, task.chart.state);
}
