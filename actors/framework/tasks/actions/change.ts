/** Changes the queue, priority, resources, constraints or times of a waiting task. */

import { MesozooError } from '../../../../protocol/core/errors.ts';
import { limitProblem } from '../../../../protocol/tasks/spec/task-limits.ts';
import type { TaskChanges } from '../../../../protocol/tasks/task-request.ts';
import type { Clock } from '../../../ports/actor.ts';
import type { TaskLife } from '../lifecycle/task-lifecycle.ts';
import { checkTimes, withChanges } from '../model/request.ts';
import type { Task } from '../model/task.ts';

export interface ChangeDeps {
  readonly clock: Clock;
  readonly life: TaskLife;
}

/**
 * For an array, changes all elements that are not running. Throws TASK_ENDED or BAD_REQUEST before
 * changing anything.
 */
export function changeTask({ clock, life }: ChangeDeps, task: Task, changes: TaskChanges): Task {
  const { id, chart, array } = task;
  const { atOnce, ...ofEach } = changes;
  const { deadlineAtMs, ...ofWaiting } = ofEach;
  if (chart.isFinal) throw new MesozooError('TASK_ENDED', `task ${id} has ended as ${chart.state}`);
  if (array === undefined && atOnce !== undefined)
    throw new MesozooError('BAD_REQUEST', `atOnce: task ${id} is not an array`);
  if (array === undefined && chart.isActive && Object.keys(ofWaiting).length > 0)
    throw new MesozooError(
      'BAD_REQUEST',
      `task ${id} is already running: only its deadline can be changed`,
    );
  checkTimes(withChanges(task.request, changes), clock.wallMs());
  const problem = limitProblem(changes.resources ?? {}, task.request.limits);
  if (problem !== undefined) throw new MesozooError('BAD_REQUEST', `resources: ${problem}`);
  const elements = [...(array?.live.values() ?? [])];
  apply(life, task, changes);
  for (const element of elements)
    if (!element.chart.isActive) apply(life, element, ofEach);
    else if (deadlineAtMs !== undefined) apply(life, element, { deadlineAtMs });
  if (array !== undefined) life.arrays.goOn(task);
  return task;
}

function apply(life: TaskLife, task: Task, changes: TaskChanges): void {
  const { from = task.request, changes: before } = task.changed ?? {};
  const resources = { ...before?.resources, ...changes.resources };
  task.changed = { from, changes: { ...before, ...changes, resources } };
  life.change(task, withChanges(task.request, changes));
}
