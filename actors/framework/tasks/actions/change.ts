/** Changes the queue, priority, resources, constraints or times of a waiting task. */

import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { TaskChanges } from '../../../../protocol/tasks/task-request.ts';
import type { Clock } from '../../../ports/actor.ts';
import type { TaskLifecycle } from '../lifecycle/task-lifecycle.ts';
import { applyChanges, validateChanges, validateTimes } from '../model/request.ts';
import type { Task } from '../model/task.ts';

export interface ChangeDeps {
  readonly clock: Clock;
  readonly lifecycle: TaskLifecycle;
}

/**
 * For an array, changes all elements that are not running. Throws TASK_ENDED or BAD_REQUEST before
 * changing anything.
 */
export function changeTask(
  { clock, lifecycle }: ChangeDeps,
  task: Task,
  changes: TaskChanges,
): Task {
  const { id, chart, array } = task;
  const { atOnce, maxFails, ...elementChanges } = changes;
  const { deadlineAtMs, ...waitingChanges } = elementChanges;
  if (chart.isFinal) throw new MesozooError('TASK_ENDED', `task ${id} has ended as ${chart.state}`);
  validateChanges(id, task.request, changes);
  if (array === undefined && chart.isActive && Object.keys(waitingChanges).length > 0)
    throw new MesozooError(
      'BAD_REQUEST',
      `task ${id} is already running: only its deadline can be changed`,
    );
  validateTimes(applyChanges(task.request, changes), clock.wallMs());
  const elements = [...(array?.live.values() ?? [])];
  apply(lifecycle, task, changes);
  for (const element of elements)
    if (!element.chart.isActive) apply(lifecycle, element, elementChanges);
    else if (deadlineAtMs !== undefined) apply(lifecycle, element, { deadlineAtMs });
  if (array !== undefined) lifecycle.arrays.advance(task);
  return task;
}

function apply(lifecycle: TaskLifecycle, task: Task, changes: TaskChanges): void {
  const { from = task.request, changes: before } = task.changed ?? {};
  const resources = { ...before?.resources, ...changes.resources };
  task.changed = { from, changes: { ...before, ...changes, resources } };
  lifecycle.change(task, applyChanges(task.request, changes));
}
