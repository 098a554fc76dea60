/** The Task and Attempt records of the `tasks` framework. */

import type { LaunchRecord, UnannouncedLoss } from '#actors/client/system/launch-host.ts';
import type { AgentId, AttemptId, TaskId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { CallError, Printed } from '#protocol/tasks/calls/worker-messages.ts';
import type { Spent } from '#protocol/tasks/history-api.ts';
import type { HoldCause } from '#protocol/tasks/hold-causes.ts';
import type { NotificationView } from '#protocol/tasks/task-completion.ts';
import type { TaskChanges, TaskRequest } from '#protocol/tasks/task-request.ts';
import type { TaskReason, TaskState } from '#protocol/tasks/task-states.ts';
import type {
  AttemptView,
  HistoryEntry,
  RankView,
  RequeueView,
  Used,
} from '#protocol/tasks/task-views.ts';
import type { TraceContext } from '#protocol/tasks/trace-context.ts';
import type { ArrayProgress } from './array-progress.ts';
import type { TaskChart, TaskEventType } from './chart.ts';
import type { Condition, Wait } from './condition.ts';
import type { Run } from './run.ts';
import type { SealedPayload } from './submission.ts';

/** The current or last attempt of a task. */
export interface Attempt extends AttemptView {
  readonly attemptId: AttemptId & string;
  readonly agentId: AgentId & string;
  startedAtMs?: number;
  endedAtMs?: number;
  exitCode?: number;
  signal?: string;
  used?: Used | undefined;
  suspendedAtMs?: number | undefined;
  suspendedMs?: number | undefined;
  suspensions?: AttemptView['suspensions'];
  revocable?: true | undefined;
  promotedAtMs?: number | undefined;
  /** The grace period of a requested kill. */
  killGraceMs?: number;
  /** For a gang: its tasks, by rank. */
  readonly ranks?: readonly Rank[];
  firstFailure?: FirstFailure;
  /** Set once the attempt, or one of its ranks, has vanished without notice. */
  loss?: UnannouncedLoss;
  /** For a prefetched attempt: the first attempt of its series, whose allocation it uses. */
  readonly series?: AttemptId;
  /** For a call: its number among the attempts that its `worker` has been given. */
  readonly sequence?: number;
  result?: unknown;
  error?: CallError | undefined;
  progress?: unknown;
  /** The delay that the function has asked for, in place of that of `retry`. */
  retryAfterMs?: number | undefined;
}

/** The end of what a call has printed in one attempt. */
export interface CallOutput {
  /** From 1. */
  readonly attempt: number;
  readonly stdout?: Printed | undefined;
  readonly stderr?: Printed | undefined;
}

/** A znode with the rows of many calls (store/segment-log.ts). */
export interface Segment {
  readonly serial: number;
  /** In characters, before compression. */
  length: number;
  /** The calls of which it has a full row. */
  readonly numbers: number[];
  /** How many of those are the latest full row of a call that is still in the tree. */
  neededRows: number;
}

/** What a task has if it is a call of a function. */
export interface CallState {
  /** The request that it shares with other calls. Its own has its keys too. */
  readonly template: TaskRequest;
  /** As JSON, which takes less memory than a value. The request lacks it. */
  readonly input: string | undefined;
  /** The segment with its latest full row, and that row's length. Undefined until it is written. */
  segment: Segment | undefined;
  storedLength: number;
  /** Set once its end is written: about the length of its input and its last row. */
  endedLength?: number;
  /** It was submitted together with the previous call, and must be committed with it. */
  readonly continuesRequest?: boolean;
}

/**
 * The fields that have the same form in memory and in the state znode. task-consistency.ts checks
 * how they relate to the chart. It asserts nothing else, because any release may have stored them.
 */
export interface StoredTaskFields {
  /** The operator or role manager who holds the task. Unset for a hold that the owner may release. */
  heldBy?: string | undefined;
  /**
   * Set if the cluster has placed the hold, and then `heldBy` is unset. An active task with a cause
   * is not held yet, but will be if it waits again.
   */
  holdCause?: HoldCause | undefined;
  /** The highest priority that the owner may set, if a manager has decided it. The default is 0. */
  priorityMax?: number | undefined;
  /**
   * The number of `attempt`, or 0 without one. `earlier.attempts` are those directly before it, so
   * attempt n is at the index n - attempts, counted from the end.
   */
  attempts: number;
  /** A host of `attempt`, on which that has failed or lacked memory. The next attempt avoids it. */
  failedOn?: string | undefined;
  /** A launch has failed before its command started, and was requeued for another host. */
  wasMoved?: true | undefined;
  /**
   * The task had met its dependencies, and ended while it was held or before its begin time. Its
   * history cannot tell, because both count as TASK_BLOCKED.
   */
  endedUnblocked?: true | undefined;
  /** An attempt on lent cpus has run out of time or memory, so the task borrows none again. */
  needsOwnCpus?: true | undefined;
  /**
   * How often the task has waited again after an attempt or after its end. Other tasks may have a
   * lease on this one, which means that they are killed when its attempt ends. Each restart ends
   * those leases.
   */
  restarts?: number;
  /**
   * If this task has a lease on another, the holder: that task's `restarts` at our submission. A
   * different value means that the attempt to which the lease belonged has ended.
   */
  holderRestarts?: number;
  /** The message for the final state, once the task is being killed because its lease has ended. */
  leaseEnd?: string;
  /** Set if this call is a run of a workflow. */
  readonly run?: Run | undefined;
  /** A worker has died while this call ran, so its further attempts get a worker to themselves. */
  runsAlone?: true | undefined;
  /** For a call: of its last attempts that have printed something, oldest first. */
  outputs?: readonly CallOutput[] | undefined;
  attempt?: Attempt;
  earlier?: EarlierAttempts;
  /**
   * The attempt that was given up with its agent, while its success would still end the task, and
   * the usage of the attempts before it.
   */
  givenUp?: { readonly attemptId: string; readonly spentBefore: Spent | undefined } | undefined;
  requeues?: Requeues | undefined;
  /** Oldest first. An end from before the cluster version 1.2 has no entry. */
  ends?: readonly StoredEnd[] | undefined;
  /** Set when a task with `notify` has ended. */
  notification?: NotificationView;
  /** Wall time at which a retry is due. */
  retryAtMs?: number;
  endedAtMs?: number;
  reason?: TaskReason;
  message?: string;
  exitCode?: number;
  signal?: string;
  killedAfterSeconds?: number;
  memoryKill?: string;
}

export interface Task extends StoredTaskFields {
  readonly id: TaskId;
  /** The authenticated submitter; never taken from the request body. */
  readonly owner: string;
  /** The task number. It increases with each submission, across leaders. */
  readonly order: number;
  readonly submittedAtMs: number;
  request: TaskRequest;
  /**
   * Set if the task was changed after submission. A repeated submission is compared with the
   * original request.
   */
  changed?: { readonly from: TaskRequest; readonly changes: TaskChanges };
  payload?: SealedPayload;
  /** From the headers of the submission. An element has its array's: see `getSubmittedTask`. */
  readonly trace?: TraceContext | undefined;
  /** The agents known to have the working directory; undefined if the task can run on any agent. */
  directoryAgents?: readonly AgentId[];
  /**
   * The marker that the submitter has left in that directory, for a host that could not look yet.
   * It is the name of a file, which an agent must see to prove that it has the same directory.
   */
  readonly directoryMarker?: string | undefined;
  chart: TaskChart;
  /** Set if this task is an array. */
  readonly array?: ArrayProgress | undefined;
  /** Set if this task is an element of an array. */
  readonly element?: ArrayElement | undefined;
  /** Set if this task is a call. */
  readonly call?: CallState | undefined;
  readonly history: HistoryEntry[];

  // The remaining fields are not persisted.
  /** Unset until the task's state znode is written. */
  hasStateZnode?: boolean;
  /** A user has sent this attempt a signal, which explains it if the attempt then fails. */
  signalledAttemptId?: string | undefined;
  /** During recovery: see `TaskStateNode.launches`. */
  storedLaunches?: readonly (LaunchRecord | null)[] | undefined;
  /** Set while the task has a resource request. Only lifecycle/resource-requests.ts uses it. */
  requestState?: 'unsent' | 'sent' | undefined;
  /** The tasks that wait for this one, by condition. */
  dependents?: Map<Condition, Wait>;
  /** The number of waits, dependents and pending notifications that keep this task from being archived. */
  pins: number;
  /** Read from a record of the history that no longer has the script, environment and files. */
  isCompacted?: true | undefined;
}

/** Returns why the cluster holds the task or array at the moment, if it does. */
export function getHoldCause({ holdCause, array, chart }: Task): HoldCause | undefined {
  return array !== undefined || !chart.isActive ? holdCause : undefined;
}

/** Returns the kill grace period of the task's current attempt. */
export function getKillGraceMs(task: Task): number {
  return task.attempt?.killGraceMs ?? task.request.killGraceSeconds * 1000;
}

/** Returns the delay before the next attempt. Attempts that were refunded do not lengthen it. */
export function getRetryDelayMs({ request: { retry }, chart, attempt }: Task): number {
  if (attempt?.retryAfterMs !== undefined) return attempt.retryAfterMs;
  const { delaySeconds, backoffFactor = 1, maxDelaySeconds = limits.retryDelaySeconds } = retry;
  const earlierRetries = Math.max(0, retry.attempts - chart.context.attemptsLeft - 1);
  return 1000 * Math.min(delaySeconds * backoffFactor ** earlierRetries, maxDelaySeconds);
}

export function isNonRetryable({ retry }: TaskRequest, exitCode: number | undefined): boolean {
  return exitCode !== undefined && retry.nonRetryableExitCodes?.includes(exitCode) === true;
}

export function addHistory(task: Task, entry: HistoryEntry): void {
  task.history.push(entry);
  // Always keep the first entry, which records the submission.
  if (task.history.length > limits.taskHistory) task.history.splice(1, 1);
}

/**
 * Returns the task that holds the directory and payload: the array for an element, otherwise the
 * task itself.
 */
export function getSubmittedTask(task: Task): Task {
  return task.element?.array ?? task;
}

/** Returns the task's own number if it is an element of a `numbered` array. */
export function getElementNumber({ order, element }: Task): number | undefined {
  return element?.array.request.array?.numbered ? order + 1 + element.position : undefined;
}

/** Returns the highest task number that the task and its elements use. */
export function getLastNumber({ order, request, array }: Task): number {
  return request.array?.numbered ? order + array!.elements.count : order;
}

/** The time and cause of a state transition. */
export interface TransitionDetails {
  readonly atMs: number;
  readonly reason?: TaskReason;
  readonly message?: string;
  readonly exitCode?: number;
  readonly signal?: string;
  readonly killedAfterSeconds?: number;
  readonly memoryKill?: string;
}

/** One end of a task. ends/sequence.ts sets the first three fields when the task is written. */
export interface StoredEnd {
  /** Counts the ends of all tasks, from 1. */
  number?: number | undefined;
  term?: string;
  /** The number of the previous end of the same owner, or 0. */
  previous?: number;
  /** Set when the task is requeued, because its own fields then describe the next run. */
  outcome?: Outcome;
}

/** How a task has ended. The messages, which may be long, are in its `history`. */
export interface Outcome extends Omit<TransitionDetails, 'message' | 'memoryKill'> {
  readonly state: TaskState;
  readonly attemptId: string | undefined;
}

/** The task must have ended. */
export function getOutcome(task: Task): Outcome {
  const { chart, endedAtMs, reason, exitCode, signal, killedAfterSeconds, attempt } = task;
  const details = { atMs: endedAtMs!, reason, exitCode, signal, killedAfterSeconds };
  return { ...details, state: chart.state, attemptId: attempt?.attemptId };
}

/** One task of a gang. */
export interface Rank extends RankView {
  readonly attemptId: AttemptId & string;
  readonly agentId: AgentId & string;
  state: RankView['state'];
  startedAtMs?: number;
  endedAtMs?: number;
  exitCode?: number;
  signal?: string;
  used?: Used | undefined;
}

/** The result of the rank whose termination ends the whole attempt. */
export interface FirstFailure {
  readonly event: TaskEventType;
  readonly details: TransitionDetails;
  /** Release 1.3 has not stored it. */
  readonly origin?: FailureOrigin;
  /** The gang was being killed or evicted, so a signal for another rank may have caused this end. */
  readonly isDuringStop?: true;
}

/** Where an attempt has ended, and what the agent knows about the cause. */
export interface FailureOrigin {
  readonly hostname: string;
  /** The agent has found a fault of its host. */
  readonly failedWithHost?: boolean | undefined;
  /** The program is missing or not executable, or its output file cannot be opened. */
  readonly notExecuted?: boolean | undefined;
}

export type Gang = Attempt & { readonly ranks: readonly Rank[] };

export function isGang(attempt: Attempt): attempt is Gang {
  return attempt.ranks !== undefined;
}

export interface ArrayElement {
  readonly array: Task;
  readonly position: number;
  /** The element was created ahead of its turn, in order to hold or change it. */
  readonly isEarly?: true | undefined;
}

/** See requeues.ts. The counts begin again when the task is released at a limit, or reopened. */
export interface Requeues {
  /** The losses that count: each single one, and those of `massLosses` beyond their limit. */
  readonly losses?: number | undefined;
  /** The losses of several hosts at once. */
  readonly massLosses?: number | undefined;
  /** The rejections since the last attempt that ran. */
  rejections?: number | undefined;
  /**
   * Oldest first. They are not stored in the attempts, because release 1.3 would show unknown
   * fields of those to every user, and a message may quote a path.
   */
  readonly causes: readonly RequeueView[];
}

export interface EarlierAttempts {
  /** The most recent earlier attempts, oldest first. */
  readonly attempts: readonly AttemptView[];
  /** The usage of all earlier attempts, including those dropped from `attempts`. */
  readonly spent: Spent;
}
