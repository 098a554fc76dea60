/**
 * Decides whether a failure was the task's or its host's, by running the task once more on another
 * host (decision 157). This *second try* uses no retry, and a task gets one at most, so its own
 * fault runs it twice at most. The results go to master/launches/suspect-hosts.ts, which compares
 * the hosts.
 *
 * A task's *siblings* are the other jobs of its owner that have been queued, have started or have
 * finished since it was submitted, or shortly before. Names, directories and arrays do not matter,
 * because a script may submit each job of a sweep with its own.
 */

import type { EndedRun, LaunchHost } from '#actors/client/system/launch-host.ts';
import type { CommitSlicer } from '#actors/core/commit-slicer.ts';
import type { Clock } from '#actors/ports/actor.ts';
import { BoundedMap } from '#actors/shared/bounded-map.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { REPLACEABLE_LABEL } from '#protocol/resources/unreachable-wait.ts';
import { formatTaskNumber } from '#protocol/tasks/text/task-label.ts';
import type { TaskEventType } from '../model/chart.ts';
import type { FailureOrigin, Task, TransitionDetails } from '../model/task.ts';
import type { TaskTransitions } from '../model/transitions.ts';
import type { TaskStore } from '../store/task-store.ts';
import { couldRunWithout, isJob } from './avoided-hosts.ts';
import { findLateSuccess } from './given-up-attempts.ts';
import { hasStepServers, listPrerequisites } from './prerequisites.ts';
import { hasRequest, type ResourceRequests } from './resource-requests.ts';
import { TimerQueue } from './timer-queue.ts';

/**
 * A bad host can fail the first job of a script before the second is submitted. So a task that
 * fails this soon after its submission is treated as if it had siblings.
 */
const SIBLINGS_EXPECTED_MS = 10_000;
/** A job that has ended this shortly before a task's submission is still its sibling. */
const SIBLINGS_RECENT_MS = 60_000;
/** How often we check that a task which waits for another host can still get one. */
const WAIT_CHECK_INTERVAL_MS = 30_000;
/**
 * How long a task that has failed beside an earlier attempt waits for that attempt's agent. A host
 * that is silent for longer is probably off, and the owner still has to learn the task's result.
 */
const OVERLAP_WAIT_MS = 900_000;
/**
 * How long a second try waits for another host, which a service may fill for ever. It is long,
 * because a task that returns to a bad host fails for good, and jobs can fill the others for hours.
 */
const OTHER_HOST_WAIT_MS = 86_400_000;
/** Users come and go, so we forget the first owners once there are more than can exist. */
const ACTIVITIES_MAX = 2 * limits.users;
/** An attempt that has used more cpus than this on average has not hung. */
const BUSY_CPUS = 0.5;
/** Each host of a failed gang costs a visit of all agents. */
const GANG_HOSTS_MAX = 8;

export interface SecondTriesDeps {
  readonly clock: Clock;
  readonly slicer: CommitSlicer;
  readonly taskStore: TaskStore;
  readonly lifecycle: TaskTransitions;
  readonly launches: LaunchHost;
  readonly requests: ResourceRequests;
}

/** When an owner's jobs were last seen queued, running or finishing, in wall time. */
interface Activity {
  readonly lastId: TaskId;
  readonly lastAtMs: number;
  /** For all jobs but `lastId`. */
  readonly othersAtMs: number;
}

export class SecondTries {
  private readonly deps: SecondTriesDeps;
  private readonly activities = new BoundedMap<string, Activity>(ACTIVITIES_MAX);
  /** In monotonic time. */
  private readonly waitChecks = new TimerQueue<Task>();
  private readonly leaderSinceMs: number;

  constructor(deps: SecondTriesDeps) {
    this.deps = deps;
    this.leaderSinceMs = deps.clock.wallMs();
    deps.taskStore.changeListeners.push((task) => this.onTaskChanged(task));
  }

  /** Sends the event that ends the task's attempt, or queues the task for its second try. */
  endAttempt(
    task: Task,
    event: TaskEventType,
    details: TransitionDetails,
    origin: FailureOrigin,
  ): void {
    const { lifecycle } = this.deps;
    const isFailure = isUnexplainedFailure(task, event, details);
    if (isFailure && this.excuseOverlap(task, event, details)) return;
    const hadOutage = isFailure && !origin.failedWithHost && this.hadOutage(task, details);
    const failedWithHost = origin.failedWithHost || hadOutage;
    if (!isFailure || !this.judgeFailure(task, event, details, { ...origin, failedWithHost })) {
      lifecycle.send(task, event, details);
      return;
    }
    task.hadSecondTry = true;
    const next = task.failedOn === undefined ? 'once more' : 'once on another host';
    const outage = hadOutage ? ' after an outage of a file system' : '';
    const message = `${details.message ?? details.reason}; it has failed on ${origin.hostname}${outage}, and is tried ${next}`;
    lifecycle.send(task, 'ATTEMPT_DRAINED', { ...details, message });
  }

  tick(): void {
    const { slicer, clock } = this.deps;
    const due = this.waitChecks.fireDue(clock.monotonicMs(), (task) => this.checkWait(task));
    slicer.runIfIdle(this, due);
  }

  /**
   * Requeues a task whose failure may be due to an attempt that was given up (decision 156), and
   * returns whether it has. That attempt may have held a lock, or removed files, so the failure says
   * nothing about the task or its host. If it still runs, a repeat would fail in the same way, so
   * the task first waits for its agent: see `listAvoidingConstraints`.
   */
  private excuseOverlap(task: Task, event: TaskEventType, details: TransitionDetails): boolean {
    const { overlap, request } = task;
    // This attempt has failed before its command started, so the late success ends the task.
    const hasSucceeded = findLateSuccess(task) !== undefined;
    const mayRepeat = overlap !== undefined && request.requeue !== false && event !== 'AGENT_LOST';
    if (!hasSucceeded && !mayRepeat) return false;
    task.hadSecondTry = true;
    task.overlap = overlap && { ...overlap, hasFailed: true };
    this.checkOverlap(task);
    const message = `${details.message ?? details.reason}; an earlier attempt on an unreachable host may have run beside it`;
    this.deps.lifecycle.send(
      task,
      'ATTEMPT_DRAINED',
      hasSucceeded ? details : { ...details, message },
    );
    return true;
  }

  /** Ends the task's wait for the agent of an earlier attempt, if that is back or is overdue. */
  private checkOverlap(task: Task): void {
    const { clock, launches } = this.deps;
    const { overlap, attempt } = task;
    if (!overlap?.hasFailed) return;
    const isOverdue = clock.wallMs() - (attempt!.endedAtMs ?? 0) > OVERLAP_WAIT_MS;
    if (isOverdue || !launches.isAway(overlap.agentId)) task.overlap = undefined;
  }

  /** Records the failure, and returns whether the task gets its second try. */
  private judgeFailure(
    task: Task,
    event: TaskEventType,
    details: TransitionDetails,
    origin: FailureOrigin,
  ): boolean {
    const { request, submittedAtMs } = task;
    const isProved = origin.failedWithHost === true;
    const isUnstarted = !hasCommandStarted(task, details, origin);
    // A full disk or a broken mount is already in `status`, and must leave it with its repair.
    const isShown = isProved && details.reason !== 'REASON_CONTAINER_LIMITATION_MEMORY';
    const hostnames = isProved || isUnstarted ? [origin.hostname] : listHosts(task, origin);
    const isOwn = !isProved && hasUsedItsTime(task, details);
    this.compareHosts(task, hostnames, !isShown && !isOwn);
    // An attempt that has lost its wrapper is requeued anyway.
    if (isOwn || task.hadSecondTry || event === 'AGENT_LOST') return false;
    const mayTryElsewhere = task.failedOn !== undefined && event !== 'ATTEMPT_FAILED_PERMANENTLY';
    if (isUnstarted && mayTryElsewhere) return true;
    if (request.requeue === false) return false;
    if (isProved) return true;
    // A task with retries needs no further attempt, because its retry goes to another host too.
    if (!mayTryElsewhere || request.retry.attempts > 1) return false;
    return (
      this.deps.clock.wallMs() - submittedAtMs < SIBLINGS_EXPECTED_MS || this.hasSiblings(task)
    );
  }

  /** Chooses the host that the task's next attempt avoids, and may count the failure against it. */
  private compareHosts(task: Task, hostnames: readonly string[], isCounted: boolean): void {
    const { launches } = this.deps;
    const { failedOn } = task;
    const run = toEndedRun(task);
    // A host that the task cannot do without has nothing to be compared with.
    const avoidable = hostnames.filter(
      (one) => isBatch(task) && couldRunWithout(launches, task, one),
    );
    task.failedOn = avoidable[0];
    // The task has failed on two hosts, so neither failure says anything about a host.
    if (failedOn !== undefined) launches.suspects.withdrawFailure(run, failedOn);
    if (failedOn !== undefined || !isCounted) return;
    // A rank may fail because of another's host. The bad host is in every gang that fails, and in
    // none that succeeds, so it soon has the most failures.
    const counts = avoidable.map((one) => launches.suspects.recordFailure(run, one));
    task.failedOn = avoidable[counts.indexOf(Math.max(...counts))];
  }

  /** Whether the leader's probes have found one of the attempt's file systems failing while it ran. */
  private hadOutage(task: Task, { reason }: TransitionDetails): boolean {
    const { launches } = this.deps;
    const { ranks = [task.attempt!], stagedAtMs } = task.attempt!;
    const prerequisites = listPrerequisites(launches, task);
    return (
      !isLaunchFailure(reason) &&
      ranks.some(({ agentId }) => launches.obstacles.hasFailed(prerequisites, agentId, stagedAtMs))
    );
  }

  private hasSiblings({ id, owner, submittedAtMs }: Task): boolean {
    // A new leader does not know of the siblings that have moved to the history.
    if (submittedAtMs < this.leaderSinceMs) return true;
    return this.getOthersSeenAtMs(owner, id) >= submittedAtMs - SIBLINGS_RECENT_MS;
  }

  private getOthersSeenAtMs(owner: string, id: TaskId): number {
    const activity = this.activities.get(owner);
    if (activity === undefined) return Number.NEGATIVE_INFINITY;
    return activity.lastId === id ? activity.othersAtMs : activity.lastAtMs;
  }

  private onTaskChanged(task: Task): void {
    const { clock, launches } = this.deps;
    const { id, owner, chart, attempt, failedOn } = task;
    const hasFinished = chart.state === 'TASK_FINISHED';
    if (chart.state === 'TASK_BLOCKED' || (chart.isFinal && !hasFinished) || !isJob(task)) return;
    const othersAtMs = this.getOthersSeenAtMs(owner, id);
    this.activities.set(owner, { lastId: id, lastAtMs: clock.wallMs(), othersAtMs });
    if ((failedOn !== undefined || task.overlap?.hasFailed) && chart.value === 'queued')
      this.waitChecks.set(task, clock.monotonicMs() + WAIT_CHECK_INTERVAL_MS);
    // An array has no attempt of its own.
    if (!hasFinished || attempt === undefined) return;
    const run = toEndedRun(task);
    for (const { hostname } of attempt.ranks ?? [attempt])
      launches.suspects.recordSuccess(run, hostname);
    if (failedOn !== undefined) launches.suspects.confirmFailure(run, failedOn);
  }

  /** Lifts the restrictions of a queued task that are no longer worth its wait. */
  private checkWait(task: Task): void {
    const { clock, requests, taskStore } = this.deps;
    const { failedOn, overlap, chart } = task;
    if (chart.value !== 'queued') return;
    this.checkOverlap(task);
    this.checkFailedOn(task);
    if (task.failedOn !== undefined || task.overlap?.hasFailed)
      this.waitChecks.set(task, clock.monotonicMs() + WAIT_CHECK_INTERVAL_MS);
    if (task.failedOn === failedOn && task.overlap === overlap) return;
    taskStore.markDirty(task);
    if (hasRequest(task)) requests.enqueue(task);
  }

  /**
   * Lets a task use the host on which it has failed, if the others have gone away or stay full. We
   * also do that if its command has failed and no sibling has come after all, because other users
   * may keep the other hosts busy for hours, while its owner waits to hear of a typing error.
   */
  private checkFailedOn(task: Task): void {
    const { clock, launches } = this.deps;
    const { failedOn, attempt } = task;
    if (failedOn === undefined) return;
    const isWorthWaiting = attempt?.startedAtMs === undefined || this.hasSiblings(task);
    const isOverdue = clock.wallMs() - (attempt?.endedAtMs ?? 0) > OTHER_HOST_WAIT_MS;
    if (isWorthWaiting && !isOverdue && couldRunWithout(launches, task, failedOn)) return;
    launches.suspects.withdrawFailure(toEndedRun(task), failedOn);
    task.failedOn = undefined;
  }
}

/** Whether the attempt has failed although nobody has asked it to end, and its request is valid. */
function isUnexplainedFailure(task: Task, event: TaskEventType, { reason }: TransitionDetails) {
  const { chart, attempt, signalledAttemptId } = task;
  if (chart.state === 'TASK_KILLING' || chart.context.killRequested) return false;
  if (signalledAttemptId === attempt!.attemptId || reason === 'REASON_TASK_INVALID') return false;
  // A host that kills processes may kill the command's wrapper too.
  const hasLostWrapper = event === 'AGENT_LOST' && reason === 'REASON_EXIT_UNKNOWN';
  return hasLostWrapper || event === 'ATTEMPT_FAILED' || event === 'ATTEMPT_FAILED_PERMANENTLY';
}

/**
 * Whether the attempt has reached its time limit without hanging. A repeat would cost the whole
 * limit again. And a job that asks for a warning plans to reach its limit: it often submits its own
 * continuation then, beside which a repeat would run.
 */
function hasUsedItsTime({ request, attempt }: Task, { reason }: TransitionDetails): boolean {
  if (reason !== 'REASON_MAX_COMPLETION_TIME_REACHED') return false;
  const busySeconds = BUSY_CPUS * (request.timeoutSeconds ?? 0);
  return request.timeoutWarning !== undefined || (attempt!.used?.cpuSeconds ?? 0) > busySeconds;
}

/** Whether nobody is attached to this very attempt, or replaces the task when it fails. */
function isBatch(task: Task): boolean {
  const { stdin, terminal, lease, labels } = task.request;
  return isJob(task) && !(stdin || terminal || lease) && labels?.[REPLACEABLE_LABEL] !== 'true';
}

function isLaunchFailure(reason: TransitionDetails['reason']): boolean {
  return reason === 'REASON_LAUNCH_FAILED' || reason === 'REASON_CONTAINER_LAUNCH_FAILED';
}

function hasCommandStarted(task: Task, { reason }: TransitionDetails, origin: FailureOrigin) {
  const { ranks } = task.attempt!;
  if (ranks === undefined) return !isLaunchFailure(reason) && !origin.notExecuted;
  // A rank reports its start before it opens its output, so we cannot tell how far another has got.
  const withCommand = hasStepServers(task) ? ranks.slice(0, 1) : ranks;
  return !isLaunchFailure(reason) || withCommand.some((rank) => rank.startedAtMs !== undefined);
}

/** Lists the hosts of the attempt, beginning with the one that has reported the failure. */
function listHosts({ attempt }: Task, { hostname }: FailureOrigin): string[] {
  const others = attempt!.ranks?.map((rank) => rank.hostname) ?? [];
  return [...new Set([hostname, ...others])].slice(0, GANG_HOSTS_MAX);
}

function toEndedRun({ id, order, owner, attempt }: Task): EndedRun {
  const { stagedAtMs, endedAtMs = 0, startedAtMs = endedAtMs } = attempt!;
  const task = formatTaskNumber({ taskId: id, number: order });
  return { owner, task, stagedAtMs, durationMs: endedAtMs - startedAtMs };
}
