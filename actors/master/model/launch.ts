/**
 * The leading master's record of a launched task, and the format of the znode that an external
 * framework's launch has until its terminal status is acknowledged.
 */

import { createHash } from 'node:crypto';
import type {
  AgentMessages,
  MasterMessageBody,
  Membership,
  StatusUpdate,
} from '#protocol/agents/messages.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { decodeStored } from '#protocol/core/checks.ts';
import { encodeRecord } from '#protocol/core/codec.ts';
import { assert } from '#protocol/core/errors.ts';
import type { AgentId, AttemptId } from '#protocol/core/ids.ts';
import type { ExecutorInfo } from '#protocol/frameworks/executor-api.ts';
import type { TaskInfo } from '#protocol/frameworks/framework-api.ts';
import type { TaskStatus } from '#protocol/frameworks/framework-events.ts';
import { fromMesos } from '#protocol/resources/mesos-resources.ts';
import type { Resources } from '#protocol/resources/resources.ts';
import type { CheckResults } from '#protocol/tasks/check-results.ts';
import { getTaskGraceMs, getTaskWarningMs } from '#protocol/tasks/spec/task-info.ts';
import type { TaskReason } from '#protocol/tasks/task-states.ts';
import type { Report } from '#protocol/tasks/task-views.ts';
import { storedLaunch } from '#protocol/znodes/stored-records.ts';
import type { RecordCipher } from '../../shared/auth/record-cipher.ts';
import { internString, internSubtrees } from '../../shared/interning.ts';
import type { Allocation } from '../scheduling/ledger/ledger.ts';
import type { Loan } from '../scheduling/ledger/loans.ts';
import type { Framework } from './framework.ts';
import { type LaunchChart, type LaunchPhase, launchChart } from './launch-chart.ts';
import type { PastStatus } from './task-snapshot.ts';

/**
 * Why the master evicts a task. An evicted submitted task is queued again at its old position, and
 * the attempt does not count.
 */
export type EvictionReason = 'REASON_AGENT_DRAINING' | 'REASON_CONTAINER_PREEMPTED';

type AmendMessage = Extract<MasterMessageBody, { type: 'amend' }>;

export interface Amendment {
  readonly revision: number;
  readonly isSuspended?: boolean | undefined;
}

/** The time, reason and other details of a transition. */
export interface TransitionDetails
  extends Report,
    Pick<StatusUpdate, 'details' | 'used' | 'revocation'> {
  readonly atMs: number;
  readonly source?: TaskStatus['source'];
  readonly reason?: TaskReason;
  readonly message?: string;
  readonly hostCrashed?: boolean;
  readonly exitCode?: number;
  readonly notExecuted?: boolean;
  readonly killedAfterSeconds?: number;
  readonly memoryKill?: string;
  readonly failedWithHost?: boolean;
  readonly signal?: string;
}

/** The fields that have the same form in memory and in the znode. */
interface StoredLaunchFields {
  /** Replaced when the time limit changes. */
  info: TaskInfo;
  readonly agentId: AgentId;
  readonly resources: Resources;
  /**
   * Set if this launch is an executor instead of a task. Its framework is notified only of its
   * exit.
   */
  readonly executor?: ExecutorInfo | undefined;
  readonly membership?: Membership | undefined;
  /** The role that the resources are allocated to. */
  readonly role: string;
  /** The submitting user; '' for a task launched on an unsolicited offer. */
  readonly user: string;
  readonly kind?: string | undefined;
  /** The request's priority. Lower priorities are preempted first. */
  readonly priority?: number | undefined;
  readonly stagedAtMs: number;
  /** The number of the last status update that was applied. */
  updateNumber: number;
  /** Health and readiness, from that update. */
  checks?: CheckResults | undefined;
  container?: StatusUpdate['container'];
  pid?: number | undefined;
  agentIp?: string | undefined;
  /** The grace period of the requested kill. */
  killGraceMs?: number;
  /** Set if the master, not the framework, has killed the task. */
  evictionReason?: EvictionReason | undefined;
  /** Set for a rank that is evicted together with the rank on this agent. */
  evictedWith?: AgentId | undefined;
  /**
   * Set if the task has started on a loan: cpus that other tasks hold but do not use. It is
   * promoted when it gets an allocation of its own, and is an ordinary task from then on.
   */
  revocable?: 'lent' | 'promoted' | undefined;
  /** The order of a revocable task's request, which its promotion has too. Without it there is none. */
  readonly requestOrder?: number | undefined;
  /** Set once the task was amended after its launch. */
  amendment?: Amendment | undefined;
  /** It was killed or requeued on request while it was unreachable, which ends a batch task's wait. */
  isGivenUp?: true | undefined;
}

export interface Launch extends StoredLaunchFields {
  readonly framework: Framework;
  /** The id that agents use. Unlike a task id, it is never reused. */
  readonly attemptId: AttemptId;
  chart: LaunchChart;
  /** Number of statuses so far, from which the next uuid is derived. */
  statusCount: number;
  /** Unacknowledged statuses, oldest first. */
  readonly pending: TaskStatus[];
  /** The latest status of each state, in order. The array is replaced, never mutated. */
  history?: readonly PastStatus[] | undefined;

  // The remaining fields are not persisted.
  /** Empty once the launch has ended, and while another launch of its series holds them. */
  allocations: readonly Allocation[];
  /** What an active launch holds instead of allocations while `revocable` is `lent`. */
  loan?: Loan | undefined;
  /** The active launches of its series, which all have this same set (launches/series.ts). */
  series?: Set<Launch> | undefined;
  /** The usage that the agent last reported. */
  measured?: AgentMessages['usage']['attempts'][number];
  /** Wall time of the last state change under this leader. */
  sinceMs?: number;
  /** Whether the launch is committed. Nothing is sent to the agent before that. */
  isCommitted: boolean;
  /** The promotion may still be lost with this leader, so the agent must not learn of it yet. */
  isPromotionUncommitted?: true | undefined;
  /** The last committed amendment. A later one may still be lost with this leader. */
  committedAmendment?: AmendMessage | undefined;
  /** The last revision that the agent has confirmed to this leader. */
  confirmedRevision?: number;
  /** The framework will run the task again after the kill. */
  isRequeued?: boolean | undefined;
  /**
   * The kill is not committed yet, so it must not be sent. If this leader failed, its successor
   * would see the attempt end without a kill, take that for a failure, and retry the task.
   */
  isKillUncommitted?: true | undefined;
  /** Monotonic time of the last launch, kill or amend message. */
  dispatchedAtMs?: number;
  /** Monotonic time at which the oldest pending status was last sent. */
  statusSentAtMs?: number;
  /** The delay until that status is resent. */
  repeatMs?: number;
}

/** Data of `/mesozoo/frameworks/<framework>/tasks/<attempt>`. */
export interface LaunchNode extends Readonly<StoredLaunchFields> {
  readonly chart: { readonly value: LaunchPhase; readonly killRequested: boolean };
  readonly statuses: number;
  readonly pending: readonly TaskStatus[];
  readonly history?: readonly (readonly [PastStatus['state'], seconds: number])[] | undefined;
}

export function encodeLaunch(launch: Launch, cipher: RecordCipher): Uint8Array {
  return encodeRecord(cipher.encrypt(toLaunchNode(launch)));
}

export function toLaunchNode(launch: Launch): LaunchNode {
  const { info, agentId, resources, role, user, kind, priority, stagedAtMs, chart } = launch;
  return {
    info,
    agentId,
    resources,
    role,
    user,
    kind,
    priority,
    stagedAtMs,
    chart: { value: chart.value, killRequested: chart.context.killRequested },
    executor: launch.executor,
    membership: launch.membership,
    updateNumber: launch.updateNumber,
    checks: launch.checks,
    container: launch.container,
    pid: launch.pid,
    agentIp: launch.agentIp,
    killGraceMs: launch.killGraceMs,
    evictionReason: launch.evictionReason,
    evictedWith: launch.evictedWith,
    revocable: launch.revocable,
    requestOrder: launch.requestOrder,
    amendment: launch.amendment,
    isGivenUp: launch.isGivenUp,
    statuses: launch.statusCount,
    pending: launch.pending,
    history: launch.history?.map(({ state, timestamp }) => [state, timestamp]),
  };
}

/**
 * A decoded launch that is not yet attached to a framework. A warm standby reads launches long
 * before it leads.
 */
export interface DecodedLaunch extends Omit<Launch, 'framework'> {
  readonly framework: unknown;
  /**
   * These fields belong to leadership/recovered-launches.ts. The last scan that found the
   * launch; 0 if none has.
   */
  lastScan: number;
  isLoaded: boolean;
  /** The znode that has its record, unless that is a launch znode. */
  path?: string;
}

/**
 * Throws SyntaxError or BAD_REQUEST for malformed data, and InvariantError for a state that the
 * chart does not have or values that contradict each other.
 */
export function decodeLaunch(
  attemptId: AttemptId,
  data: Uint8Array,
  cipher: RecordCipher,
  before?: DecodedLaunch,
): DecodedLaunch {
  const node = cipher.decrypt(decodeStored<LaunchNode>(data, storedLaunch));
  return fromLaunchNode(attemptId, node, before);
}

/** Throws InvariantError, as `decodeLaunch` does. */
export function fromLaunchNode(
  attemptId: AttemptId,
  node: LaunchNode,
  before?: DecodedLaunch,
): DecodedLaunch {
  const { value, killRequested } = node.chart;
  requireConsistent(node);
  Object.assign(node.info.task_id, { value: internString(node.info.task_id.value) });
  // Copied field by field: a spread followed by more fields is slow in V8, and recovery decodes
  // very many launches.
  return {
    info: internSubtrees(node.info, before?.info),
    agentId: internString(node.agentId),
    resources: internSubtrees(node.resources, before?.resources),
    executor: node.executor,
    membership: node.membership,
    kind: node.kind,
    priority: node.priority,
    stagedAtMs: node.stagedAtMs,
    updateNumber: node.updateNumber,
    checks: node.checks,
    container: node.container,
    pid: node.pid,
    agentIp: node.agentIp,
    killGraceMs: node.killGraceMs,
    evictionReason: node.evictionReason,
    evictedWith: node.evictedWith,
    revocable: node.revocable,
    requestOrder: node.requestOrder,
    amendment: node.amendment,
    isGivenUp: node.isGivenUp,
    committedAmendment: toAmendMessage({ attemptId, info: node.info, amendment: node.amendment }),
    statusCount: node.statuses,
    role: node.role,
    user: node.user,
    framework: undefined,
    attemptId,
    chart: launchChart.restore({ value, context: { killRequested } }),
    pending: [...node.pending],
    history: node.history?.map(([state, timestamp]) => ({ state, timestamp })),
    allocations: [],
    isCommitted: true,
    lastScan: 0,
    isLoaded: false,
  };
}

function requireConsistent(node: LaunchNode): void {
  const { info, agentId, resources, chart, executor, membership, pending } = node;
  const { cpus, mem } = fromMesos(info.resources);
  const difference = Math.abs(cpus - resources.cpus) + Math.abs(mem - resources.mem);
  assert(difference < 0.01, "the launch's resources are not those of its task");
  const { value, killRequested } = chart;
  assert(info.agent_id.value === agentId, 'the launch names two agents');
  assert(
    executor === undefined || membership === undefined,
    'the launch is an executor and a task',
  );
  assert(value !== 'killing' || killRequested, 'the launch is killing, but killRequested is false');
  const { outerState } = launchChart.restore({ value, context: { killRequested } });
  assert(outerState !== 'ended' || pending.length > 0, `the launch is ${value}, but has no status`);
  for (const { task_id } of pending)
    assert(task_id.value === info.task_id.value, 'the launch has a status of another task');
}

/** Mutates the object, because copying 100,000 launches would slow down failover. */
export function attachFramework(found: DecodedLaunch, framework: Framework): Launch {
  return Object.assign(found, { framework });
}

/** Returns the user for whom the task runs. */
export function getLaunchOwner({ framework, user }: Pick<Launch, 'framework' | 'user'>): string {
  return framework.isBundled ? user : framework.owner;
}

/** For an external framework. The bundled one uses attempt ids as task ids. */
export function createAttemptId(
  framework: Pick<Framework, 'id' | 'owner'>,
  taskId: string,
  atMs: number,
  count: number,
): AttemptId {
  const time = Math.floor(atMs).toString(36);
  return `${getAttemptIdPrefix(framework, taskId)}.${time}${count.toString(36)}.1` as AttemptId;
}

/**
 * Returns the prefix that the ids of all attempts of an external framework's task share, by which
 * agents find the task's output. It cannot collide with submitted tasks, whose ids end in fewer
 * digits. It depends on the owner, because a deleted framework's id may be reused by another user.
 */
export function getAttemptIdPrefix(
  { id, owner }: Pick<Framework, 'id' | 'owner'>,
  taskId: string,
): string {
  const qualifiedId = owner === LOCAL_USER ? id : `${owner}/${id}`;
  const hash = createHash('sha256').update(`${qualifiedId}/${taskId}`).digest('hex').slice(0, 20);
  const plain = id.slice(0, 100).replace(/^[^A-Za-z0-9]|[^\w-]/g, 'x');
  return `${plain}-${hash}`;
}

/** Returns how long the task may run, if it has a limit. */
export function getTimeLimitMs({ max_completion_time }: TaskInfo): number | undefined {
  return max_completion_time && Math.round(max_completion_time.nanoseconds / 1e6);
}

/**
 * Returns the limit with which backfill plans. An evicted task that has a warning signal saves its
 * work first, and may end at any moment. With its real limit, backfill would start short tasks in
 * what the other victims have freed, and delay the request that they were evicted for. So it is 0.
 */
export function getPlannedLimitMs({ info, evictionReason }: Launch): number | undefined {
  return evictionReason && info.completion_warning ? 0 : getTimeLimitMs(info);
}

export function toAmendMessage({
  attemptId,
  info,
  amendment,
}: Pick<Launch, 'attemptId' | 'info' | 'amendment'>): AmendMessage | undefined {
  if (amendment === undefined) return undefined;
  const { revision, isSuspended } = amendment;
  const timeoutMs = getTimeLimitMs(info);
  return {
    type: 'amend',
    attemptId,
    revision,
    ...(timeoutMs !== undefined && { timeoutMs }),
    ...(isSuspended !== undefined && { isSuspended }),
  };
}

/** Returns the time between SIGTERM and SIGKILL. */
export function getKillGraceMs({ killGraceMs, info }: Launch): number {
  return killGraceMs ?? getTaskGraceMs(info);
}

/**
 * Returns the time that an eviction leaves between the warning signal and SIGTERM. A kill with a
 * grace period of its own leaves none.
 */
export function getWarningMs({ killGraceMs, info }: Launch, warningMsMax: number): number {
  return killGraceMs === undefined ? getTaskWarningMs(info, warningMsMax) : 0;
}
