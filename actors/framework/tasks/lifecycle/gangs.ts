/**
 * Combines the ranks of a gang, each a separate task to the master, into one attempt. The attempt
 * is running once all ranks have started, and finished once all have finished. When a rank fails,
 * the others are killed and the attempt takes that rank's result. With `endsWithFirst` or `mpi`, the same
 * happens when rank 0 finishes.
 */

import type { LaunchHost } from '#actors/client/system/launch-host.ts';
import type { TaskStatus } from '#protocol/frameworks/framework-events.ts';
import type { Used } from '#protocol/tasks/task-views.ts';
import type { TaskEventType } from '../model/chart.ts';
import type { FirstFailure, Gang, Rank, Task } from '../model/task.ts';
import type { TaskStore } from '../store/task-store.ts';
import type { FailedAttempts } from './failed-attempts.ts';
import { killLaunches } from './launches.ts';
import { hasStepServers } from './prerequisites.ts';
import {
  isKilledForHostMemory,
  isLive,
  isLostWithAgent,
  recordReport,
  toDetails,
  toOrigin,
  toTaskEvent,
} from './statuses.ts';
import type { TaskLifecycle } from './task-lifecycle.ts';

export interface GangControllerDeps {
  readonly taskStore: TaskStore;
  readonly lifecycle: TaskLifecycle;
  readonly launches: LaunchHost;
  readonly failedAttempts: FailedAttempts;
  /** All ranks have started. */
  readonly started: (task: Task, atMs: number) => void;
}

export class GangController {
  private readonly deps: GangControllerDeps;

  constructor(deps: GangControllerDeps) {
    this.deps = deps;
  }

  applyStatus(task: Task, gang: Gang, rank: Rank, status: TaskStatus): void {
    const isDuringStop = gang.ranks.some(({ state }) => state === 'TASK_KILLING');
    this.recordStatus(gang, rank, status);
    const isMain = endsWithFirst(task) && rank === gang.ranks[0];
    const endsAll = rank.state !== 'TASK_FINISHED' || isMain;
    const isCause = gang.firstFailure === undefined || explainsFailure(gang, status);
    if (!isLive(rank) && endsAll) {
      if (isCause) this.recordFirstFailure(task, gang, rank, status, isDuringStop);
      else if (status.failed_with_host) this.recordHostFault(gang, rank, status);
      // A rank that is being evicted has got its warning signal, and is saving its work. Our kill
      // would end that time, so we spare it, unless the end of rank 0 ends the whole gang.
      const isDue = (other: Rank) => isLive(other) && (isMain || other.state !== 'TASK_KILLING');
      if (isCause || isMain) killLaunches(this.deps.launches, task, gang.ranks.filter(isDue));
    }
    this.updateTaskState(task, gang, status);
  }

  private recordStatus(gang: Gang, rank: Rank, status: TaskStatus): void {
    const { state, exit_code: exitCode, signal } = status;
    const atMs = status.timestamp * 1000;
    rank.state = state;
    if (state === 'TASK_RUNNING' || state === 'TASK_FINISHED') rank.startedAtMs ??= atMs;
    if (isLive(status)) return;
    rank.endedAtMs = atMs;
    rank.exitCode = exitCode;
    rank.used = status.used;
    gang.used = sumUsage(gang.ranks);
    if (rank === gang.ranks[0]) recordReport(gang, status);
    rank.signal = signal;
    gang.endedAtMs = atMs;
  }

  private recordFirstFailure(
    task: Task,
    gang: Gang,
    rank: Rank,
    status: TaskStatus,
    isDuringStop: boolean,
  ): void {
    const details = toDetails(status);
    const { state, message } = status;
    const cause = message ?? state;
    const description = `rank ${gang.ranks.indexOf(rank)} on ${rank.hostname}: ${cause}`;
    gang.firstFailure = {
      event: toTaskEvent(task, status),
      details: state === 'TASK_FINISHED' ? details : { ...details, message: description },
      origin: toOrigin(rank, status),
      ...(isDuringStop && { isDuringStop }),
    };
    gang.exitCode = rank.exitCode;
    gang.signal = rank.signal;
  }

  /**
   * One rank's command has failed, we have killed the others, and one of those now reports a fault
   * of its host. That fault probably caused the first failure, so `explain` names it, and a retry
   * avoids that host.
   */
  private recordHostFault(gang: Gang, rank: Rank, status: TaskStatus): void {
    const first = gang.firstFailure!;
    const { event, details } = first;
    if (!event.startsWith('ATTEMPT_FAILED') || !details.reason?.startsWith('REASON_COMMAND_'))
      return;
    const message = `rank ${gang.ranks.indexOf(rank)} on ${rank.hostname}: ${status.message}`;
    gang.firstFailure = {
      ...first,
      details: { ...details, message },
      origin: toOrigin(rank, status),
    };
  }

  /** Derives the task's state from the states of its ranks. */
  private updateTaskState(task: Task, gang: Gang, status: TaskStatus): void {
    const { lifecycle, taskStore } = this.deps;
    const { ranks, firstFailure } = gang;
    const before = task.chart.state;
    const details = toDetails(status);
    if (!ranks.some(isLive)) {
      if (firstFailure === undefined) {
        gang.exitCode = 0;
        this.recordStart(task, gang);
        lifecycle.send(task, 'ATTEMPT_FINISHED', details);
      } else {
        const event = this.mustCountRefusal(task, gang) ? 'ATTEMPT_LOST' : firstFailure.event;
        const cause = { ...firstFailure.details, atMs: details.atMs };
        const { origin = { hostname: gang.hostname } } = firstFailure;
        this.deps.failedAttempts.endAttempt(task, event, cause, origin);
      }
      return;
    }
    this.recordStart(task, gang);
    const event = deriveGangEvent(gang);
    // Most updates of a rank do not change the task's state.
    if (lifecycle.accepts(task, event)) lifecycle.send(task, event, details);
    else taskStore.changed(task, before);
  }

  /**
   * A refused launch normally does not count, and the task is queued again. But the other ranks may
   * already run when a host refuses its own. With `requeue: false` the user's command must not run
   * twice, so the attempt counts as lost if the command has started. If the other ranks only serve
   * steps, as for MPI, rank 0 alone runs it.
   */
  private mustCountRefusal(task: Task, { firstFailure, ranks }: Gang): boolean {
    const hasRun = (rank: Rank) => (rank.startedAtMs ?? rank.exitCode ?? rank.signal) !== undefined;
    return (
      firstFailure?.event === 'ATTEMPT_REFUSED' &&
      task.request.requeue === false &&
      (hasStepServers(task) ? hasRun(ranks[0]!) : ranks.some(hasRun))
    );
  }

  private recordStart(task: Task, gang: Gang): void {
    if (gang.startedAtMs !== undefined || !hasStarted(gang)) return;
    const atMs = Math.max(...gang.ranks.map(({ startedAtMs }) => startedAtMs!));
    gang.startedAtMs = atMs;
    this.deps.started(task, atMs);
  }
}

function endsWithFirst({ request }: Task): boolean {
  return Boolean(request.gang?.endsWithFirst || request.gang?.mpi);
}

/** Whether a rank's own end has ended the gang, so that the others have nothing left to save. */
export function hasEnded(task: Task, { firstFailure, ranks }: Gang): boolean {
  if (firstFailure === undefined || !isExit(firstFailure)) return false;
  return !firstFailure.isDuringStop || (endsWithFirst(task) && !isLive(ranks[0]!));
}

/**
 * Whether a rank that its host or a stop has interrupted replaces the end of another, which may be
 * reported long before it. That rank may have failed without its peer, waited for it until the time
 * limit, or run the rest of a script without its step. A rank that no signal had affected when the
 * gang ended reports a result of its own (docs/design/tasks.md#time-to-save).
 */
function explainsFailure({ firstFailure }: Gang, status: TaskStatus): boolean {
  const first = firstFailure!;
  if (isExit(first) && first.isDuringStop && status.state === 'TASK_KILLED') return true;
  const mayBeConsequence =
    isExit(first) || first.details.reason === 'REASON_MAX_COMPLETION_TIME_REACHED';
  return mayBeConsequence && (isLostWithAgent(status) || isKilledForHostMemory(status));
}

function isExit({ event, details }: FirstFailure): boolean {
  return event === 'ATTEMPT_FINISHED' || details.reason?.startsWith('REASON_COMMAND_') === true;
}

/** Sums the ranks' usage. Memory is an upper bound, because their peaks need not coincide. */
export function sumUsage(ranks: readonly Rank[]): Used {
  const sum = (select: (used: Used | undefined) => number | undefined) =>
    ranks.reduce((all, { used }) => all + (select(used) ?? 0), 0);
  return { cpuSeconds: sum((used) => used?.cpuSeconds), memMiB: sum((used) => used?.memMiB) };
}

function deriveGangEvent(gang: Gang): TaskEventType {
  if (gang.ranks.some(({ state }) => state === 'TASK_UNREACHABLE')) return 'AGENT_UNREACHABLE';
  return hasStarted(gang) ? 'ATTEMPT_RUNNING' : 'ATTEMPT_STAGING';
}

function hasStarted({ ranks }: Gang): boolean {
  return ranks.every(({ startedAtMs }) => startedAtMs !== undefined);
}
