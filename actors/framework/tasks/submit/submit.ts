/** Takes a task request into the book: everything that can be wrong with it beyond its form is said here. */

import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { AgentId } from '../../../../protocol/core/ids.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import { dependenciesOf, type TaskRequest } from '../../../../protocol/tasks/task-request.ts';
import type { Clock, Random } from '../../../ports/actor.ts';
import type { BundledDeps } from '../../../shared/scheduler/bundled.ts';
import { checkTimes } from '../actions/change.ts';
import type { MadeByArray } from '../files/makers.ts';
import { ArrayProgress } from '../model/arrays.ts';
import type { TaskBook } from '../model/book.ts';
import { newTaskChart } from '../model/chart.ts';
import { checkDependencies } from '../model/dependencies.ts';
import type { TaskLife } from '../model/life.ts';
import type { Task } from '../model/task.ts';
import type { Unpacked } from './brought.ts';
import { digestOf, taskIdOf } from './identity.ts';
import { checkSize } from './size.ts';

export interface SubmitDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly book: TaskBook;
  readonly life: TaskLife;
  /** Throws where one is missing. Without it such a task fails at its launch. */
  readonly checkVolumes?: BundledDeps['checkVolumes'];
  /** Why the agents could not run a gang if nothing else ran; undefined where they could, as far as is known. */
  readonly whyNever: (request: TaskRequest) => string | undefined;
}

export interface Submission extends Unpacked {
  readonly owner: string;
  /** Of the retry of an array. */
  readonly made?: MadeByArray | undefined;
  /** Those that have the directory of its mark; undefined where any agent will do. */
  readonly directoryAgents?: readonly AgentId[] | undefined;
}

/**
 * The task, new or, for a key that was used before, the one it made.
 * Throws GANG_TOO_LARGE, IDEMPOTENCY_CONFLICT, DEPENDENCY_CYCLE, NO_DEPENDENCY, NO_VOLUME, PAYLOAD_TOO_LARGE,
 * TOO_MANY_REQUESTS; nothing is changed then.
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
  // A task can only depend on tasks that exist, so the only circle is a key's own derived id.
  if (dependenciesOf(request).some(({ taskId }) => taskId === id))
    throw new MesozooError('DEPENDENCY_CYCLE', `the task ${id} would depend on itself`);
  checkSize({ owner, request, brought, directoryAgents, made });
  checkDependencies(book, request);
  if (request.volumes !== undefined) deps.checkVolumes?.(request.volumes, owner);
  if (book.liveCount >= limits.tasksLive)
    throw new MesozooError(
      'TOO_MANY_REQUESTS',
      `${limits.tasksLive} tasks wait or run: send again when some have ended`,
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
    // Of an array each element is tried so often.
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

/** Throws IDEMPOTENCY_CONFLICT unless it asks for the same as the task that its key has made. */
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
