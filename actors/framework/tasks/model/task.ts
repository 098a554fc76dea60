/** A task as the framework holds it, and as the tree keeps it. */

import { LOCAL_USER } from '../../../../protocol/auth/owners.ts';
import type { AgentId, AttemptId, TaskId } from '../../../../protocol/core/ids.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import type {
  AttemptView,
  HistoryEntry,
  TaskView,
  Used,
} from '../../../../protocol/tasks/task-api.ts';
import type { NotificationView } from '../../../../protocol/tasks/task-endings.ts';
import type { TaskChanges, TaskRequest } from '../../../../protocol/tasks/task-request.ts';
import type { TaskReason, TaskState } from '../../../../protocol/tasks/task-states.ts';
import type { AclEntry } from '../../../../protocol/znodes/operations.ts';
import { treePaths } from '../../../../protocol/znodes/paths.ts';
import type { WriteGroup } from '../../../shared/scheduler/bundled.ts';
import { withChanges } from '../actions/change.ts';
import { type SealedBrought, viewOfBrought } from '../submit/brought.ts';
import { type ArrayNode, ArrayProgress, arrayViewOf, type Element, requestOf } from './arrays.ts';
import { type TaskChart, type TaskPhase, taskChart } from './chart.ts';
import type { Condition } from './dependencies.ts';
import type { Breach, Part } from './parts.ts';
import { attemptViewOf, type EarlierTries } from './tries.ts';

/** One try: the last one of the task. */
export interface Attempt extends AttemptView {
  readonly attemptId: AttemptId & string;
  readonly agentId: AgentId & string;
  startedAtMs?: number;
  endedAtMs?: number;
  exitCode?: number;
  signal?: string;
  used?: Used | undefined;
  /** Of the kill that was asked for. */
  killGraceMs?: number;
  /** Of a gang, by rank. */
  readonly parts?: readonly Part[];
  breach?: Breach;
}

export interface Task {
  readonly id: TaskId;
  /** Said by the door alone. */
  readonly owner: string;
  /** Grows with each submission, across leaders. */
  readonly order: number;
  readonly submittedAtMs: number;
  request: TaskRequest;
  /** Where it was changed while it waited: a repeated submission is compared with what it was. */
  changed?: { readonly from: TaskRequest; readonly changes: TaskChanges };
  brought?: SealedBrought;
  /** Those that are known to have the directory in which it starts; undefined where any agent will do. */
  directoryAgents?: readonly AgentId[];
  chart: TaskChart;
  attempts: number;
  /** Attempts that went with their machines, and did not count. */
  losses?: number;
  attempt?: Attempt;
  earlier?: EarlierTries;
  /** Of an array. */
  readonly array?: ArrayProgress | undefined;
  /** Of one element of it. */
  readonly element?: Element | undefined;
  readonly history: HistoryEntry[];
  /** From its end on, where it has `notify`. */
  notification?: NotificationView;
  /** Wall time at which a retry is due. */
  retryAtMs?: number;
  endedAtMs?: number;
  reason?: TaskReason;
  message?: string;
  exitCode?: number;
  signal?: string;

  // What follows is not in the tree.
  /** Tasks that wait for this one to end, and how. */
  dependents?: Map<Condition, Task>;
  openDependencies: number;
  /** Blocked tasks that depend on this one, ended or not: it stays in the tree for them. */
  pins: number;
}

/** Data of `/mesozoo/tasks/<bucket>/<id>`: written once. */
export interface TaskNode {
  readonly order: number;
  readonly submittedAtMs: number;
  /** Of an element it is that of its array, as what follows. */
  readonly request?: TaskRequest;
  /** Missing for `local`. */
  readonly owner?: string | undefined;
  readonly element?: { readonly array: TaskId; readonly position: number };
  readonly brought?: SealedBrought;
  /** When it was submitted: a new leader finds further ones itself. */
  readonly directoryAgents?: readonly AgentId[];
}

/** Data of `/mesozoo/tasks/<bucket>/<id>/state`: rewritten. */
export interface TaskStateNode {
  readonly state: TaskState;
  readonly chart: {
    readonly value: TaskPhase;
    readonly attemptsLeft: number;
    readonly killRequested: boolean;
    /** Missing in those of before. */
    readonly held?: boolean;
  };
  readonly attempts: number;
  readonly losses?: number;
  readonly changes?: TaskChanges;
  readonly attempt?: Attempt;
  readonly earlier?: EarlierTries;
  readonly history: readonly HistoryEntry[];
  readonly retryAtMs?: number;
  readonly endedAtMs?: number;
  readonly reason?: TaskReason;
  readonly message?: string;
  readonly exitCode?: number;
  readonly signal?: string;
  readonly array?: ArrayNode;
  readonly notification?: NotificationView;
  /** Of an ended task, so that a new leader reads the many that have ended with one read each. */
  readonly task?: TaskNode;
}

const textEncoder = new TextEncoder();
const textDecoder = new TextDecoder();

function encodeTaskNode(task: Task): Uint8Array {
  return textEncoder.encode(JSON.stringify(nodeOf(task)));
}

export function nodeOf(task: Task): TaskNode {
  const { order, submittedAtMs, element, brought, directoryAgents } = task;
  const request = task.changed?.from ?? task.request;
  const owner = task.owner === LOCAL_USER ? undefined : task.owner;
  if (element === undefined)
    return { order, submittedAtMs, request, owner, brought, directoryAgents };
  const { array, position } = element;
  return { order, submittedAtMs, element: { array: array.id, position } };
}

function encodeTaskState(task: Task): Uint8Array {
  const state = stateNodeOf(task);
  const whole = textEncoder.encode(JSON.stringify(state));
  if (state.task === undefined || whole.length <= limits.taskRequestBytes) return whole;
  // Twice, a large request would not fit one write.
  return textEncoder.encode(JSON.stringify({ ...state, task: undefined }));
}

export function stateNodeOf(task: Task): TaskStateNode {
  const { value, context } = task.chart;
  return {
    state: task.chart.state,
    chart: { value, ...context },
    attempts: task.attempts,
    losses: task.losses,
    changes: task.changed?.changes,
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
      made: task.array.made,
      used: task.array.used,
      unfinished: task.array.unfinished.pack(),
    },
    // Values of an array may fill a znode.
    task: task.chart.isFinal && task.array === undefined ? nodeOf(task) : undefined,
  };
}

/** Throws SyntaxError for data that no master has written. */
export function decodeTaskState(state: Uint8Array): TaskStateNode {
  return JSON.parse(textDecoder.decode(state)) as TaskStateNode;
}

/** Throws SyntaxError for data that no master has written. */
export function decodeTaskNode(node: Uint8Array): TaskNode {
  return JSON.parse(textDecoder.decode(node)) as TaskNode;
}

/** Throws InvariantError for a state that the chart does not have. `array`: of which it is an element. */
export function recoveredTask(
  id: TaskId,
  node: TaskNode,
  kept: TaskStateNode,
  array: Task | undefined,
): Task {
  const { order, submittedAtMs, element, brought, directoryAgents } = node;
  const request = array === undefined ? node.request! : requestOf(array, element!.position);
  const { value, attemptsLeft, killRequested, held = false } = kept.chart;
  return {
    id,
    owner: array?.owner ?? node.owner ?? LOCAL_USER,
    order,
    submittedAtMs,
    request: kept.changes ? withChanges(request, kept.changes) : request,
    changed: kept.changes && { from: request, changes: kept.changes },
    array: request.array && new ArrayProgress(request, kept.array),
    element: array && { array, position: element!.position },
    brought,
    directoryAgents,
    chart: taskChart.restore({ value, context: { attemptsLeft, killRequested, held } }),
    attempts: kept.attempts,
    losses: kept.losses,
    attempt: kept.attempt,
    earlier: kept.earlier,
    history: [...kept.history],
    retryAtMs: kept.retryAtMs,
    endedAtMs: kept.endedAtMs,
    reason: kept.reason,
    message: kept.message,
    exitCode: kept.exitCode,
    signal: kept.signal,
    notification: kept.notification,
    openDependencies: 0,
    pins: 0,
  };
}

export function creationOf(task: Task, acl: AclEntry[]): WriteGroup {
  return [
    { op: 'create', path: treePaths.task(task.id), data: encodeTaskNode(task), acl },
    { op: 'create', path: treePaths.taskState(task.id), data: encodeTaskState(task), acl },
  ];
}

export function replacementOf(task: Task): WriteGroup {
  return [
    { op: 'set', path: treePaths.task(task.id), data: encodeTaskNode(task) },
    { op: 'set', path: treePaths.taskState(task.id), data: encodeTaskState(task) },
  ];
}

export function updateOf(task: Task): WriteGroup {
  return [{ op: 'set', path: treePaths.taskState(task.id), data: encodeTaskState(task) }];
}

export function removalOf(id: TaskId): WriteGroup {
  return [
    { op: 'delete', path: treePaths.taskState(id) },
    { op: 'delete', path: treePaths.task(id) },
  ];
}

/** Of its present attempt. */
export function killGraceMsOf(task: Task): number {
  return task.attempt?.killGraceMs ?? task.request.killGraceSeconds * 1000;
}

export function addHistory(task: Task, entry: HistoryEntry): void {
  task.history.push(entry);
  // The first entry stays: when the task was accepted.
  if (task.history.length > limits.taskHistory) task.history.splice(1, 1);
}

/** An element has directory, environment and files of its array, which are kept once. */
export function submittedAs(task: Task): Task {
  return task.element?.array ?? task;
}

export function viewOf(task: Task): TaskView {
  return {
    taskId: task.id,
    number: task.order,
    owner: task.owner,
    name: task.request.name,
    state: task.chart.state,
    request: task.request,
    ...(task.chart.context.held && !task.chart.isFinal && !task.array && { held: true }),
    brought: task.brought && viewOfBrought(task.brought),
    ...(task.brought?.notify !== undefined && {
      notification: task.chart.isFinal ? task.notification : { state: 'waiting' },
    }),
    submittedAtMs: task.submittedAtMs,
    endedAtMs: task.endedAtMs,
    reason: task.reason,
    message: task.message,
    exitCode: task.exitCode,
    signal: task.signal,
    attempt: task.attempt && attemptViewOf(task.attempt),
    ...(task.earlier && { earlierAttempts: task.earlier.attempts }),
    attempts: task.attempts,
    history: task.history,
    ...(task.array !== undefined && { array: arrayViewOf(task.array) }),
  };
}
