/**
 * Launches and tracks attempts. To the master, each attempt is a Mesos task: it is launched from an
 * offer (ACCEPT) under its own id, and driven by status updates.
 */
import { assert } from '../../../../protocol/core/errors.ts';
import type { AgentId, AttemptId, TaskId } from '../../../../protocol/core/ids.ts';
import type { Offer, TaskStatus } from '../../../../protocol/frameworks/framework-events.ts';
import { fromMesos, type MesosResource } from '../../../../protocol/resources/mesos-resources.ts';
import { addResources, NOTHING } from '../../../../protocol/resources/resources.ts';
import { treePaths } from '../../../../protocol/znodes/paths.ts';
import type { CommitSlicer, WeightedSteps } from '../../../core/commit-slicer.ts';
import type { Clock } from '../../../ports/actor.ts';
import type { Scheduler, TaskInfoInput } from '../../sdk/scheduler.ts';
import { findProducers } from '../files/files.ts';
import { recordChecks } from '../model/checks.ts';
import { recordEarlierAttempt } from '../model/earlier-attempts.ts';
import { buildAttemptId, buildRankId } from '../model/identity.ts';
import {
  type Attempt,
  type Gang,
  getKillGraceMs,
  isGang,
  type Task,
  type TransitionDetails,
} from '../model/task.ts';
import type { TaskStore } from '../store/task-store.ts';
import { GangController } from './gangs.ts';
import type { MetricsCollector } from './metrics.ts';
import { toPrefetchedId } from './prefetcher.ts';
import type { ResourceRequests } from './resource-requests.ts';
import { isLive, toDetails, toTaskEvent } from './statuses.ts';
import type { TaskLifecycle, TaskObserver } from './task-lifecycle.ts';
import { getAgentNames, toTaskInfo } from './translation.ts';

const RECONCILE_BATCH_SIZE = 1000;

export interface AttemptControllerDeps {
  readonly slicer: CommitSlicer;
  readonly clock: Clock;
  readonly taskStore: TaskStore;
  readonly lifecycle: TaskLifecycle;
  readonly metrics: MetricsCollector;
  readonly scheduler: Scheduler;
  readonly requests: ResourceRequests;
  readonly observer: TaskObserver;
}

/** Unused resources are offered to other frameworks immediately. */
const NO_FILTER = { refuse_seconds: 0 };

/** The offered resources for one rank. */
interface RankOffer {
  readonly offer: Offer;
  readonly resources: readonly MesosResource[];
  /** The tasks that follow in the same allocation, as a series. */
  readonly prefetched: readonly string[];
}

/** The offers being accepted, each with the tasks to launch from it. */
type AcceptedOffers = ReadonlyMap<Offer, TaskInfoInput[]>;

export class AttemptController {
  private readonly deps: AttemptControllerDeps;
  private readonly gangs: GangController;
  /** The tasks of the current offers that cannot be launched, each with the reason. */
  private readonly invalid: [Task, string][] = [];
  /** The offers of the task whose LAUNCHED transition is in progress. */
  private launching:
    | { readonly accepted: AcceptedOffers; readonly rankOffers: readonly RankOffer[] }
    | undefined;

  constructor(deps: AttemptControllerDeps) {
    this.deps = deps;
    this.gangs = new GangController({
      ...deps,
      started: (task, _, atMs) => this.recordStart(task, atMs),
    });
  }

  /**
   * Handles an OFFERS event: starts an attempt for every request that the offers satisfy, and sends
   * one ACCEPT per offer. All offers for a gang arrive in the same event.
   */
  acceptOffers(offers: readonly Offer[]): void {
    const { taskStore, scheduler, requests, lifecycle, observer } = this.deps;
    const rankOffers = new Map<string, RankOffer[]>();
    for (const offer of offers)
      for (const { id, resources, rank, prefetched = [] } of offer.requests ?? []) {
        const ranks = rankOffers.get(id) ?? [];
        if (ranks.length === 0) rankOffers.set(id, ranks);
        ranks[rank] = { offer, resources, prefetched };
      }
    const accepted: AcceptedOffers = new Map(offers.map((offer) => [offer, []]));
    const started: Task[] = [];
    for (const [id, ranks] of rankOffers) {
      this.launching = { accepted, rankOffers: ranks };
      let series: AttemptId | undefined;
      for (const taskId of [id, ...ranks[0]!.prefetched]) {
        const task = taskStore.get(taskId as TaskId);
        if (task === undefined || !requests.fulfill(task)) continue;
        // The allocation belongs to the first task, which has been withdrawn.
        if (taskId !== id && series === undefined) {
          requests.enqueue(task);
          continue;
        }
        this.startAttempt(task, ranks, series);
        series ??= task.attempt!.attemptId;
        started.push(task);
      }
    }
    this.launching = undefined;
    for (const [offer, infos] of accepted)
      scheduler.launch([offer], infos, NO_FILTER, (result) =>
        assert(result.ok, `offer ${offer.id.value} was not accepted`),
      );
    for (const task of started) {
      observer.onTaskLaunched(task);
      lifecycle.arrays.onLaunched(task);
    }
    for (const [task, message] of this.invalid.splice(0)) {
      const atMs = this.deps.clock.wallMs();
      lifecycle.send(task, 'ATTEMPT_FAILED', { atMs, reason: 'REASON_TASK_INVALID', message });
    }
  }

  /**
   * Statechart action: adds the task's new attempt to the ACCEPT calls that `acceptOffers` is
   * preparing.
   */
  launchAttempt(task: Task): void {
    const { launching } = this;
    assert(launching !== undefined, `task ${task.id} must be launched from an offer`);
    const { accepted, rankOffers } = launching;
    const attempt = task.attempt!;
    const inputs = findProducers(this.deps.taskStore, task).length > 0;
    try {
      // Use the resources exactly as offered, because some may be reserved.
      const infos = rankOffers.map(({ offer, resources }, rank) => ({
        ...toTaskInfo(task, attempt, offer, rank, inputs),
        resources,
        ...(attempt.series && { series: attempt.series }),
      }));
      for (const [rank, info] of infos.entries()) accepted.get(rankOffers[rank]!.offer)!.push(info);
    } catch (error) {
      // Recovery does not check what only a launch reads: that would slow down every failover.
      this.invalid.push([
        task,
        `the record ${treePaths.task(task.id)} is not valid (${error}): submit the task again`,
      ]);
    }
  }

  killAttempt(task: Task): void {
    const attempt = task.attempt!;
    if (isGang(attempt)) this.gangs.killAll(task, attempt);
    else this.kill(task, attempt);
  }

  /** Passes the task's time limit and suspension on to the launches of its running attempt. */
  amend({ attempt, request }: Task): void {
    if (attempt === undefined) return;
    const { suspendedAtMs, suspendedMs, ranks } = attempt;
    const isSuspended = suspendedMs === undefined ? undefined : suspendedAtMs !== undefined;
    const limitSeconds = isSuspended ? undefined : request.timeoutSeconds;
    const seconds = limitSeconds && limitSeconds + (suspendedMs ?? 0) / 1000;
    for (const { attemptId } of ranks?.filter(isLive) ?? [attempt])
      this.deps.scheduler.amend({ value: attemptId }, seconds, isSuspended);
  }

  onStatusUpdate(status: TaskStatus): void {
    const attemptId = status.task_id.value as AttemptId;
    const task = this.deps.taskStore.get(attemptId.slice(0, attemptId.indexOf('.')) as TaskId);
    const attempt = task?.chart.isActive ? task.attempt : undefined;
    const rank = attempt?.ranks?.find((one) => one.attemptId === attemptId);
    const checked = rank ?? (attempt?.attemptId === attemptId ? attempt : undefined);
    if (checked !== undefined && recordChecks(task!, checked, status))
      this.deps.lifecycle.onCheckChanged(task!, status.state, toDetails(status));
    // The agent's clock was adjusted during the run, so derive the start time from the end time and
    // the duration.
    const wallSeconds = status.used?.wallSeconds;
    if (wallSeconds !== undefined && checked !== undefined)
      attempt!.startedAtMs &&= Math.round((status.timestamp - wallSeconds) * 1000);
    if (rank !== undefined) this.gangs.applyStatus(task!, attempt as Gang, rank, status);
    else if (attempt?.attemptId === attemptId) this.applyStatus(task!, attempt, status);
    // Kill an attempt that is no longer current, for example because its task has already ended.
    else if (isLive(status)) this.deps.scheduler.kill(status.task_id, { graceSeconds: 0 });
    this.deps.scheduler.acknowledge(status);
  }

  /** Reconciles the attempts that a previous leader recorded with the master's launches. */
  reconcile(tasks: Iterable<Task>): void {
    this.deps.slicer.run(this, this.reconcileInBatches([...tasks]));
  }

  /**
   * Reads each task's state only when its batch is sent. The master already knows the attempts
   * launched in the meantime.
   */
  private *reconcileInBatches(tasks: readonly Task[]): WeightedSteps {
    for (let from = 0; from < tasks.length; from += RECONCILE_BATCH_SIZE) {
      const ids: { value: string }[] = [];
      for (const { chart, attempt } of tasks.slice(from, from + RECONCILE_BATCH_SIZE))
        if (chart.isActive && attempt !== undefined)
          for (const rank of attempt.ranks?.filter(isLive) ?? [attempt])
            ids.push({ value: rank.attemptId });
      if (ids.length > 0) this.deps.scheduler.reconcile(ids);
      // The previous leader may have committed a change of the task, but not that of its launch.
      for (const task of tasks.slice(from, from + RECONCILE_BATCH_SIZE))
        if (task.chart.isActive && (task.changed ?? task.attempt?.suspendedMs) !== undefined)
          this.amend(task);
      yield ids.length;
    }
  }

  private startAttempt(task: Task, rankOffers: readonly RankOffer[], series?: AttemptId): void {
    const { clock, metrics, lifecycle } = this.deps;
    const atMs = clock.wallMs();
    recordEarlierAttempt(task);
    task.attempts += 1;
    const attemptId = buildAttemptId(task, task.attempts);
    const placements = rankOffers.map(({ offer, resources }) => ({
      agentId: offer.agent_id.value as AgentId,
      ...getAgentNames(offer),
      resources: fromMesos(resources),
    }));
    const [first] = placements;
    const isAlone = task.request.gang === undefined;
    task.attempt = {
      attemptId: series ? toPrefetchedId(attemptId) : attemptId,
      ...first!,
      stagedAtMs: atMs,
      ...(series && { series }),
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
    // The transition (machines/scheduling/task.ts) runs the action `launchAttempt`, defined above.
    lifecycle.send(task, 'LAUNCHED', { atMs });
    this.deps.taskStore.writeLast(task);
  }

  private applyStatus(task: Task, attempt: Attempt, status: TaskStatus): void {
    const { lifecycle, taskStore } = this.deps;
    const { state, reason } = status;
    const details = toDetails(status);
    const { atMs, exitCode, signal } = details;
    if (reason === 'REASON_RECONCILIATION') {
      // The master knows the attempt, and further changes arrive as regular updates. Only a return
      // from TASK_UNREACHABLE must be applied here: a failover may have lost that update.
      const isBack = task.chart.value === 'unreachable' && state !== 'TASK_UNREACHABLE';
      if (isBack && isLive(status))
        lifecycle.send(task, toTaskEvent(task, status), { atMs, reason });
      // The previous leader sent the kill but failed before the master persisted it.
      // Killing an ended attempt would be answered with this status again, without end.
      const needsKill = isLive(status) && state !== 'TASK_KILLING';
      if (needsKill && task.chart.state === 'TASK_KILLING') this.kill(task, attempt);
      return;
    }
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
      if (status.report !== undefined) attempt.report = status.report;
      attempt.signal = signal;
    }
    const event = toTaskEvent(task, status);
    if (event === 'ATTEMPT_REFUSED' && attempt.series !== undefined) {
      this.takeBack(task, details);
      return;
    }
    // The master kills tasks on a drained agent by itself; just wait for the terminal update.
    const isKilledByMaster = state === 'TASK_KILLING' && task.chart.value !== 'unreachable';
    if (!isKilledByMaster && lifecycle.accepts(task, event)) lifecycle.send(task, event, details);
    // A task that is being killed keeps its state when its attempt starts, but the start time must
    // be persisted.
    else if (hasStarted) taskStore.changed(task, task.chart.state);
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

  private kill(task: Task, { attemptId }: Attempt): void {
    const graceSeconds = getKillGraceMs(task) / 1000;
    const requeues = task.chart.value === 'requeueing';
    this.deps.scheduler.kill({ value: attemptId }, { graceSeconds, requeues });
  }
}
