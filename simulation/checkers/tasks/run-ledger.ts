/**
 * Checks that a command runs as often as its owner wrote, in every profile. The ledger lists the
 * processes that the simulated hosts have really started. The master's records can only excuse one
 * of them, and only with an interruption that the processes or the users' requests confirm.
 */
import type { TaskNode, TaskStateNode } from '#actors/framework/tasks/model/task-codec.ts';
import { getAgentName } from '#protocol/agents/agent-ids.ts';
import { decode } from '#protocol/core/codec.ts';
import { isSender } from '#protocol/tasks/notification-senders.ts';
import { findServiceName } from '#protocol/tasks/service-tasks.ts';
import { isFinal, type TaskReason } from '#protocol/tasks/task-states.ts';
import type { AgentNode } from '../../nodes/agent.ts';
import { CLUSTER, type ClusterNode } from '../../nodes/node.ts';
import type { LogOracle } from '../../oracles/log-oracle.ts';
import { type TaskRecordListener, TaskWriteReader } from '../../oracles/task-oracle.ts';
import type { VirtualProcess } from '../../processes/processes.ts';
import type { World } from '../../world/world.ts';
import { type StoredAttempt, StoredTask } from './stored-task.ts';

/** The reasons with which the cluster or a host ends a command that has not ended by itself. */
const INTERRUPTIONS: readonly TaskReason[] = [
  'REASON_AGENT_DRAINING',
  'REASON_AGENT_RESTARTED',
  'REASON_ATTEMPT_UNKNOWN',
  'REASON_CONTAINER_PREEMPTED',
  'REASON_EXIT_UNKNOWN',
  'REASON_INSUFFICIENT_RESOURCES',
  'REASON_TASK_UNKNOWN',
];

/** An attempt whose command has started on at least one host. */
interface Run {
  readonly attempt: StoredAttempt;
  readonly processes: readonly VirtualProcess[];
}

export function checkRuns(world: World, logOracle: LogOracle, nodes: readonly ClusterNode[]): void {
  const ledger = new RunLedger(world);
  const reader = new TaskWriteReader(ledger);
  logOracle.onSlot((slot) => reader.read(slot));
  for (const node of nodes)
    if (node.kind === 'agent')
      (node as AgentNode).taskProcesses.onStarted = (process) => ledger.onStarted(process);
  const { onSent } = world.server;
  world.server.onSent = (from, message) => {
    onSent?.(from, message);
    const { subject, payload } = message;
    if (subject === `${CLUSTER}.task.requeue`)
      ledger.requeuedTasks.add(decode(payload).value.taskId as string);
    if (subject === `${CLUSTER}.cluster.gone`)
      ledger.goneHosts.add(getAgentName(decode(payload).value.agentId as string));
  };
}

export class RunLedger implements TaskRecordListener {
  /** What the users and the operator have asked for. */
  readonly requeuedTasks = new Set<string>();
  readonly goneHosts = new Set<string>();
  private readonly world: World;
  private readonly tasks = new Map<string, StoredTask>();
  /** By task id, in start order. */
  private readonly processes = new Map<string, VirtualProcess[]>();

  constructor(world: World) {
    this.world = world;
  }

  onCreated(taskId: string, node: TaskNode): void {
    const array = node.element && this.tasks.get(node.element.array);
    this.tasks.set(taskId, new StoredTask(taskId, node, array, this.world.nowMs));
  }

  onState(taskId: string, node: TaskStateNode): void {
    this.tasks.get(taskId)?.update(node, this.world.nowMs);
  }

  onStarted(process: VirtualProcess): void {
    const task = this.tasks.get(process.spec.env.MESOZOO_TASK_ID ?? '');
    // The tasks of external frameworks have checkers of their own.
    if (task === undefined) return;
    this.processes.set(task.id, [...(this.processes.get(task.id) ?? []), process]);
    const runs = this.listRuns(task);
    this.checkCount(task, runs);
    this.checkOverlap(task, runs, process);
  }

  /** In the order of the attempts. A process that belongs to none counts as a run of its own. */
  private listRuns({ id, attempts }: StoredTask): Run[] {
    const byAttempt = Map.groupBy(this.processes.get(id)!, ({ sandbox }): StoredAttempt => {
      const own = { attemptId: sandbox, rankIds: [sandbox], isRevocable: false };
      const stored = attempts.find(({ rankIds }) => rankIds.includes(sandbox));
      return stored ?? { ...own, isPrefetched: false };
    });
    const runs = Array.from(byAttempt, ([attempt, processes]) => ({ attempt, processes }));
    return runs.sort((a, b) => attempts.indexOf(a.attempt) - attempts.indexOf(b.attempt));
  }

  private checkCount(task: StoredTask, runs: readonly Run[]): void {
    // A user who requeues an ended task gives it all its attempts again.
    const latest = this.wasRequeued(task) ? listAttemptsSinceEnd(task) : undefined;
    const counted = runs.filter(({ attempt }) => latest?.has(attempt.attemptId) ?? true);
    const used = this.countUsedAttempts(task, counted);
    const { attempts } = task.request.retry;
    if (used > attempts)
      this.world.violations.report(
        'runs-as-written',
        `task ${task.id} has started ${counted.length} times, with ${attempts} attempts and ${counted.length - used} interruptions: ${counted.map(formatRun).join(', ')}`,
      );
  }

  private checkOverlap(task: StoredTask, runs: readonly Run[], started: VirtualProcess): void {
    const ownAt = runs.findIndex(({ processes }) => processes.includes(started));
    for (const [at, run] of runs.entries()) {
      if (at === ownAt || run.processes.every(({ end }) => end !== undefined)) continue;
      // A delayed launch can start after its successor.
      const firstAt = Math.min(at, ownAt);
      const used = this.countUsedAttempts(task, runs.slice(0, firstAt));
      if (!this.mayBeGivenUp(task, runs[firstAt]!, used))
        this.world.violations.report(
          'no-unwritten-overlap',
          `task ${task.id} starts ${started.sandbox} on ${started.hostname} beside ${formatRun(run)}, although nobody has limited or ended its wait`,
        );
    }
  }

  private countUsedAttempts(task: StoredTask, runs: readonly Run[]): number {
    if (task.request.requeue === false) return runs.length;
    const unfairTimeout = runs.find(({ attempt }) => isTimeoutOnLentCpus(attempt));
    return runs.reduce(
      (used, run) =>
        run === unfairTimeout || this.wasInterrupted(task, run, used) ? used : used + 1,
      0,
    );
  }

  private wasInterrupted(task: StoredTask, run: Run, usedBefore: number): boolean {
    const { attempt, processes } = run;
    const reason = attempt.outcome?.reason as TaskReason;
    if (reason === 'REASON_REQUEUED') return this.wasRequeued(task);
    if (reason === 'REASON_AGENT_REMOVED') return this.mayBeGivenUp(task, run, usedBefore);
    const lacksRank = processes.length < attempt.rankIds.length;
    return INTERRUPTIONS.includes(reason) && (lacksRank || processes.some(wasStopped));
  }

  /** Whether somebody has written or said that the run need not be waited for. */
  private mayBeGivenUp(task: StoredTask, { processes }: Run, usedBefore: number): boolean {
    const { request } = task;
    return (
      request.unreachableSeconds !== undefined ||
      request.requeue === true ||
      usedBefore + 1 < request.retry.attempts ||
      findServiceName(request) !== undefined ||
      isSender(request) ||
      this.world.tuning.masterTiming?.batchUnreachableTimeoutMs !== undefined ||
      this.wasRequeued(task) ||
      processes.some(({ hostname }) => this.goneHosts.has(hostname))
    );
  }

  private wasRequeued({ id, array }: StoredTask): boolean {
    return this.requeuedTasks.has(id) || this.requeuedTasks.has(array?.id ?? id);
  }
}

/** Undefined if the task has never ended. It reads earlier versions, because a history is limited. */
function listAttemptsSinceEnd({ versions }: StoredTask): Set<string | undefined> | undefined {
  const findEnd = ({ history }: TaskStateNode) =>
    history.findLastIndex(({ state }) => isFinal(state));
  const versionAt = versions.findLastIndex(({ node }) => findEnd(node) >= 0);
  if (versionAt < 0) return undefined;
  const entries = versions
    .slice(versionAt)
    .flatMap(({ node }) => node.history.slice(findEnd(node) + 1));
  return new Set(entries.map(({ attemptId }) => attemptId));
}

function wasStopped({ end, isAskedToStop }: VirtualProcess): boolean {
  return isAskedToStop === true || end?.kind === 'vanished';
}

/** The task has had only idle cpu time, and is requeued once for cpus of its own. */
function isTimeoutOnLentCpus({ isRevocable, outcome }: StoredAttempt): boolean {
  return isRevocable && outcome?.reason === 'REASON_MAX_COMPLETION_TIME_REACHED';
}

function formatRun({ attempt, processes }: Run): string {
  const ends = processes.map(
    ({ hostname, end }) => `${JSON.stringify(end) ?? 'running'} on ${hostname}`,
  );
  return `${attempt.attemptId} (${ends.join(', ')}; recorded as ${attempt.outcome?.reason ?? attempt.outcome?.state ?? 'active'})`;
}
