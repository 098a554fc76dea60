/** Holds a task that waits, and releases it; of an array no further element starts. */
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { Clock } from '../../../ports/actor.ts';
import type { Arrays } from '../model/arrays.ts';
import type { TaskLife } from '../model/life.ts';
import type { Task } from '../model/task.ts';

export interface HoldDeps {
  readonly clock: Clock;
  readonly life: TaskLife;
  readonly arrays: Arrays;
}

/** Again: changes nothing. Throws TASK_ENDED, and BAD_REQUEST for one that runs. */
export function holdTask(deps: HoldDeps, task: Task, isHeld: boolean): Task {
  const { clock, life, arrays } = deps;
  const { chart, array, id } = task;
  if (chart.isFinal) throw new MesozooError('TASK_ENDED', `task ${id} has ended as ${chart.state}`);
  if (array !== undefined) {
    arrays.hold(task, isHeld, (element) => holdTask(deps, element, isHeld));
    return task;
  }
  if (chart.context.held === isHeld) return task;
  const event = isHeld ? 'HELD' : 'RELEASED';
  if (!life.knows(task, event))
    throw new MesozooError('BAD_REQUEST', `task ${id} runs already: only what waits can be held`);
  life.send(task, event, { atMs: clock.wallMs() });
  return task;
}
