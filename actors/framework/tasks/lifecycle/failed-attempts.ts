/**
 * Ends attempts, and chooses where a task goes after a failed one
 * (docs/design/tasks.md#failed-attempts).
 *
 * A command that has ended by itself has its result, whatever was wrong with its host: only a retry
 * that its owner has written repeats it. That retry avoids the host of the failure. The results go
 * to master/launches/suspect-hosts.ts, which compares the hosts.
 */

import type { JobRun, LaunchHost } from '#actors/client/system/launch-host.ts';
import type { CommitSlicer } from '#actors/core/commit-slicer.ts';
import type { Clock } from '#actors/ports/actor.ts';
import { REPLACEABLE_LABEL } from '#protocol/resources/unreachable-wait.ts';
import { formatTaskNumber } from '#protocol/tasks/text/task-label.ts';
import type { TaskEventType } from '../model/chart.ts';
import { findRequeue } from '../model/requeues.ts';
import type { FailureOrigin, Task, TransitionDetails } from '../model/task.ts';
import type { TaskTransitions } from '../model/transitions.ts';
import type { TaskStore } from '../store/task-store.ts';
import { couldRunWithout, isJob } from './avoided-hosts.ts';
import { findLateSuccess } from './given-up-attempts.ts';
import { hasStepServers, listPrerequisites } from './prerequisites.ts';
import { hasRequest, type ResourceRequests } from './resource-requests.ts';
import { TimerQueue } from './timer-queue.ts';

/** How often we check whether a queued task should still avoid the host of its last attempt. */
const WAIT_CHECK_INTERVAL_MS = 30_000;
/**
 * How long a retry waits for another host at most. It is long, because a task that returns to a bad
 * host loses another attempt, and jobs can fill the others for hours.
 */
const OTHER_HOST_WAIT_MS = 86_400_000;
/** Jobs that one owner has submitted within this time probably come from one script. */
const BATCH_SPAN_MS = 60_000;
/** Each host of a failed gang costs a visit of all agents. */
const GANG_HOSTS_MAX = 8;

export interface FailedAttemptsDeps {
  readonly clock: Clock;
  readonly slicer: CommitSlicer;
  readonly taskStore: TaskStore;
  readonly lifecycle: TaskTransitions;
  readonly launches: LaunchHost;
  readonly requests: ResourceRequests;
}

export class FailedAttempts {
  private readonly deps: FailedAttemptsDeps;
  /** By owner: the jobs that have an active attempt. No set is empty. */
  private readonly running = new Map<string, Set<Task>>();
  /** The queued tasks that have `failedOn`, in monotonic time. */
  private readonly waitChecks = new TimerQueue<Task>();

  constructor(deps: FailedAttemptsDeps) {
    this.deps = deps;
    deps.taskStore.changeListeners.push((task) => this.onTaskChanged(task));
  }

  /** Sends the event that ends the task's attempt, or requeues a task whose command has not started. */
  endAttempt(
    task: Task,
    event: TaskEventType,
    details: TransitionDetails,
    origin: FailureOrigin,
  ): void {
    const { lifecycle, launches } = this.deps;
    // Its host is probably still full, so the task avoids it even if it can run nowhere else.
    if (event === 'AGENT_LOST' && details.reason === 'REASON_CONTAINER_LIMITATION_MEMORY')
      task.failedOn = origin.hostname;
    if (!isUnexplainedFailure(task, event, details)) {
      lifecycle.send(task, event, details);
      return;
    }
    // This attempt has failed before its command started, so the late success ends the task.
    if (findLateSuccess(task) !== undefined) {
      lifecycle.send(task, 'ATTEMPT_DRAINED', details);
      return;
    }
    const hadOutage = !origin.failedWithHost && this.hadOutage(task, details);
    const hasKnownFault = origin.failedWithHost === true || hadOutage;
    const isUnstarted = !hasCommandStarted(task, details, origin);
    const run = toJobRun(task);
    const hostnames = hasKnownFault || isUnstarted ? [origin.hostname] : listHosts(task, origin);
    // A full disk or a broken mount is already in `status`, and must leave it with its repair.
    this.compareHosts(task, run, hostnames, !hasKnownFault && !hasReachedOwnLimit(task, details));
    // The cause is often a typing error, so one other host is enough.
    const mayMove = event === 'ATTEMPT_FAILED' && task.failedOn !== undefined && !task.wasMoved;
    const cause = details.message ?? details.reason;
    if (isUnstarted && mayMove) {
      task.wasMoved = true;
      const message = `${cause}; its command has not started on ${origin.hostname}, so it goes to another host`;
      lifecycle.send(task, 'ATTEMPT_DRAINED', { ...details, message });
      return;
    }
    const message = hadOutage
      ? `${cause}; one of its file systems has had an outage on its host`
      : details.message;
    lifecycle.send(task, event, { ...details, message });
    if (task.chart.isFinal)
      for (const hostname of hostnames) launches.suspects.recordFinalFailure(run, hostname);
  }

  tick(): void {
    const { slicer, clock, launches } = this.deps;
    launches.suspects.tick((run) => this.listRunningBeside(run));
    const due = this.waitChecks.fireDue(clock.monotonicMs(), (task) => this.checkWait(task));
    slicer.runIfIdle(this, due);
  }

  /** Chooses the host that the task's next attempt avoids, and may count the failure against it. */
  private compareHosts(
    task: Task,
    run: JobRun,
    hostnames: readonly string[],
    isCounted: boolean,
  ): void {
    const { launches } = this.deps;
    const { failedOn } = task;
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

  /** Lists the running jobs that were submitted together with this one. Their results are comparable. */
  private *listRunningBeside({ owner, submittedAtMs }: JobRun): Generator<JobRun> {
    for (const task of this.running.get(owner) ?? [])
      if (Math.abs(task.submittedAtMs - submittedAtMs) <= BATCH_SPAN_MS) yield toJobRun(task);
  }

  private onTaskChanged(task: Task): void {
    if (task.call !== undefined) return;
    const { clock, launches } = this.deps;
    const { owner, chart, attempt, failedOn } = task;
    if (failedOn !== undefined && chart.value === 'queued')
      this.waitChecks.set(task, clock.monotonicMs() + WAIT_CHECK_INTERVAL_MS);
    const running = this.running.get(owner);
    // An array has no attempt of its own.
    const hasAttempt = attempt !== undefined && isJob(task);
    if (hasAttempt && chart.isActive) this.running.set(owner, (running ?? new Set()).add(task));
    else if (running?.delete(task) && running.size === 0) this.running.delete(owner);
    if (hasAttempt && chart.state === 'TASK_FINISHED')
      launches.suspects.recordSuccess(toJobRun(task));
  }

  /** Lets a queued task use the host of its last attempt again, unless it should wait longer. */
  private checkWait(task: Task): void {
    const { clock, requests, taskStore } = this.deps;
    if (task.chart.value !== 'queued' || task.failedOn === undefined) return;
    if (this.shouldAvoid(task, task.failedOn)) {
      this.waitChecks.set(task, clock.monotonicMs() + WAIT_CHECK_INTERVAL_MS);
      return;
    }
    task.failedOn = undefined;
    taskStore.markDirty(task);
    if (hasRequest(task)) requests.enqueue(task);
  }

  /**
   * Other users may keep the other hosts busy for hours, while the owner waits to hear of a typing
   * error. So a retry waits only for the room that comparable jobs of its owner will leave.
   */
  private shouldAvoid(task: Task, hostname: string): boolean {
    const { clock, launches } = this.deps;
    const { ranks = [task.attempt!], endedAtMs = 0 } = task.attempt!;
    if (findRequeue(task)?.reason === 'REASON_CONTAINER_LIMITATION_MEMORY')
      return ranks.some(
        (one) => one.hostname === hostname && launches.lacksMemory(one.agentId, one.resources.mem),
      );
    return (
      clock.wallMs() - endedAtMs <= OTHER_HOST_WAIT_MS &&
      this.listRunningBeside(toJobRun(task)).some((run) => !run.hostnames.includes(hostname)) &&
      couldRunWithout(launches, task, hostname)
    );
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
 * Whether the attempt has ended at a limit that says nothing about its host. A bad host can make a
 * job hang until its time limit, but a job that asks for a warning plans to reach that.
 */
function hasReachedOwnLimit({ request }: Task, { reason }: TransitionDetails): boolean {
  if (reason === 'REASON_MAX_COMPLETION_TIME_REACHED') return request.timeoutWarning !== undefined;
  return reason?.startsWith('REASON_CONTAINER_LIMITATION') === true;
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

function toJobRun({ id, order, owner, submittedAtMs, attempt }: Task): JobRun {
  const { stagedAtMs, ranks = [attempt!] } = attempt!;
  const task = formatTaskNumber({ taskId: id, number: order });
  return { owner, task, submittedAtMs, stagedAtMs, hostnames: ranks.map((one) => one.hostname) };
}
