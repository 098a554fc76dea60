/** Changes a task that waits: its queue, priority, resources, constraints and times. */

import { MesozooError } from '../../../../protocol/core/errors.ts';
import { limitProblem } from '../../../../protocol/tasks/spec/task-limits.ts';
import type { TaskChanges, TaskRequest } from '../../../../protocol/tasks/task-request.ts';
import type { Clock } from '../../../ports/actor.ts';
import type { Arrays } from '../model/arrays.ts';
import type { TaskLife } from '../model/life.ts';
import type { Task } from '../model/task.ts';

export interface ChangeDeps {
  readonly clock: Clock;
  readonly life: TaskLife;
  readonly arrays: Arrays;
}

/** Of an array, all elements that do not run. Throws TASK_ENDED and BAD_REQUEST; nothing is changed then. */
export function changeTask(
  { clock, life, arrays }: ChangeDeps,
  task: Task,
  changes: TaskChanges,
): Task {
  const { id, chart, array } = task;
  const { atOnce, ...ofEach } = changes;
  const { deadlineAtMs, ...ofWaiting } = ofEach;
  if (chart.isFinal) throw new MesozooError('TASK_ENDED', `task ${id} has ended as ${chart.state}`);
  if (array === undefined && atOnce !== undefined)
    throw new MesozooError('BAD_REQUEST', `atOnce: task ${id} is no array`);
  if (array === undefined && chart.isActive && Object.keys(ofWaiting).length > 0)
    throw new MesozooError('BAD_REQUEST', `task ${id} runs already: only its deadline can change`);
  checkTimes(withChanges(task.request, changes), clock.wallMs());
  const problem = limitProblem(changes.resources ?? {}, task.request.limits);
  if (problem !== undefined) throw new MesozooError('BAD_REQUEST', `resources: ${problem}`);
  const elements = [...(array?.live.values() ?? [])];
  apply(life, task, changes);
  for (const element of elements)
    if (!element.chart.isActive) apply(life, element, ofEach);
    else if (deadlineAtMs !== undefined) apply(life, element, { deadlineAtMs });
  if (array !== undefined) arrays.goOn(task);
  return task;
}

function apply(life: TaskLife, task: Task, changes: TaskChanges): void {
  const { from = task.request, changes: before } = task.changed ?? {};
  const resources = { ...before?.resources, ...changes.resources };
  task.changed = { from, changes: { ...before, ...changes, resources } };
  life.change(task, withChanges(task.request, changes));
}

export function withChanges(request: TaskRequest, changes: TaskChanges): TaskRequest {
  const { resources, atOnce, ...fields } = changes;
  return {
    ...request,
    ...Object.fromEntries(
      Object.entries(fields).map(([name, value]) => [name, value ?? undefined]),
    ),
    resources: { ...request.resources, ...resources },
    ...(atOnce !== undefined && { array: { ...request.array, atOnce } }),
  };
}

/** Throws BAD_REQUEST for a deadline before which it could not even start. */
export function checkTimes({ beginAtMs = 0, deadlineAtMs }: TaskRequest, nowMs: number): void {
  if (deadlineAtMs === undefined || deadlineAtMs > Math.max(beginAtMs, nowMs)) return;
  const problem = deadlineAtMs <= nowMs ? 'has passed' : 'is not after the begin';
  throw new MesozooError('BAD_REQUEST', `deadlineAtMs: the deadline ${problem}; name a later one`);
}
