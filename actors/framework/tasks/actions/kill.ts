/** Kills a task: before its launch it ends at once, later its attempt is ordered to end. */
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { Clock } from '../../../ports/actor.ts';
import type { TaskLife } from '../model/life.ts';
import { killGraceMsOf, type Task } from '../model/task.ts';

/**
 * Throws TASK_ENDED. A task that is being killed already is answered in the same way again; a shorter grace counts.
 */
export function killTask(
  { clock, life }: { readonly clock: Clock; readonly life: TaskLife },
  task: Task,
  graceSeconds: number | undefined,
): Task {
  if (task.chart.isFinal)
    throw new MesozooError('TASK_ENDED', `task ${task.id} has ended as ${task.chart.state}`);
  if (task.array !== undefined) task.array.killGraceSeconds = graceSeconds;
  else if (task.chart.isActive && graceSeconds !== undefined) {
    const graceMs = graceSeconds * 1000;
    if (!task.chart.context.killRequested) task.attempt!.killGraceMs = graceMs;
    else if (graceMs < killGraceMsOf(task)) life.shortenKill(task, graceMs);
  }
  if (life.knows(task, 'KILL_REQUESTED') && !task.chart.context.killRequested)
    life.send(task, 'KILL_REQUESTED', { atMs: clock.wallMs(), reason: 'REASON_TASK_KILLED' });
  return task;
}

/** One that waits already stays as it is. Throws TASK_ENDED, and BAD_REQUEST for an array or one that is being killed. */
export function requeueTask(
  { clock, life }: { readonly clock: Clock; readonly life: TaskLife },
  task: Task,
): Task {
  const { id, chart, array } = task;
  if (chart.isFinal)
    throw new MesozooError(
      'TASK_ENDED',
      `task ${id} has ended as ${chart.state}: retry runs it again`,
    );
  if (array !== undefined)
    throw new MesozooError('BAD_REQUEST', `task ${id} is an array: name one of its elements`);
  if (!chart.isActive || chart.value === 'requeueing') return task;
  if (!life.knows(task, 'REQUEUE_REQUESTED'))
    throw new MesozooError(
      'BAD_REQUEST',
      `task ${id} is ${chart.state}: only what runs is requeued`,
    );
  life.send(task, 'REQUEUE_REQUESTED', { atMs: clock.wallMs(), reason: 'REASON_REQUEUED' });
  return task;
}
