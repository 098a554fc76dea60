/** A launched task as the leading master holds it, and as the tree keeps it until its framework has acknowledged its end. */

import { createHash } from 'node:crypto';
import type { CheckResults } from '../../../protocol/agents/check-results.ts';
import type { AgentMessages, Membership, StatusUpdate } from '../../../protocol/agents/orders.ts';
import { LOCAL_USER } from '../../../protocol/auth/owners.ts';
import { DEFAULT_ROLE } from '../../../protocol/cluster/role-names.ts';
import type { AgentId, AttemptId, TaskId } from '../../../protocol/core/ids.ts';
import type { ExecutorInfo } from '../../../protocol/frameworks/executor-api.ts';
import type { TaskInfo, TaskStatus } from '../../../protocol/frameworks/framework-api.ts';
import type { Resources } from '../../../protocol/resources/resources.ts';
import { graceMsOf } from '../../../protocol/tasks/spec/task-info.ts';
import type { AclEntry } from '../../../protocol/znodes/operations.ts';
import { treePaths } from '../../../protocol/znodes/paths.ts';
import type { WriteGroup } from '../../shared/scheduler/bundled.ts';
import { interned, sharingParts } from '../../shared/shared-parts.ts';
import type { Framework } from '../frameworks/framework.ts';
import type { PastStatus } from '../metrics/recent/shown-task.ts';
import type { Holding } from '../scheduling/ledger/ledger.ts';
import { type LaunchChart, type LaunchPhase, launchChart } from './chart.ts';

/** Tasks that were submitted on NATS wait again at their old place, and keep their try. */
export type TakenBack = 'REASON_AGENT_DRAINING' | 'REASON_CONTAINER_PREEMPTED';

export interface Launch {
  readonly framework: Framework;
  /** What agents know it by: unlike a task id it is never used twice. */
  readonly attemptId: AttemptId;
  readonly info: TaskInfo;
  readonly agentId: AgentId;
  readonly resources: Resources;
  /** It is no task but this executor: its framework hears only of its end. */
  readonly executor?: ExecutorInfo | undefined;
  readonly membership?: Membership | undefined;
  /** In which it holds them. */
  readonly role: string;
  /** Who has submitted it; '' for what a framework runs of its own accord. */
  readonly user: string;
  readonly kind?: string | undefined;
  /** Of the request: whoever has less gives back first. */
  readonly priority?: number | undefined;
  readonly stagedAtMs: number;
  chart: LaunchChart;
  /** Of the agent's last status update that was taken. */
  updateNumber: number;
  /** As that update has told them. */
  checks?: CheckResults | undefined;
  container?: StatusUpdate['container'];
  pid?: number | undefined;
  agentIp?: string | undefined;
  /** Of the kill that was asked for. */
  killGraceMs?: number;
  /** Why it was ended, where its framework has not asked for it. */
  takenBack?: TakenBack | undefined;
  /** How many statuses there were: what the next uuid is made from. */
  statuses: number;
  /** Statuses that the framework has not acknowledged, the oldest first. */
  readonly pending: TaskStatus[];
  /** The latest status of each state that it had, in order. Replaced, never changed. */
  history?: readonly PastStatus[] | undefined;

  // What follows is not in the tree.
  /** Until it has ended. */
  holdings: readonly Holding[];
  /** What it uses, as its agent has last told it. */
  measured?: AgentMessages['usage']['attempts'][number];
  /** Wall time at which it came into its state under this leader. */
  sinceMs?: number;
  /** Whether the tree has it: no order goes out before. */
  decided: boolean;
  /** Monotonic time of the last launch or kill order that was sent. */
  orderedAtMs?: number;
  /** Monotonic time at which the framework was told the oldest of `pending`. */
  toldAtMs?: number;
  /** How long after that it is told again. */
  repeatMs?: number;
}

/** Data of `/mesozoo/frameworks/<framework>/tasks/<attempt>`. */
export interface LaunchNode {
  readonly info: TaskInfo;
  readonly agentId: AgentId;
  readonly resources: Resources;
  readonly executor?: ExecutorInfo | undefined;
  readonly membership?: Membership | undefined;
  /** Missing in those of before there were roles. */
  readonly role?: string;
  readonly user?: string;
  readonly kind?: string | undefined;
  readonly priority?: number | undefined;
  readonly stagedAtMs: number;
  readonly chart: { readonly value: LaunchPhase; readonly killRequested: boolean };
  readonly updateNumber: number;
  readonly checks?: CheckResults | undefined;
  readonly container?: StatusUpdate['container'];
  readonly pid?: number | undefined;
  readonly agentIp?: string | undefined;
  readonly killGraceMs?: number;
  readonly takenBack?: TakenBack | undefined;
  readonly statuses: number;
  readonly pending: readonly TaskStatus[];
  readonly history?: readonly (readonly [PastStatus['state'], seconds: number])[] | undefined;
}

const textEncoder = new TextEncoder();
const textDecoder = new TextDecoder();

export function encodeLaunch(launch: Launch): Uint8Array {
  const { info, agentId, resources, role, user, kind, priority, stagedAtMs, chart } = launch;
  const node: LaunchNode = {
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
    takenBack: launch.takenBack,
    statuses: launch.statuses,
    pending: launch.pending,
    history: launch.history?.map(({ state, timestamp }) => [state, timestamp]),
  };
  return textEncoder.encode(JSON.stringify(node));
}

/** As it is read, perhaps long before there is a leadership that has its framework. */
export interface FoundLaunch extends Omit<Launch, 'framework'> {
  readonly framework: unknown;
  /** These two are of inheritance.ts. The last reading that has found it; 0: none yet. */
  foundIn: number;
  isEntered: boolean;
}

/** Throws SyntaxError for data that no master has written, InvariantError for a state that the chart does not have. */
export function decodeLaunch(
  { isBundled }: Pick<Framework, 'isBundled'>,
  attemptId: AttemptId,
  data: Uint8Array,
  before?: FoundLaunch,
): FoundLaunch {
  const node = JSON.parse(textDecoder.decode(data)) as LaunchNode;
  const { value, killRequested } = node.chart;
  Object.assign(node.info.task_id, { value: interned(node.info.task_id.value) });
  // Field by field: a spread with more behind it is slow in V8, and a new leader reads very many.
  return {
    info: sharingParts(node.info, before?.info),
    agentId: interned(node.agentId),
    resources: sharingParts(node.resources, before?.resources),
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
    takenBack: node.takenBack,
    statuses: node.statuses,
    role: node.role ?? DEFAULT_ROLE,
    user: node.user ?? (isBundled ? LOCAL_USER : ''),
    framework: undefined,
    attemptId,
    chart: launchChart.restore({ value, context: { killRequested } }),
    pending: [...node.pending],
    history: node.history?.map(([state, timestamp]) => ({ state, timestamp })),
    holdings: [],
    decided: true,
    foundIn: 0,
    isEntered: false,
  };
}

/** The very object: a new leader has no time to copy a hundred thousand. */
export function launchOf(found: FoundLaunch, framework: Framework): Launch {
  return Object.assign(found, { framework });
}

export function creationOf(launch: Launch, acl: AclEntry[]): WriteGroup {
  return [{ op: 'create', path: pathOf(launch), data: encodeLaunch(launch), acl }];
}

export function updateOf(launch: Launch): WriteGroup {
  return [{ op: 'set', path: pathOf(launch), data: encodeLaunch(launch) }];
}

export function removalOf(launch: Launch): WriteGroup {
  return [{ op: 'delete', path: pathOf(launch) }];
}

function pathOf({ framework, attemptId }: Launch): string {
  return treePaths.launch(framework.id, attemptId);
}

export function ownerOf({ framework, user }: Pick<Launch, 'framework' | 'user'>): string {
  return framework.isBundled ? user : framework.owner;
}

/** The first part of an attempt's id: for the bundled framework the task that is tried. */
export function taskOfAttempt(attemptId: AttemptId): TaskId {
  return attemptId.slice(0, attemptId.indexOf('.')) as TaskId;
}

/** Ids in the form of an attempt's belong to the bundled frameworks, which see to it that they are used once. */
const attemptForm = /^[A-Za-z0-9][A-Za-z0-9_-]{0,127}\.[A-Za-z0-9]{1,16}\.[A-Za-z0-9]{1,16}$/;

/** Undefined where a bundled framework's task id cannot be an attempt's. */
export function attemptIdOf(
  framework: Pick<Framework, 'id' | 'owner' | 'isBundled'>,
  taskId: string,
  atMs: number,
  count: number,
): AttemptId | undefined {
  if (framework.isBundled) return attemptForm.test(taskId) ? (taskId as AttemptId) : undefined;
  const time = Math.floor(atMs).toString(36);
  return `${attemptsOf(framework, taskId)}.${time}${count.toString(36)}.1` as AttemptId;
}

/**
 * What the ids of all attempts at a task of a framework elsewhere begin with, and no others: by it agents find what the
 * task has written. Ids of submitted tasks have fewer digits at their end. The id of a framework that is long over may
 * become another owner's, who must not find them.
 */
export function attemptsOf({ id, owner }: Pick<Framework, 'id' | 'owner'>, taskId: string): string {
  const whose = owner === LOCAL_USER ? id : `${owner}/${id}`;
  const hash = createHash('sha256').update(`${whose}/${taskId}`).digest('hex').slice(0, 20);
  const plain = id.slice(0, 100).replace(/^[^A-Za-z0-9]|[^\w-]/g, 'x');
  return `${plain}-${hash}`;
}

/** Between SIGTERM and SIGKILL. */
export function killGraceMsOf({ killGraceMs, info }: Launch): number {
  return killGraceMs ?? graceMsOf(info);
}
