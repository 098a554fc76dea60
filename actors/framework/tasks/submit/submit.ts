/**
 * Creates a task: passes it through the admission, performs the validation that the schema cannot,
 * creates the record and starts its lifecycle.
 */

import type { BundledDeps } from '#actors/client/system/bundled-framework.ts';
import type { Ports } from '#actors/ports/actor.ts';
import type { Caller } from '#actors/shared/auth/caller.ts';
import type { RecordCipher } from '#actors/shared/auth/record-cipher.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { normalizeDependencies } from '#protocol/tasks/task-request.ts';
import type { TaskLifecycle } from '../lifecycle/task-lifecycle.ts';
import { ArrayProgress } from '../model/array-progress.ts';
import { createTaskChart } from '../model/chart.ts';
import { assignTaskId, deriveTaskId, hashRequest } from '../model/identity.ts';
import { validateTimes } from '../model/request.ts';
import { parseRunId } from '../model/run-keys.ts';
import { shareDependencies } from '../model/shared-dependencies.ts';
import type { SealedRequest, Submission } from '../model/submission.ts';
import type { Task } from '../model/task.ts';
import { validateDependencies } from '../store/dependencies.ts';
import type { TaskStore } from '../store/task-store.ts';
import { type Admission, recordDefaults } from './admission.ts';
import type { CallSubmitter } from './calls.ts';
import type { Entrance } from './entrances.ts';
import { validateSize } from './size.ts';

export interface SubmitDeps extends Pick<Ports, 'clock' | 'random'> {
  readonly admission: Admission;
  readonly taskStore: TaskStore;
  readonly lifecycle: TaskLifecycle;
  readonly callSubmitter: CallSubmitter;
  readonly getRecordBytesMax: BundledDeps['getRecordBytesMax'];
}

/**
 * Returns the new task, or the existing one if the idempotency key was used before. Throws as
 * `Admission.admit`, or IDEMPOTENCY_CONFLICT, DEPENDENCY_CYCLE, LEASE_ENDED, NO_DEPENDENCY,
 * PAYLOAD_TOO_LARGE or TOO_MANY_REQUESTS, before changing anything.
 */
export function submitTask(
  deps: SubmitDeps,
  entrance: Entrance,
  submission: Submission,
  caller?: Caller,
): Task {
  const { taskStore, clock, random, lifecycle } = deps;
  const { owner, request, payload, directoryAgents, directoryMarker, artifacts } = submission;
  const { priorityMax, trace, usesReserve, holdCause } = submission;
  const { idempotencyKey } = request;
  const before =
    idempotencyKey === undefined ? undefined : taskStore.get(deriveTaskId(idempotencyKey, owner));
  if (before !== undefined) {
    validateRepeat({ id: before.id, digest: hashRequest(before) }, { request, payload });
    return before;
  }
  if (request.function !== undefined)
    return deps.callSubmitter.submit(entrance, submission, [request], caller)[0]!;
  const id = assignTaskId(
    { request, owner },
    random,
    (candidate) => taskStore.get(candidate) !== undefined,
  );
  // This comes first, because each check below reads a known list much faster than a new one.
  shareDependencies(request);
  const defaults = deps.admission.admit(entrance, { owner, request, priorityMax }, caller);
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
  taskStore.liveLimit.requireRoom(owner, request, usesReserve);
  const atMs = clock.wallMs();
  validateTimes(request, atMs);
  const held = request.held === true || holdCause !== undefined;
  const task: Task = {
    id,
    owner,
    order: taskStore.nextNumber(),
    submittedAtMs: atMs,
    request,
    priorityMax,
    // A hold that the owner has asked for is not released with those of the cluster.
    holdCause: request.held ? undefined : holdCause,
    payload,
    trace,
    directoryAgents,
    directoryMarker,
    // For an array, the retry limit applies to each element.
    chart: request.array ? createTaskChart(1) : createTaskChart(request.retry.attempts, held),
    array: request.array && new ArrayProgress({ ...request, held }),
    attempts: 0,
    history: [],
    requestState: undefined,
    pins: 0,
  };
  if (task.array !== undefined) task.array.artifacts = artifacts;
  recordDefaults(task, defaults);
  lifecycle.admit(task, { atMs });
  return task;
}

/**
 * Throws IDEMPOTENCY_CONFLICT unless the repeated request equals the one that first used the key.
 * `cipher` is needed for a digest from the history.
 */
export function validateRepeat(
  before: { readonly id: string; readonly digest: string },
  repeat: SealedRequest,
  cipher?: RecordCipher,
): void {
  const digest = hashRequest(repeat);
  if (before.digest === digest || before.digest === cipher?.keyDigest(digest)) return;
  const key = repeat.request.idempotencyKey;
  const runId = repeat.request.function === undefined ? undefined : parseRunId(key);
  throw new MesozooError(
    'IDEMPOTENCY_CONFLICT',
    runId === undefined
      ? `the idempotency key ${JSON.stringify(key)} was used for another request, task ${before.id}`
      : `the run ${JSON.stringify(runId)} was started with another input or other options, as task ${before.id}: choose another id`,
  );
}
