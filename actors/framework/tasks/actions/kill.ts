/** Kills and requeues tasks. */

import { MesozooError } from '#protocol/core/errors.ts';
import { findServiceName } from '#protocol/tasks/service-tasks.ts';
import type { TaskLifecycle } from '../lifecycle/task-lifecycle.ts';
import type { Task } from '../model/task.ts';
import { recordDefaults } from '../submit/admission.ts';
import type { ChangeDeps } from './change.ts';

/**
 * A waiting task ends immediately; a launched one ends when its attempt has been killed. A repeated
 * kill can only shorten the grace period. Throws TASK_ENDED.
 */
export function killTask(
  { lifecycle }: { readonly lifecycle: TaskLifecycle },
  task: Task,
  graceSeconds: number | undefined,
): Task {
  if (task.chart.isFinal)
    throw new MesozooError('TASK_ENDED', `task ${task.id} has ended as ${task.chart.state}`);
  lifecycle.kill(task, graceSeconds);
  return task;
}

/**
 * Does nothing if the task is already waiting. Throws TASK_ENDED, NOT_ALLOWED, or BAD_REQUEST for
 * an array, a task that is being killed, or one that must not be requeued. A dry run only throws.
 */
export function requeueTask(
  { admission, caller, clock, lifecycle }: ChangeDeps,
  task: Task,
  { waitsForAgents = false, dryRun = false } = {},
): Task {
  const { id, chart, array } = task;
  if (chart.isFinal)
    throw new MesozooError(
      'TASK_ENDED',
      `task ${id} has ended as ${chart.state}: use retry to run it again`,
    );
  if (array !== undefined)
    throw new MesozooError('BAD_REQUEST', `task ${id} is an array: specify one of its elements`);
  refuseForService(task, 'requeued');
  requireRequeueable(task);
  if (!chart.isActive) return task;
  if (chart.context.killRequested)
    throw new MesozooError(
      'BAD_REQUEST',
      `task ${id} is being killed: only running tasks can be requeued`,
    );
  if (chart.value !== 'requeueing') {
    const defaults = admission.admit('requeue', task, caller);
    if (dryRun) return task;
    recordDefaults(task, defaults);
    lifecycle.send(task, 'REQUEUE_REQUESTED', { atMs: clock.wallMs(), reason: 'REASON_REQUEUED' });
  }
  if (!waitsForAgents && !dryRun) lifecycle.endUnreachableWait(task);
  return task;
}

function requireRequeueable({ id, request }: Task): void {
  if (request.requeue === false)
    throw new MesozooError(
      'BAD_REQUEST',
      `task ${id} was submitted with --no-requeue: change its field "requeue" first`,
    );
}

/** Throws BAD_REQUEST for a task of a service, which alone decides how often its program runs. */
export function refuseForService({ id, request }: Task, action: string): void {
  const service = findServiceName(request);
  if (service !== undefined)
    throw new MesozooError(
      'BAD_REQUEST',
      `task ${id} belongs to the service ${service}, so it cannot be ${action}: use "mesozoo service"`,
    );
}
