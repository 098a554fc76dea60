/**
 * Launches and tracks attempts. To the master, each attempt is a Mesos task: it is launched from an
 * offer (ACCEPT) under its own id, and driven by status updates.
 */
import { assert } from '../../../../protocol/core/errors.ts';
import type { AgentId, AttemptId, TaskId } from '../../../../protocol/core/ids.ts';
import type { Offer, TaskStatus } from '../../../../protocol/frameworks/framework-api.ts';
import type { Steps } from '../../../../protocol/mesos/codec/long-messages.ts';
import { fromMesos, type MesosResource } from '../../../../protocol/resources/mesos-resources.ts';
import { addResources, NOTHING } from '../../../../protocol/resources/resources.ts';
import { TimeSlicer } from '../../../core/time-slicer.ts';
import type { Clock } from '../../../ports/actor.ts';
import type { Scheduler, TaskInfoInput } from '../../sdk/scheduler.ts';
import { suppliersOf } from '../files/files.ts';
import { noteChecks } from '../model/checks.ts';
import { keepTry } from '../model/earlier-attempts.ts';
import { attemptIdOf, partIdOf } from '../model/identity.ts';
import { type Attempt, type Gang, isGang, killGraceMsOf, type Task } from '../model/task.ts';
import type { TaskBook } from '../store/task-store.ts';
import { Parts } from './gangs.ts';
import type { MetricsKeeper } from './metrics.ts';
import type { ResourceRequests } from './resource-requests.ts';
import { eventOfStatus, factOf, isLive } from './statuses.ts';
import type { TaskLife, TaskObserver } from './task-lifecycle.ts';
import { whatRuns } from './translation.ts';

const RECONCILED_A_STEP = 1000;

export interface AttemptsDeps {
  readonly clock: Clock;
  readonly book: TaskBook;
  readonly life: TaskLife;
  readonly metrics: MetricsKeeper;
  readonly scheduler: Scheduler;
  readonly requests: ResourceRequests;
  readonly observer: TaskObserver;
}

/** Unused resources are offered to other frameworks immediately. */
const NO_FILTER = { refuse_seconds: 0 };

/** The offered resources for one rank. */
interface Seat {
  readonly offer: Offer;
  readonly resources: readonly MesosResource[];
}

/** The offers being accepted, each with the tasks to launch from it. */
type Answers = ReadonlyMap<Offer, TaskInfoInput[]>;

export class Attempts {
  private readonly deps: AttemptsDeps;
  private readonly gangs: Parts;
  private readonly work: TimeSlicer;
  /** The offers of the task whose LAUNCHED transition is in progress. */
  private launching: { readonly answers: Answers; readonly seats: readonly Seat[] } | undefined;

  constructor(deps: AttemptsDeps) {
    this.deps = deps;
    this.work = new TimeSlicer(deps.clock);
    this.gangs = new Parts({
      ...deps,
      started: (task, _, atMs) => this.noteStart(task, atMs),
    });
  }

  /**
   * Handles an OFFERS event: starts an attempt for every request that the offers satisfy, and sends
   * one ACCEPT per offer. All offers for a gang arrive in the same event.
   */
  launch(offers: readonly Offer[]): void {
    const { book, scheduler, requests, life, observer } = this.deps;
    const seats = new Map<string, Seat[]>();
    for (const offer of offers)
      for (const { id, resources, rank } of offer.requests ?? []) {
        const ofTask = seats.get(id) ?? [];
        if (ofTask.length === 0) seats.set(id, ofTask);
        ofTask[rank] = { offer, resources };
      }
    const answers: Answers = new Map(offers.map((offer) => [offer, []]));
    const begun: Task[] = [];
    for (const [id, ofTask] of seats) {
      const task = book.get(id as TaskId);
      if (task === undefined || !requests.fulfill(task)) continue;
      this.launching = { answers, seats: ofTask };
      this.begin(task, ofTask);
      begun.push(task);
    }
    this.launching = undefined;
    for (const [offer, infos] of answers)
      scheduler.launch([offer], infos, NO_FILTER, (result) =>
        assert(result.ok, `offer ${offer.id.value} was not accepted`),
      );
    for (const task of begun) {
      observer.onTaskLaunched(task);
      life.arrays.launched(task);
    }
  }

  /**
   * Statechart action: adds the task's new attempt to the ACCEPT calls that `acceptOffers` is
   * preparing.
   */
  launchAttempt(task: Task): void {
    const { launching } = this;
    assert(launching !== undefined, `task ${task.id} must be launched from an offer`);
    const { answers, seats } = launching;
    const attempt = task.attempt!;
    const inputs = suppliersOf(this.deps.book, task).length > 0;
    // Use the resources exactly as offered, because some may be reserved.
    for (const [rank, { offer, resources }] of seats.entries())
      answers.get(offer)!.push({ ...whatRuns(task, attempt, offer, rank, inputs), resources });
  }

  killAttempt(task: Task): void {
    const attempt = task.attempt!;
    if (isGang(attempt)) this.gangs.killAll(task, attempt);
    else this.kill(task, attempt);
  }

  update(status: TaskStatus): void {
    const attemptId = status.task_id.value as AttemptId;
    const task = this.deps.book.get(attemptId.slice(0, attemptId.indexOf('.')) as TaskId);
    const attempt = task?.chart.isActive ? task.attempt : undefined;
    const part = attempt?.parts?.find((one) => one.attemptId === attemptId);
    const checked = part ?? (attempt?.attemptId === attemptId ? attempt : undefined);
    if (checked !== undefined && noteChecks(task!, checked, status))
      this.deps.life.checked(task!, status.state, factOf(status));
    // The agent's clock was adjusted during the run, so derive the start time from the end time and
    // the duration.
    const wallSeconds = status.used?.wallSeconds;
    if (wallSeconds !== undefined && checked !== undefined)
      attempt!.startedAtMs &&= Math.round((status.timestamp - wallSeconds) * 1000);
    if (part !== undefined) this.gangs.take(task!, attempt as Gang, part, status);
    else if (attempt?.attemptId === attemptId) this.take(task!, attempt, status);
    // Kill an attempt that is no longer current, for example because its task has already ended.
    else if (isLive(status)) this.deps.scheduler.kill(status.task_id, { graceSeconds: 0 });
    this.deps.scheduler.acknowledge(status);
  }

  /** Reconciles the attempts that a previous leader recorded with the master's launches. */
  reconcile(tasks: Iterable<Task>): void {
    this.work.begin('reconcile', this.askFor([...tasks]));
  }

  end(): void {
    this.work.end();
  }

  /**
   * Reads each task's state only when its batch is sent. The master already knows the attempts
   * launched in the meantime.
   */
  private *askFor(tasks: readonly Task[]): Steps<void> {
    for (let from = 0; from < tasks.length; from += RECONCILED_A_STEP) {
      const ids: { value: string }[] = [];
      for (const { chart, attempt } of tasks.slice(from, from + RECONCILED_A_STEP))
        if (chart.isActive && attempt !== undefined)
          for (const part of attempt.parts?.filter(isLive) ?? [attempt])
            ids.push({ value: part.attemptId });
      if (ids.length > 0) this.deps.scheduler.reconcile(ids);
      yield;
    }
  }

  private begin(task: Task, seats: readonly Seat[]): void {
    const { clock, metrics, life } = this.deps;
    const atMs = clock.wallMs();
    keepTry(task);
    task.attempts += 1;
    const attemptId = attemptIdOf(task, task.attempts);
    const places = seats.map(({ offer, resources }) => ({
      agentId: offer.agent_id.value as AgentId,
      hostname: offer.hostname,
      resources: fromMesos(resources),
    }));
    const [first] = places;
    const isAlone = task.request.gang === undefined;
    task.attempt = {
      attemptId,
      ...first!,
      stagedAtMs: atMs,
      ...(!isAlone && {
        resources: places.reduce((sum, { resources }) => addResources(sum, resources), NOTHING),
        parts: places.map((place, rank) => ({
          attemptId: partIdOf(attemptId, rank),
          ...place,
          state: 'TASK_STAGING' as const,
        })),
      }),
    };
    metrics.allocated(task, task.attempt.resources);
    metrics.count('launches');
    life.send(task, 'LAUNCHED', { atMs });
    this.deps.book.writeLast(task);
  }

  private take(task: Task, attempt: Attempt, status: TaskStatus): void {
    const { life, book } = this.deps;
    const { state, reason } = status;
    const fact = factOf(status);
    const { atMs, exitCode, signal } = fact;
    if (reason === 'REASON_RECONCILIATION') {
      // The master knows the attempt, and further changes arrive as regular updates. Only a return
      // from TASK_UNREACHABLE must be applied here: a failover may have lost that update.
      const isBack = task.chart.value === 'unreachable' && state !== 'TASK_UNREACHABLE';
      if (isBack && isLive(status)) life.send(task, eventOfStatus(task, status), { atMs, reason });
      // The previous leader sent the kill but failed before the master persisted it.
      if (state !== 'TASK_KILLING' && task.chart.state === 'TASK_KILLING') this.kill(task, attempt);
      return;
    }
    const hasStarted =
      (state === 'TASK_RUNNING' || state === 'TASK_FINISHED') && attempt.startedAtMs === undefined;
    if (hasStarted) {
      attempt.startedAtMs = atMs;
      this.noteStart(task, atMs);
    }
    const isEnd = !isLive(status);
    if (isEnd) {
      attempt.endedAtMs = atMs;
      attempt.exitCode = exitCode;
      attempt.used = status.used;
      attempt.signal = signal;
    }
    const event = eventOfStatus(task, status);
    // The master kills tasks on a drained agent by itself; just wait for the terminal update.
    const isWaited = state === 'TASK_KILLING' && task.chart.value !== 'unreachable';
    if (!isWaited && life.knows(task, event)) life.send(task, event, fact);
    // A task that is being killed keeps its state when its attempt starts, but the start time must
    // be persisted.
    else if (hasStarted) book.changed(task, task.chart.state);
  }

  private noteStart(task: Task, atMs: number): void {
    // Only the first attempt counts. Rejected and drained attempts are refunded, so also check for
    // an earlier TASK_RUNNING.
    const isFirst = task.chart.context.attemptsLeft === task.request.retry.attempts - 1;
    if (isFirst && !task.history.some((entry) => entry.state === 'TASK_RUNNING'))
      this.deps.metrics.taskStarted(task, atMs);
  }

  private kill(task: Task, { attemptId }: Attempt): void {
    const graceSeconds = killGraceMsOf(task) / 1000;
    this.deps.scheduler.kill({ value: attemptId }, { graceSeconds });
  }
}
