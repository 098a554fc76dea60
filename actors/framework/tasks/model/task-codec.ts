/** Encodes a task as two znodes, an immutable one and one for its state, and decodes them. */

import { LOCAL_USER } from '../../../../protocol/auth/owners.ts';
import { decodeStored } from '../../../../protocol/core/checks.ts';
import { encodeRecord } from '../../../../protocol/core/codec.ts';
import type { AgentId, TaskId } from '../../../../protocol/core/ids.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import type { NotificationView } from '../../../../protocol/tasks/task-completion.ts';
import type { TaskChanges, TaskRequest } from '../../../../protocol/tasks/task-request.ts';
import type { TaskReason, TaskState } from '../../../../protocol/tasks/task-states.ts';
import type { HistoryEntry } from '../../../../protocol/tasks/task-views.ts';
import type { AclEntry } from '../../../../protocol/znodes/operations.ts';
import { treePaths } from '../../../../protocol/znodes/paths.ts';
import { storedTask, storedTaskState } from '../../../../protocol/znodes/stored-records.ts';
import type { WriteGroup } from '../../../client/system/bundled-framework.ts';
import { type ArrayNode, ArrayProgress } from './array-progress.ts';
import { type TaskPhase, taskChart } from './chart.ts';
import { applyChanges, buildElementRequest } from './request.ts';
import type { SealedPayload } from './submission.ts';
import type { ArrayElement, Attempt, EarlierAttempts, Task } from './task.ts';

/** The data of `/mesozoo/tasks/<bucket>/<id>`, written once. */
export interface TaskNode {
  readonly order: number;
  readonly submittedAtMs: number;
  /** Omitted for an element, which shares its array's request, owner, payload and directory. */
  readonly request?: TaskRequest;
  /** Omitted for the user `local`. */
  readonly owner?: string | undefined;
  readonly element?: Omit<ArrayElement, 'array'> & { readonly array: TaskId };
  readonly payload?: SealedPayload;
  /** As found at submission. A new leader searches for further agents itself. */
  readonly directoryAgents?: readonly AgentId[];
}

/** The data of `/mesozoo/tasks/<bucket>/<id>/state`, rewritten at each change. */
export interface TaskStateNode {
  readonly state: TaskState;
  readonly chart: {
    readonly value: TaskPhase;
    readonly attemptsLeft: number;
    readonly killRequested: boolean;
    readonly held: boolean;
  };
  readonly attempts: number;
  readonly losses?: number;
  readonly restarts?: number;
  readonly holderRestarts?: number;
  readonly leaseEnd?: string;
  readonly changes?: TaskChanges;
  readonly heldBy?: string | undefined;
  readonly priorityMax?: number | undefined;
  readonly attempt?: Attempt;
  readonly earlier?: EarlierAttempts;
  readonly history: readonly HistoryEntry[];
  readonly retryAtMs?: number;
  readonly endedAtMs?: number;
  readonly reason?: TaskReason;
  readonly message?: string;
  readonly exitCode?: number;
  readonly signal?: string;
  readonly array?: ArrayNode;
  readonly notification?: NotificationView;
  /** For an ended task: a copy of its TaskNode, so that recovery needs only one read. */
  readonly task?: TaskNode;
}

function encodeTaskNode(task: Task): Uint8Array {
  return encodeRecord(toTaskNode(task));
}

export function toTaskNode(task: Task): TaskNode {
  const { order, submittedAtMs, element, payload, directoryAgents } = task;
  const request = task.changed?.from ?? task.request;
  const owner = task.owner === LOCAL_USER ? undefined : task.owner;
  if (element === undefined)
    return { order, submittedAtMs, request, owner, payload, directoryAgents };
  return { order, submittedAtMs, element: { ...element, array: element.array.id } };
}

function encodeTaskState(task: Task): Uint8Array {
  const state = toStateNode(task);
  const bytes = encodeRecord(state);
  if (state.task === undefined || bytes.length <= limits.taskRequestBytes) return bytes;
  // Two copies of a large request would not fit into one write.
  return encodeRecord({ ...state, task: undefined });
}

export function toStateNode(task: Task): TaskStateNode {
  const { value, context } = task.chart;
  return {
    state: task.chart.state,
    chart: { value, ...context },
    attempts: task.attempts,
    losses: task.losses,
    restarts: task.restarts,
    holderRestarts: task.holderRestarts,
    leaseEnd: task.leaseEnd,
    changes: task.changed?.changes,
    heldBy: task.heldBy,
    priorityMax: task.priorityMax,
    attempt: task.attempt,
    earlier: task.earlier,
    history: task.history,
    retryAtMs: task.retryAtMs,
    endedAtMs: task.endedAtMs,
    reason: task.reason,
    message: task.message,
    exitCode: task.exitCode,
    signal: task.signal,
    notification: task.notification,
    array: task.array && {
      ...(task.array.held && { held: true }),
      next: task.array.next,
      early: task.array.early.pack() || undefined,
      failures: task.array.failures,
      artifacts: task.array.artifacts,
      used: task.array.used,
      unsuccessful: task.array.unsuccessful.pack(),
    },
    // The values of an array may already fill a znode.
    task: task.chart.isFinal && task.array === undefined ? toTaskNode(task) : undefined,
  };
}

/** Throws SyntaxError or BAD_REQUEST if the data is corrupt. */
export function decodeTaskState(state: Uint8Array): TaskStateNode {
  return decodeStored(state, storedTaskState);
}

/** Throws SyntaxError or BAD_REQUEST if the data is corrupt. */
export function decodeTaskNode(node: Uint8Array): TaskNode {
  return decodeStored(node, storedTask);
}

/**
 * Rebuilds a task from its znodes. `array` is the parent of an element. Throws InvariantError for
 * an unknown statechart state.
 */
export function restoreTask(
  id: TaskId,
  node: TaskNode,
  stored: TaskStateNode,
  array: Task | undefined,
): Task {
  const { order, submittedAtMs, element, payload, directoryAgents } = node;
  const request =
    array === undefined ? node.request! : buildElementRequest(array, element!.position);
  const { value, attemptsLeft, killRequested, held } = stored.chart;
  return {
    id,
    owner: array?.owner ?? node.owner ?? LOCAL_USER,
    order,
    submittedAtMs,
    request: stored.changes ? applyChanges(request, stored.changes) : request,
    changed: stored.changes && { from: request, changes: stored.changes },
    array: request.array && new ArrayProgress(request, stored.array),
    element: array && { ...element!, array },
    payload,
    directoryAgents,
    chart: taskChart.restore({ value, context: { attemptsLeft, killRequested, held } }),
    attempts: stored.attempts,
    losses: stored.losses,
    restarts: stored.restarts,
    holderRestarts: stored.holderRestarts,
    leaseEnd: stored.leaseEnd,
    heldBy: stored.heldBy,
    priorityMax: stored.priorityMax,
    attempt: stored.attempt,
    earlier: stored.earlier,
    history: [...stored.history],
    retryAtMs: stored.retryAtMs,
    endedAtMs: stored.endedAtMs,
    reason: stored.reason,
    message: stored.message,
    exitCode: stored.exitCode,
    signal: stored.signal,
    notification: stored.notification,
    openDependencies: 0,
    pins: 0,
  };
}

export function buildCreateWrites(task: Task, acl: AclEntry[]): WriteGroup {
  return [
    { op: 'create', path: treePaths.task(task.id), data: encodeTaskNode(task), acl },
    { op: 'create', path: treePaths.taskState(task.id), data: encodeTaskState(task), acl },
  ];
}

export function buildReplaceWrites(task: Task): WriteGroup {
  return [
    { op: 'set', path: treePaths.task(task.id), data: encodeTaskNode(task) },
    { op: 'set', path: treePaths.taskState(task.id), data: encodeTaskState(task) },
  ];
}

export function buildUpdateWrites(task: Task): WriteGroup {
  return [{ op: 'set', path: treePaths.taskState(task.id), data: encodeTaskState(task) }];
}

export function buildDeleteWrites(id: TaskId): WriteGroup {
  return [
    { op: 'delete', path: treePaths.taskState(id) },
    { op: 'delete', path: treePaths.task(id) },
  ];
}
