/**
 * Authorization for tasks: who may control them, and which fields other users see
 * (docs/design/access.md#ownership-and-redaction). submit/admission.ts decides who may submit them.
 */

import { type Caller, mayManage, requireManagePermission } from '#actors/shared/auth/caller.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { createSenderAccessError, isSender } from '#protocol/tasks/notification-senders.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';
import type { AttemptView, TaskView } from '#protocol/tasks/task-views.ts';
import { getInstanceIndex } from '#protocol/tasks/text/task-label.ts';
import type { Task } from '../model/task.ts';
import { toTaskView } from '../model/task-view.ts';

type Owned = Pick<Task, 'owner' | 'request'>;

/** Whether the caller may see the task's command and output, and control the task. */
export function mayControlTask(caller: Caller, { owner, request }: Owned): boolean {
  return mayManage(caller, owner, request.queue);
}

/** Returns the task if the caller may control it. Throws NOT_ALLOWED otherwise. */
export function requireControl(caller: Caller, task: Task): Task {
  if (caller.name !== task.owner)
    requireManagePermission(caller, task.owner, task.request.queue, `task ${task.id}`);
  return task;
}

/**
 * Returns the task if the caller may exec in it, attach to it and read its directory. These run
 * under the owner's account, so managing the task's role is not sufficient. Throws NOT_ALLOWED.
 */
export function requireProcessAccess(caller: Caller, task: Task): Task {
  if (isSender(task.request)) throw createSenderAccessError(task.id);
  if (caller.name === task.owner || caller.may('operate')) return task;
  throw new MesozooError(
    'NOT_ALLOWED',
    `task ${task.id} belongs to ${task.owner}: only its owner and operators may access its processes and files`,
  );
}

/**
 * Returns the task as the caller may see it. Redaction also removes messages, which can quote
 * commands, paths and output.
 */
export function toAuthorizedView(caller: Caller, task: Task): TaskView {
  const view = toTaskView(task);
  if (mayControlTask(caller, task)) return view;
  const { taskId, number, owner, name, state, submittedAtMs, endedAtMs } = view;
  const { reason, exitCode, signal, attempts, array, held, heldBy } = view;
  return {
    taskId,
    number,
    owner,
    name,
    state,
    submittedAtMs,
    endedAtMs,
    reason,
    exitCode,
    signal,
    attempts,
    array,
    held,
    heldBy,
    holdCause: view.holdCause,
    killRequested: view.killRequested,
    redacted: true,
    request: redactRequest(view.request),
    attempt: view.attempt && withoutMessages(view.attempt),
    earlierAttempts: view.earlierAttempts?.map(withoutMessages),
    history: view.history.map(({ state, atMs, reason, attemptId }) => ({
      state,
      atMs,
      reason,
      attemptId,
    })),
  };
}

/**
 * Keeps only the scheduling fields of a request. This is an allowlist: a new field is redacted
 * until it is added here.
 */
export function redactRequest(request: TaskRequest): TaskRequest {
  const { name, queue, priority, resources, constraints, placement, exclusive, gang } = request;
  const { dependsOn, beginAtMs, deadlineAtMs, held, singleton, retry, requeue } = request;
  const { timeoutSeconds, killGraceSeconds, volumes, array, revocable } = request;
  // Everybody can see the tasks of a service's instances in its status.
  const instance = getInstanceIndex(request);
  return {
    name,
    function: request.function,
    queue,
    priority,
    resources,
    constraints,
    placement,
    exclusive,
    gang,
    dependsOn,
    dependsOnAny: request.dependsOnAny,
    beginAtMs,
    deadlineAtMs,
    held,
    singleton,
    retry,
    requeue,
    revocable,
    unreachableSeconds: request.unreachableSeconds,
    timeoutSeconds,
    killGraceSeconds,
    volumes: volumes?.map((volume) => ({ name: volume.name })),
    array: array && {
      indices: array.indices ?? `1-${array.values!.length}`,
      atOnce: array.atOnce,
      numbered: array.numbered,
      maxFails: array.maxFails,
    },
    labels: instance === undefined ? undefined : { service: name, instance },
    env: {},
  };
}

function withoutMessages(view: AttemptView): AttemptView {
  const { result, error, progress, ...others } = view;
  const { checkMessage, report, reportTruncated, reportAltered, ranks, ...attempt } = others;
  const requeue = view.requeue && { ...view.requeue, message: undefined };
  return { ...attempt, requeue, ranks: ranks?.map(({ checkMessage: _, ...rank }) => rank) };
}
