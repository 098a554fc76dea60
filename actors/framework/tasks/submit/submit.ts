/**
 * Admits a task: performs the validation that the schema cannot, creates the record and starts its
 * lifecycle.
 */

import type { BundledDeps } from '#actors/client/system/bundled-framework.ts';
import type { Clock, Random } from '#actors/ports/actor.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { normalizeDependencies, type TaskRequest } from '#protocol/tasks/task-request.ts';
import type { TaskLifecycle } from '../lifecycle/task-lifecycle.ts';
import { ArrayProgress } from '../model/array-progress.ts';
import { createTaskChart } from '../model/chart.ts';
import { toMemoryChange } from '../model/default-memory.ts';
import { assignTaskId, hashRequest } from '../model/identity.ts';
import { applyChanges, recordChanges, validateTimes } from '../model/request.ts';
import type { SealedRequest, Submission } from '../model/submission.ts';
import type { Task } from '../model/task.ts';
import { validateDependencies } from '../store/dependencies.ts';
import type { TaskStore } from '../store/task-store.ts';
import { validateSize } from './size.ts';
import { recordTimeLimit, resolveTimeLimit, type TimeLimitDeps } from './time-limits.ts';

export interface SubmitDeps extends TimeLimitDeps, Pick<BundledDeps, 'getDefaultMemory'> {
  readonly clock: Clock;
  readonly random: Random;
  readonly taskStore: TaskStore;
  readonly lifecycle: TaskLifecycle;
  readonly getRecordBytesMax: BundledDeps['getRecordBytesMax'];
  /** Throws if a volume does not exist. Without this check, such a task fails at launch. */
  readonly checkVolumes?: BundledDeps['checkVolumes'];
  /**
   * Returns the reason why a gang would not fit even on an idle cluster, or undefined if it would.
   */
  readonly explainImpossible: (request: TaskRequest) => string | undefined;
}

/**
 * Returns the new task, or the existing one if the idempotency key was used before. Throws BAD_REQUEST,
 * GANG_TOO_LARGE, IDEMPOTENCY_CONFLICT, DEPENDENCY_CYCLE, LEASE_ENDED, NO_DEPENDENCY, NO_VOLUME,
 * PAYLOAD_TOO_LARGE or TOO_MANY_REQUESTS before changing anything.
 */
export function submitTask(
  deps: SubmitDeps,
  {
    owner,
    request,
    payload,
    directoryAgents,
    directoryMarker,
    artifacts,
    priorityMax,
    trace,
    isForService,
    usesReserve,
  }: Submission,
): Task {
  const { taskStore, clock, random, lifecycle } = deps;
  const id = assignTaskId(
    { request, owner },
    random,
    (candidate) => taskStore.get(candidate) !== undefined,
  );
  const before = taskStore.get(id);
  if (before !== undefined) {
    validateRepeat({ id, digest: hashRequest(before) }, { request, payload });
    return before;
  }
  // A task can depend only on existing tasks, so the only possible cycle is through the id derived
  // from its own key.
  if (normalizeDependencies(request).some(({ taskId }) => taskId === id))
    throw new MesozooError('DEPENDENCY_CYCLE', `the task ${id} would depend on itself`);
  validateSize(
    { owner, request, payload, directoryAgents, artifacts, trace },
    deps.getRecordBytesMax(),
  );
  validateDependencies(taskStore, request);
  lifecycle.leases.requireLive({ request });
  if (request.volumes !== undefined) deps.checkVolumes?.(request.volumes, owner);
  taskStore.liveLimit.requireRoom(owner, request, usesReserve);
  const memory = !isForService && toMemoryChange(request, deps.getDefaultMemory(request.queue));
  const impossibleReason =
    request.gang && deps.explainImpossible(applyChanges(request, memory || {}));
  if (impossibleReason !== undefined)
    throw new MesozooError('GANG_TOO_LARGE', `gang: ${impossibleReason}`);
  const atMs = clock.wallMs();
  validateTimes(request, atMs);
  const task: Task = {
    id,
    owner,
    order: taskStore.nextNumber(),
    submittedAtMs: atMs,
    request,
    priorityMax,
    payload,
    trace,
    directoryAgents,
    directoryMarker,
    // For an array, the retry limit applies to each element.
    chart: request.array
      ? createTaskChart(1)
      : createTaskChart(request.retry.attempts, request.held),
    array: request.array && new ArrayProgress(request),
    attempts: 0,
    history: [],
    requestState: undefined,
    openDependencies: 0,
    pins: 0,
  };
  if (task.array !== undefined) task.array.artifacts = artifacts;
  if (!isForService) recordTimeLimit(task, resolveTimeLimit(deps, request));
  if (memory) task.request = recordChanges(task, memory);
  lifecycle.admit(task, { atMs });
  return task;
}

/**
 * Throws IDEMPOTENCY_CONFLICT unless the repeated request equals the one that first used the key.
 */
export function validateRepeat(
  before: { readonly id: string; readonly digest: string },
  repeat: SealedRequest,
): void {
  if (before.digest === hashRequest(repeat)) return;
  throw new MesozooError(
    'IDEMPOTENCY_CONFLICT',
    `the idempotency key ${JSON.stringify(repeat.request.idempotencyKey)} was used for another request, task ${before.id}`,
  );
}
