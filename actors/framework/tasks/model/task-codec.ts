/**
 * Encodes a task as two znodes, an immutable one and one for its state, and decodes them. A task
 * that was queued at once and has not changed since has no state znode.
 */

import type { Write, WriteGroup } from '#actors/client/system/bundled-framework.ts';
import type { LaunchHost, LaunchRecord } from '#actors/client/system/launch-host.ts';
import type { RecordCipher } from '#actors/shared/auth/record-cipher.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { decodeStored } from '#protocol/core/checks.ts';
import { encodeRecord } from '#protocol/core/codec.ts';
import type { AgentId, TaskId } from '#protocol/core/ids.ts';
import type { TaskChanges, TaskRequest } from '#protocol/tasks/task-request.ts';
import type { TaskState } from '#protocol/tasks/task-states.ts';
import type { HistoryEntry } from '#protocol/tasks/task-views.ts';
import { parseTraceContext, type TraceContext } from '#protocol/tasks/trace-context.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { storedTask, storedTaskState } from '#protocol/znodes/stored-records.ts';
import { type ArrayNode, ArrayProgress } from './array-progress.ts';
import { type TaskPhase, taskChart } from './chart.ts';
import { applyChanges, buildElementRequest } from './request.ts';
import { shareDependencies } from './shared-dependencies.ts';
import type { SealedPayload } from './submission.ts';
import type { ArrayElement, CallState, StoredTaskFields, Task } from './task.ts';

/** The data of `/mesozoo/tasks/<bucket>/<id>`, written once. */
export interface TaskNode {
  readonly order: number;
  readonly submittedAtMs: number;
  /** For an element, whose `submittedAtMs` is its array's. */
  readonly createdAtMs?: number | undefined;
  /** Omitted for an element, which shares its array's request, owner, payload and directory. */
  readonly request?: TaskRequest;
  /** Omitted for the user `local`. */
  readonly owner?: string | undefined;
  readonly element?: Omit<ArrayElement, 'array'> & { readonly array: TaskId };
  readonly payload?: SealedPayload;
  /** Not in `request`, which is compared for an idempotency key. */
  readonly trace?: TraceContext | undefined;
  /** As found at submission. A new leader searches for further agents itself. */
  readonly directoryAgents?: readonly AgentId[];
  readonly directoryMarker?: string | undefined;
}

/** The data of `/mesozoo/tasks/<bucket>/<id>/state`, rewritten at each change. */
export interface TaskStateNode extends Readonly<StoredTaskFields> {
  readonly state: TaskState;
  readonly chart: {
    readonly value: TaskPhase;
    readonly attemptsLeft: number;
    readonly killRequested?: boolean | undefined;
    readonly held?: boolean | undefined;
  };
  readonly changes?: TaskChanges;
  /**
   * Set if the task has a `directoryMarker`, the file by which agents recognize its working
   * directory: all agents that have seen it so far. The file does not stay, so a new leader could
   * not find them again.
   */
  readonly directoryAgents?: readonly AgentId[] | undefined;
  /** While the attempt is active: the master's state of each rank; null for one that has ended. */
  readonly launches?: readonly (LaunchRecord | null)[] | undefined;
  readonly history: readonly HistoryEntry[];
  readonly array?: ArrayNode;
  /** A copy of the TaskNode, for the history. */
  readonly task?: TaskNode | undefined;
}

/** Returns undefined if the task needs no state znode. */
export type StateEncoder = (task: Task) => Uint8Array | undefined;

export function toTaskNode(task: Task): TaskNode {
  const { order, submittedAtMs, element, payload, trace, directoryAgents, directoryMarker } = task;
  const request = task.changed?.from ?? task.request;
  const owner = task.owner === LOCAL_USER ? undefined : task.owner;
  if (element === undefined)
    return {
      order,
      submittedAtMs,
      request,
      owner,
      payload,
      trace,
      directoryAgents,
      directoryMarker,
    };
  const createdAtMs = task.history[0]?.atMs;
  return { order, submittedAtMs, createdAtMs, element: { ...element, array: element.array.id } };
}

export function encodeTaskState(
  task: Task,
  host: Pick<LaunchHost, 'getRecord'>,
): Uint8Array | undefined {
  const node = toStateNode(task);
  if (!task.hasStateZnode && isInitial(task, node)) return undefined;
  const { attempt, chart } = task;
  const { attemptsLeft, killRequested, held } = chart.context;
  const ranks = chart.isActive && attempt !== undefined ? (attempt.ranks ?? [attempt]) : undefined;
  return encodeRecord(
    Object.assign(node, {
      chart: {
        value: chart.value,
        attemptsLeft,
        killRequested: killRequested || undefined,
        held: held || undefined,
      },
      launches: ranks?.map(({ attemptId }) => host.getRecord(attemptId) ?? null),
    }),
  );
}

/** Whether `buildInitialState` restores the task. */
function isInitial(
  task: Task,
  { state, chart, attempts, history, ...others }: TaskStateNode,
): boolean {
  return (
    chart.value === 'queued' &&
    history.length === 1 &&
    (task.element !== undefined || history[0]!.atMs === task.submittedAtMs) &&
    Object.values(others).every((value) => value === undefined)
  );
}

export function buildInitialState(node: TaskNode, { retry }: TaskRequest): TaskStateNode {
  return {
    state: 'TASK_QUEUED',
    chart: { value: 'queued', attemptsLeft: retry.attempts },
    attempts: 0,
    history: [{ state: 'TASK_QUEUED', atMs: node.createdAtMs ?? node.submittedAtMs }],
  };
}

export function toStateNode(task: Task): TaskStateNode {
  const { value, context } = task.chart;
  const { attemptsLeft, killRequested, held } = context;
  return {
    state: task.chart.state,
    chart: { value, attemptsLeft, killRequested, held },
    attempts: task.attempts,
    needsOwnCpus: task.needsOwnCpus,
    failedOn: task.failedOn,
    wasMoved: task.wasMoved,
    endedUnblocked: task.endedUnblocked,
    restarts: task.restarts,
    holderRestarts: task.holderRestarts,
    leaseEnd: task.leaseEnd,
    changes: task.changed?.changes,
    heldBy: task.heldBy,
    holdCause: task.holdCause,
    directoryAgents: task.directoryMarker === undefined ? undefined : task.directoryAgents,
    priorityMax: task.priorityMax,
    run: task.run,
    runsAlone: task.runsAlone,
    outputs: task.outputs,
    attempt: task.attempt,
    earlier: task.earlier,
    givenUp: task.givenUp,
    requeues: task.requeues,
    history: task.history,
    ends: task.ends,
    retryAtMs: task.retryAtMs,
    endedAtMs: task.endedAtMs,
    reason: task.reason,
    message: task.message,
    exitCode: task.exitCode,
    signal: task.signal,
    killedAfterSeconds: task.killedAfterSeconds,
    memoryKill: task.memoryKill,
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
  };
}

/** Throws SyntaxError or BAD_REQUEST if the data is corrupt. */
export function decodeTaskState(state: Uint8Array): TaskStateNode {
  const decoded: TaskStateNode = decodeStored(state, storedTaskState);
  shareDependencies(decoded.changes);
  return decoded;
}

/** Leaves the variables encrypted. Throws as `decodeTaskState`. */
export function decodeTaskNode(node: Uint8Array): TaskNode {
  const decoded: TaskNode = decodeStored(node, storedTask);
  shareDependencies(decoded.request);
  return decoded;
}

/**
 * Rebuilds a task from its znodes. `array` is the parent of an element. Throws InvariantError for
 * an unknown statechart state.
 */
export function restoreTask(
  id: TaskId,
  node: TaskNode,
  state: TaskStateNode | undefined,
  array: Task | undefined,
  call?: CallState,
): Task {
  const { order, submittedAtMs, element, payload, directoryAgents } = node;
  const request =
    array === undefined ? node.request! : buildElementRequest(array, element!.position);
  const stored = state ?? buildInitialState(node, request);
  const { value, attemptsLeft, killRequested = false, held = false } = stored.chart;
  return {
    id,
    owner: array?.owner ?? node.owner ?? LOCAL_USER,
    order,
    submittedAtMs,
    request: stored.changes ? applyChanges(request, stored.changes) : request,
    changed: stored.changes && { from: request, changes: stored.changes },
    array: request.array && new ArrayProgress(request, stored.array),
    element: array && { ...element!, array },
    call,
    payload,
    trace: node.trace && parseTraceContext(node.trace.traceparent, node.trace.tracestate),
    directoryAgents: stored.directoryAgents ?? directoryAgents,
    directoryMarker: node.directoryMarker,
    chart: taskChart.restore({ value, context: { attemptsLeft, killRequested, held } }),
    attempts: stored.attempts,
    needsOwnCpus: stored.needsOwnCpus,
    failedOn: stored.failedOn,
    wasMoved: stored.wasMoved,
    endedUnblocked: stored.endedUnblocked,
    restarts: stored.restarts,
    holderRestarts: stored.holderRestarts,
    leaseEnd: stored.leaseEnd,
    heldBy: stored.heldBy,
    holdCause: stored.holdCause,
    priorityMax: stored.priorityMax,
    run: stored.run,
    runsAlone: stored.runsAlone,
    outputs: stored.outputs,
    attempt: stored.attempt,
    earlier: stored.earlier,
    givenUp: stored.givenUp,
    requeues: stored.requeues,
    history: [...stored.history],
    ends: stored.ends,
    retryAtMs: stored.retryAtMs,
    endedAtMs: stored.endedAtMs,
    reason: stored.reason,
    message: stored.message,
    exitCode: stored.exitCode,
    signal: stored.signal,
    killedAfterSeconds: stored.killedAfterSeconds,
    memoryKill: stored.memoryKill,
    notification: stored.notification,
    hasStateZnode: state !== undefined,
    storedLaunches: stored.launches,
    requestState: undefined,
    pins: 0,
  };
}

/** `op` says how the immutable znode is written, if at all. The group may be empty. */
export function buildWrites(
  task: Task,
  op: 'create' | 'set' | undefined,
  acl: AclEntry[],
  encodeState: StateEncoder,
  cipher: RecordCipher,
): WriteGroup {
  const writes: Write[] = [];
  const add = (isNew: boolean, path: string, data: Uint8Array) =>
    writes.push(isNew ? { op: 'create', path, data, acl } : { op: 'set', path, data });
  if (op !== undefined)
    add(op === 'create', treePaths.task(task.id), encodeRecord(cipher.encrypt(toTaskNode(task))));
  const state = encodeState(task);
  if (state === undefined) return writes;
  add(!task.hasStateZnode, treePaths.taskState(task.id), state);
  task.hasStateZnode = true;
  return writes;
}

export function buildDeleteWrites(id: TaskId, hasStateZnode = true): WriteGroup {
  const paths = [...(hasStateZnode ? [treePaths.taskState(id)] : []), treePaths.task(id)];
  return paths.map((path) => ({ op: 'delete', path }));
}
