/** Holds or releases a waiting task. A held array starts no further elements. */
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { Clock } from '../../../ports/actor.ts';
import type { TaskLifecycle } from '../lifecycle/task-lifecycle.ts';
import type { Task } from '../model/task.ts';

export interface HoldDeps {
  readonly clock: Clock;
  readonly lifecycle: TaskLifecycle;
}

/** Idempotent. Throws TASK_ENDED, or BAD_REQUEST if the task is running. */
export function holdTask(deps: HoldDeps, task: Task, isHeld: boolean): Task {
  const { clock, lifecycle } = deps;
  const { chart, array, id } = task;
  if (chart.isFinal) throw new MesozooError('TASK_ENDED', `task ${id} has ended as ${chart.state}`);
  if (array !== undefined) {
    lifecycle.arrays.hold(task, isHeld, (element) => holdTask(deps, element, isHeld));
    return task;
  }
  if (chart.context.held === isHeld) return task;
  const event = isHeld ? 'HELD' : 'RELEASED';
  if (!lifecycle.accepts(task, event))
    throw new MesozooError(
      'BAD_REQUEST',
      `task ${id} is already running: only waiting tasks can be held`,
    );
  lifecycle.send(task, event, { atMs: clock.wallMs() });
  return task;
}
