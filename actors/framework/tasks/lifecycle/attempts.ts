/**
 * Starts an attempt when the master has placed a task, and turns the statuses of its launches into
 * events of the task's statechart.
 *
 * A *gang* is a task with several ranks, each of which is a launch. Short tasks can be
 * *prefetched*: launched together as a *series*, which runs one task after another in the first
 * one's allocation. A *revocable* attempt runs on cpus that others do not use, until it is
 * *promoted* to its own.
 */

import type {
  BatchTask,
  LaunchHost,
  LaunchListener,
  TaskPlacement,
  UnannouncedLoss,
} from '#actors/client/system/launch-host.ts';
import type { ServiceHost } from '#actors/client/system/service-host.ts';
import type { Clock } from '#actors/ports/actor.ts';
import type { StatusUpdate } from '#protocol/agents/messages.ts';
import type { Prerequisite } from '#protocol/agents/prerequisites.ts';
import type { Revocation } from '#protocol/agents/revocation.ts';
import type { AgentId, AttemptId, TaskId } from '#protocol/core/ids.ts';
import type { TaskInfo } from '#protocol/frameworks/framework-api.ts';
import type { TaskStatus } from '#protocol/frameworks/framework-events.ts';
import { addResources, NOTHING } from '#protocol/resources/resources.ts';
import { REPLACEABLE_LABEL } from '#protocol/resources/unreachable-wait.ts';
import { isSender } from '#protocol/tasks/notification-senders.ts';
import { findServiceName } from '#protocol/tasks/service-tasks.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { findProducers } from '../files/files.ts';
import { recordChecks } from '../model/checks.ts';
import { recordEarlierAttempt } from '../model/earlier-attempts.ts';
import { buildAttemptId, buildRankId } from '../model/identity.ts';
import { hasBorrowed } from '../model/revocable.ts';
import type { Attempt, Gang, Rank, Task, TransitionDetails } from '../model/task.ts';
import type { TaskStore } from '../store/task-store.ts';
import { findSuspectsConstraint } from './avoided-hosts.ts';
import type { FailedAttempts } from './failed-attempts.ts';
import { GangController, hasEnded, sumUsage } from './gangs.ts';
import {
  findLateSuccess,
  recordLateUpdate,
  restoreAsLast,
  trackGivenUp,
} from './given-up-attempts.ts';
import { listLaunched } from './launches.ts';
import type { MetricsCollector } from './metrics.ts';
import { toPrefetchedId } from './prefetcher.ts';
import { hasStepServers, listPrerequisites } from './prerequisites.ts';
import type { ReservationHolders } from './reservation-holders.ts';
import type { ResourceRequests } from './resource-requests.ts';
import {
  buildMasterStatus,
  isKilledForHostMemory,
  isLive,
  recordReport,
  toDetails,
  toOrigin,
  toTaskEvent,
} from './statuses.ts';
import type { TaskLifecycle, TaskObserver } from './task-lifecycle.ts';
import { toTaskInfo } from './translation.ts';

export interface AttemptControllerDeps {
  readonly clock: Clock;
  readonly taskStore: TaskStore;
  readonly lifecycle: TaskLifecycle;
  readonly metrics: MetricsCollector;
  readonly launches: LaunchHost;
  readonly requests: ResourceRequests;
  readonly failedAttempts: FailedAttempts;
  readonly reservationHolders: ReservationHolders;
  readonly observer: TaskObserver;
  readonly serviceHost: ServiceHost;
}

export class AttemptController implements LaunchListener {
  private readonly deps: AttemptControllerDeps;
  private readonly gangs: GangController;

  constructor(deps: AttemptControllerDeps) {
    this.deps = deps;
    this.gangs = new GangController({
      ...deps,
      started: (task, atMs) => this.recordStart(task, atMs),
    });
  }

  onPlaced(placements: readonly TaskPlacement[]): void {
    const { taskStore, requests, lifecycle, observer, serviceHost } = this.deps;
    const started: Task[] = [];
    const rejections: TaskStatus[] = [];
    for (const [id, ranks] of Map.groupBy(placements, ({ taskId }) => taskId)) {
      let series: AttemptId | undefined;
      for (const taskId of [id, ...ranks[0]!.prefetched]) {
        const task = taskStore.get(taskId);
        // The task has withdrawn its request, for example because it was killed or held, and the
        // allocator has not learned of that yet.
        if (task === undefined || !requests.fulfill(task)) continue;
        // The owner may have lost the permission to run images since the request was queued. We
        // then queue a new request, which has the current restrictions.
        const isDenied =
          task.request.image !== undefined &&
          ranks.some(({ agentId }) => !serviceHost.isImageAllowed(task.owner, agentId));
        // This task was prefetched to run in the allocation of the first one, but that was
        // withdrawn or queued again. There is no series to join, so this task is queued again too.
        const lacksAllocation = taskId !== id && series === undefined;
        // Two tasks that must stay apart can be placed in one turn, before either request excludes
        // the other's host.
        const excluded = requests.lostTasks.listExcludedHosts(task);
        const isExcluded = ranks.some(({ hostname }) => excluded.includes(hostname));
        if (isDenied || lacksAllocation || isExcluded || this.isAvoided(task, ranks)) {
          requests.enqueue(task);
          continue;
        }
        rejections.push(...this.startAttempt(task, ranks, series));
        series ??= task.attempt!.attemptId;
        started.push(task);
      }
    }
    for (const task of started) {
      observer.onTaskLaunched(task);
      lifecycle.arrays.onLaunched(task);
    }
    // The master has refused these launches at once. We apply that only now, because a task and its
    // array must have seen the launch before they see its end.
    for (const status of rejections) this.onStatus(status);
  }

  onPromoted(attemptId: AttemptId): void {
    const { clock, metrics, lifecycle, taskStore } = this.deps;
    const task = this.findTask(attemptId);
    if (task?.attempt?.attemptId !== attemptId) return;
    const atMs = clock.wallMs();
    task.attempt.revocable = undefined;
    task.attempt.promotedAtMs = atMs;
    metrics.onAllocated(task, task.attempt.resources);
    lifecycle.onAttemptChanged(task, task.chart.state, { atMs });
    taskStore.writeLast(task);
  }

  listRanks(attemptId: AttemptId): readonly AttemptId[] {
    return this.findTask(attemptId)?.attempt?.ranks?.map((rank) => rank.attemptId) ?? [];
  }

  hasGangEnded(attemptId: AttemptId): boolean | undefined {
    const task = this.findTask(attemptId);
    return task?.attempt?.ranks && hasEnded(task, task.attempt as Gang);
  }

  listPrerequisites(attemptId: AttemptId): readonly Prerequisite[] {
    const task = this.findTask(attemptId);
    return task === undefined ? [] : listPrerequisites(this.deps.launches, task);
  }

  /** The user's command starts last, so that it has not run if another host rejects its rank. */
  awaitsOtherRanks(attemptId: AttemptId): boolean {
    const task = this.findTask(attemptId);
    const ranks = task?.attempt?.ranks;
    if (ranks?.[0]?.attemptId !== attemptId || !hasStepServers(task!)) return false;
    return ranks.some(({ startedAtMs }, rank) => rank > 0 && startedAtMs === undefined);
  }

  findBatchTask(attemptId: AttemptId): BatchTask | undefined {
    const task = this.findTask(attemptId);
    if (task === undefined || findServiceName(task.request) !== undefined) return undefined;
    const { request, chart } = task;
    return {
      taskId: task.id,
      number: task.order,
      unreachableSeconds: request.unreachableSeconds,
      // A notification is delivered at least once, so its sender must not wait for a dead host.
      isRepeatable: request.requeue === true || chart.context.attemptsLeft > 0 || isSender(request),
      isReplaceable: request.labels?.[REPLACEABLE_LABEL] === 'true',
      isBeingKilled: chart.context.killRequested,
    };
  }

  persist(attemptId: AttemptId): void {
    const task = this.findTask(attemptId);
    if (task !== undefined) this.deps.taskStore.markDirty(task);
  }

  onStatus(status: TaskStatus, revocation?: Revocation, loss?: UnannouncedLoss): void {
    const attemptId = status.task_id.value as AttemptId;
    const task = this.findTask(attemptId);
    const launched = task && listLaunched(task).find((one) => one.attemptId === attemptId);
    // Only a damaged record leaves a launch without its attempt.
    if (task === undefined || launched === undefined) {
      this.deps.launches.kill(attemptId, 0, false);
      return;
    }
    const attempt = task.attempt!;
    if (loss !== undefined) attempt.loss ??= loss;
    // The task may have had a part in the shortage, so these requeues have the bound of losses.
    if (isKilledForHostMemory(status)) attempt.loss ??= 'single';
    // The agent has evicted a revocable attempt because the host ran out of memory. An eviction
    // uses no retry, so a task that caused the shortage itself would be requeued forever. It
    // therefore borrows no cpus again.
    if (revocation === 'outOfMemory') task.needsOwnCpus = true;
    const rank = launched === attempt ? undefined : (launched as Rank);
    if (recordChecks(task, launched, status))
      this.deps.lifecycle.onAttemptChanged(task, status.state, toDetails(status));
    // We have just asked the master to kill the launch, and it reports TASK_KILLING from within
    // that call. The task's chart is still in the transition that caused the kill, so it gets no
    // event.
    if (status.state === 'TASK_KILLING' && status.reason === 'REASON_TASK_KILLED') {
      if (rank !== undefined) rank.state = status.state;
      return;
    }
    // The agent sends `wallSeconds` if its clock was adjusted during the run. The recorded start
    // would then give a wrong duration, so we derive it from the end time.
    const wallSeconds = status.used?.wallSeconds;
    if (wallSeconds !== undefined)
      attempt.startedAtMs &&= Math.round((status.timestamp - wallSeconds) * 1000);
    if (status.state === 'TASK_STARTING' && task.chart.value === 'starting') {
      task.message = status.message;
      this.deps.taskStore.markDirty(task);
    }
    trackGivenUp(task, status);
    if (rank === undefined) this.applyStatus(task, attempt, status);
    else this.gangs.applyStatus(task, attempt as Gang, rank, status);
    this.finishAfterLateSuccess(task);
  }

  onLateUpdate(agentId: AgentId, update: StatusUpdate): void {
    const task = this.findTask(update.attemptId);
    if (task === undefined || !recordLateUpdate(task, agentId, update)) return;
    this.deps.taskStore.changed(task, task.chart.state);
    this.finishAfterLateSuccess(task);
  }

  /**
   * Ends a waiting task whose attempt has succeeded after it was given up. If a later launch is
   * under way, we cannot know whether its command has started, so its agent's answer decides: a
   * start supersedes the success, and after a rejection we get here again.
   */
  private finishAfterLateSuccess(task: Task): void {
    const attempt = findLateSuccess(task);
    if (attempt === undefined || task.chart.isActive) return;
    restoreAsLast(task, attempt);
    const { ranks } = attempt;
    if (ranks !== undefined) {
      attempt.startedAtMs ??= Math.max(...ranks.map(({ startedAtMs }) => startedAtMs!));
      attempt.endedAtMs = Math.max(...ranks.map(({ endedAtMs }) => endedAtMs!));
      attempt.used = sumUsage(ranks);
      attempt.exitCode = 0;
    }
    const details = { atMs: attempt.endedAtMs!, exitCode: 0 };
    this.deps.lifecycle.send(task, 'LOST_ATTEMPT_FINISHED', details);
  }

  /**
   * Whether one of the agents is known to lack something that the task needs, such as its account
   * or directory, or fails its owner's tasks. If that was found after the request was queued, the
   * request did not exclude the agent.
   */
  private isAvoided(task: Task, ranks: readonly TaskPlacement[]): boolean {
    const { launches, reservationHolders } = this.deps;
    // The request of a reservation's holder is always up to date about suspect hosts.
    const isSuspect =
      !reservationHolders.has(task) &&
      ranks.some(({ agentId }) => launches.suspects.isAvoided(task.owner, agentId));
    if (isSuspect && findSuspectsConstraint(launches, task) !== undefined) return true;
    if (launches.obstacles.isEmpty) return false;
    const prerequisites = listPrerequisites(launches, task);
    return ranks.some(({ agentId }) => launches.obstacles.isAvoided(prerequisites, agentId));
  }

  private findTask(attemptId: AttemptId): Task | undefined {
    return this.deps.taskStore.get(attemptId.slice(0, attemptId.indexOf('.')) as TaskId);
  }

  /** Returns the terminal statuses of the ranks that were not launched. */
  private startAttempt(
    task: Task,
    ranks: readonly TaskPlacement[],
    series?: AttemptId,
  ): TaskStatus[] {
    const { clock, metrics, lifecycle, taskStore } = this.deps;
    const atMs = clock.wallMs();
    taskStore.writeReleaseFirst(task);
    recordEarlierAttempt(task);
    task.attempts += 1;
    const attemptId = buildAttemptId(task, task.attempts);
    const placements = ranks.map(({ agentId, hostname, machineName, nodeName, resources }) => ({
      agentId,
      hostname,
      ...(machineName !== hostname && { machineName }),
      ...(nodeName && { nodeName }),
      resources,
    }));
    const [first] = placements;
    const isAlone = task.request.gang === undefined;
    task.attempt = {
      attemptId: series ? toPrefetchedId(attemptId) : attemptId,
      ...first!,
      stagedAtMs: atMs,
      ...(series && { series }),
      ...(ranks[0]!.isRevocable && { revocable: true }),
      ...(!isAlone && {
        resources: placements.reduce((sum, { resources }) => addResources(sum, resources), NOTHING),
        ranks: placements.map((placement, rank) => ({
          attemptId: buildRankId(attemptId, rank),
          ...placement,
          state: 'TASK_STAGING' as const,
        })),
      }),
    };
    metrics.onAllocated(task, task.attempt.resources);
    metrics.count('launches');
    const rejections = ranks.flatMap((placement, rank) => this.launch(task, placement, rank) ?? []);
    lifecycle.send(task, 'LAUNCHED', { atMs });
    taskStore.writeLast(task);
    return rejections;
  }

  private launch(task: Task, placement: TaskPlacement, rank: number): TaskStatus | undefined {
    const { taskStore, launches, clock } = this.deps;
    let info: TaskInfo;
    try {
      info = toTaskInfo(task, rank, findProducers(taskStore, task).length > 0);
    } catch (error) {
      // Recovery does not check what only a launch reads: that would slow down every failover.
      return buildMasterStatus(task.attempt!.ranks?.[rank] ?? task.attempt!, clock.wallMs(), {
        state: 'TASK_ERROR',
        reason: 'REASON_TASK_INVALID',
        message: `the record ${treePaths.task(task.id)} is not valid (${error}): submit the task again`,
      });
    }
    return launches.launch(placement, info);
  }

  private applyStatus(task: Task, attempt: Attempt, status: TaskStatus): void {
    const { lifecycle } = this.deps;
    const { state } = status;
    const details = toDetails(status);
    const { atMs, exitCode, signal } = details;
    const hasStarted =
      (state === 'TASK_RUNNING' || state === 'TASK_FINISHED') && attempt.startedAtMs === undefined;
    if (hasStarted) {
      attempt.startedAtMs = atMs;
      this.recordStart(task, atMs);
    }
    const isEnd = !isLive(status);
    if (isEnd) {
      attempt.endedAtMs = atMs;
      attempt.exitCode = exitCode;
      attempt.used = status.used;
      recordReport(attempt, status);
      attempt.signal = signal;
    }
    if (isEnd && isUnfairTimeout(task, status)) {
      task.needsOwnCpus = true;
      const message = 'it reached its time limit on lent cpus, and now waits for cpus of its own';
      lifecycle.send(task, 'ATTEMPT_DRAINED', { ...details, message });
      return;
    }
    const event = toTaskEvent(task, status);
    if (event === 'ATTEMPT_REFUSED' && attempt.series !== undefined) {
      this.takeBack(task, details);
      return;
    }
    // The master kills tasks on a drained agent by itself; just wait for the terminal update.
    const isKilledByMaster = state === 'TASK_KILLING' && task.chart.value !== 'unreachable';
    if (isKilledByMaster || !lifecycle.accepts(task, event)) return;
    if (isEnd) this.deps.failedAttempts.endAttempt(task, event, details, toOrigin(attempt, status));
    else lifecycle.send(task, event, details);
  }

  /** Queues a prefetched task again at once, as if it had never been launched. */
  private takeBack(task: Task, details: TransitionDetails): void {
    task.attempts = 0;
    task.attempt = undefined;
    const { lifecycle } = this.deps;
    if (task.element !== undefined) task.element.array.array!.started -= 1;
    lifecycle.send(task, 'ATTEMPT_DRAINED', details);
    if (task.element !== undefined && !task.chart.isFinal) lifecycle.arrays.onReturned(task);
  }

  private recordStart(task: Task, atMs: number): void {
    // Only the first attempt counts. Rejected and drained attempts are refunded, so also check for
    // an earlier TASK_RUNNING.
    const isFirst = task.chart.context.attemptsLeft === task.request.retry.attempts - 1;
    if (isFirst && !task.history.some((entry) => entry.state === 'TASK_RUNNING'))
      this.deps.metrics.onStarted(task, atMs);
  }
}

/** At idle priority, a task may have had only a small part of the cpu time that its limit allows. */
function isUnfairTimeout(task: Task, { reason }: TaskStatus): boolean {
  const { request, chart } = task;
  return (
    reason === 'REASON_MAX_COMPLETION_TIME_REACHED' &&
    hasBorrowed(task) &&
    request.requeue !== false &&
    !chart.context.killRequested
  );
}
