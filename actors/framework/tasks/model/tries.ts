/** The tries of a task before its last one: where their output is, how they ended, and what all have used. */
import { MesozooError } from '../../../../protocol/core/errors.ts';
import { type Spent, sumOf } from '../../../../protocol/tasks/history-api.ts';
import type { AttemptView } from '../../../../protocol/tasks/task-api.ts';
import type { Attempt, Task } from './task.ts';

/** So that the task's znode stays small; of a gang each part counts, and the try before the last always stays. */
const KEPT_MAX = 100;

export interface EarlierTries {
  /** The latest of them, without a gap. */
  readonly attempts: readonly AttemptView[];
  /** By all, also by those that are no longer among them. */
  readonly spent: Spent;
}

/** Call before the task gets its next attempt. */
export function keepTry(task: Task): void {
  const { attempt, earlier } = task;
  if (attempt === undefined) return;
  const kept = Math.ceil(KEPT_MAX / (attempt.parts?.length ?? 1));
  const attempts = [...(earlier?.attempts ?? []), attemptViewOf(attempt)].slice(-kept);
  task.earlier = { attempts, spent: spentBy(task) };
}

/** Counted from 1. Throws BAD_REQUEST for one that was not made, NO_OUTPUT for one that is forgotten. */
export function tryOf({ id, attempts, attempt, earlier }: Task, number: number): AttemptView {
  if (number > attempts)
    throw new MesozooError(
      'BAD_REQUEST',
      `attempt: task ${id} has had ${attempts} ${attempts === 1 ? 'try' : 'tries'}, counted from 1`,
    );
  const found = number === attempts ? attempt : earlier?.attempts.at(number - attempts);
  if (found === undefined)
    throw new MesozooError('NO_OUTPUT', `try ${number} of task ${id} is no longer kept`);
  return found;
}

/** By all tries that have ended. */
export function spentBy({ attempt, earlier }: Task): Spent {
  const { startedAtMs, endedAtMs = 0, used, resources } = attempt ?? {};
  const wallSeconds = Math.max(0, endedAtMs - (startedAtMs ?? endedAtMs)) / 1000;
  return sumOf(earlier?.spent, {
    wallSeconds,
    cpuSeconds: used?.cpuSeconds ?? 0,
    allocatedCpuSeconds: wallSeconds * (resources?.cpus ?? 0),
    allocatedMemMiBSeconds: wallSeconds * (resources?.mem ?? 0),
    allocatedGpuSeconds: wallSeconds * (resources?.gpus ?? 0),
  });
}

export function attemptViewOf(attempt: Attempt): AttemptView {
  const { killGraceMs, breach, ...view } = attempt;
  return view;
}
