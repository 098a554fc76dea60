/**
 * Admits a task: performs the validation that the schema cannot, creates the record and starts its
 * lifecycle.
 */

import { MesozooError } from '../../../../protocol/core/errors.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import { dependenciesOf, type TaskRequest } from '../../../../protocol/tasks/task-request.ts';
import type { BundledDeps } from '../../../client/system/bundled-framework.ts';
import type { Clock, Random } from '../../../ports/actor.ts';
import type { TaskLife } from '../lifecycle/task-lifecycle.ts';
import { ArrayProgress } from '../model/array-progress.ts';
import { newTaskChart } from '../model/chart.ts';
import { digestOf, taskIdOf } from '../model/identity.ts';
import { checkTimes } from '../model/request.ts';
import type { Submission, Unpacked } from '../model/submission.ts';
import type { Task } from '../model/task.ts';
import { checkDependencies } from '../store/dependencies.ts';
import type { TaskBook } from '../store/task-store.ts';
import { checkSize } from './size.ts';

export interface SubmitDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly book: TaskBook;
  readonly life: TaskLife;
  /** Throws if a volume does not exist. Without this check, such a task fails at launch. */
  readonly checkVolumes?: BundledDeps['checkVolumes'];
  /**
   * Returns the reason why a gang would not fit even on an idle cluster, or undefined if it would.
   */
  readonly whyNever: (request: TaskRequest) => string | undefined;
}

/**
 * Returns the new task, or the existing one if the idempotency key was used before. Throws
 * GANG_TOO_LARGE, IDEMPOTENCY_CONFLICT, DEPENDENCY_CYCLE, NO_DEPENDENCY, NO_VOLUME,
 * PAYLOAD_TOO_LARGE or TOO_MANY_REQUESTS before changing anything.
 */
export function submitTask(
  deps: SubmitDeps,
  { owner, request, brought, directoryAgents, made }: Submission,
): Task {
  const { book, clock, random, life } = deps;
  const id = taskIdOf({ request, owner }, random, (candidate) => book.get(candidate) !== undefined);
  const before = book.get(id);
  if (before !== undefined) {
    checkRepeat({ id, digest: digestOf(before) }, { request, brought });
    return before;
  }
  // A task can depend only on existing tasks, so the only possible cycle is through the id derived
  // from its own key.
  if (dependenciesOf(request).some(({ taskId }) => taskId === id))
    throw new MesozooError('DEPENDENCY_CYCLE', `the task ${id} would depend on itself`);
  checkSize({ owner, request, brought, directoryAgents, made });
  checkDependencies(book, request);
  if (request.volumes !== undefined) deps.checkVolumes?.(request.volumes, owner);
  if (book.liveCount >= limits.tasksLive)
    throw new MesozooError(
      'TOO_MANY_REQUESTS',
      `${limits.tasksLive} tasks are already waiting or running: try again when some have ended`,
    );
  const whyNever = request.gang && deps.whyNever(request);
  if (whyNever !== undefined) throw new MesozooError('GANG_TOO_LARGE', `gang: ${whyNever}`);
  const atMs = clock.wallMs();
  checkTimes(request, atMs);
  const task: Task = {
    id,
    owner,
    order: book.nextOrder(),
    submittedAtMs: atMs,
    request,
    brought,
    directoryAgents,
    // For an array, the retry limit applies to each element.
    chart: request.array ? newTaskChart(1) : newTaskChart(request.retry.attempts, request.held),
    array: request.array && new ArrayProgress(request),
    attempts: 0,
    history: [],
    openDependencies: 0,
    pins: 0,
  };
  if (task.array !== undefined) task.array.made = made;
  life.accept(task, { atMs });
  return task;
}

/**
 * Throws IDEMPOTENCY_CONFLICT unless the repeated request equals the one that first used the key.
 */
export function checkRepeat(
  before: { readonly id: string; readonly digest: string },
  repeat: Unpacked,
): void {
  if (before.digest === digestOf(repeat)) return;
  throw new MesozooError(
    'IDEMPOTENCY_CONFLICT',
    `the idempotency key ${JSON.stringify(repeat.request.idempotencyKey)} was used for another request, task ${before.id}`,
  );
}
