/**
 * The attempts of the tasks, as Mesos has tasks: each is launched out of an offer under an id of its own, and lives by
 * the statuses that come for it.
 */
import { assert } from '../../../../protocol/core/errors.ts';
import type { AgentId, AttemptId, TaskId } from '../../../../protocol/core/ids.ts';
import type { Offer, TaskStatus } from '../../../../protocol/frameworks/framework-api.ts';
import type { Steps } from '../../../../protocol/mesos/codec/long-messages.ts';
import { fromMesos, type MesosResource } from '../../../../protocol/resources/entries.ts';
import { addResources, NOTHING } from '../../../../protocol/resources/resources.ts';
import { SlicedWork } from '../../../core/sliced-work.ts';
import type { Clock } from '../../../ports/actor.ts';
import type { Scheduler, TaskInfoInput } from '../../sdk/scheduler.ts';
import { suppliersOf } from '../files/files.ts';
import type { MetricsKeeper } from '../metrics.ts';
import { attemptIdOf, partIdOf } from '../submit/identity.ts';
import { whatRuns } from '../submit/translation.ts';
import type { TaskBook } from './book.ts';
import { noteChecks } from './checks.ts';
import type { TaskLife } from './life.ts';
import { type Gang, isGang, Parts } from './parts.ts';
import { eventOfStatus, factOf, isLive } from './statuses.ts';
import { type Attempt, killGraceMsOf, type Task } from './task.ts';
import { keepTry } from './tries.ts';

const RECONCILED_A_STEP = 1000;

export interface AttemptsDeps {
  readonly clock: Clock;
  readonly book: TaskBook;
  readonly life: TaskLife;
  readonly metrics: MetricsKeeper;
  readonly scheduler: Scheduler;
  /** Whether the request for it is the one that is met, and not one that was withdrawn meanwhile. */
  readonly met: (task: Task) => boolean;
  /** Its launch is accepted. */
  readonly launched: (task: Task) => void;
}

/** What is not used goes to others at once. */
const NO_FILTER = { refuse_seconds: 0 };

/** Where one part has room. */
interface Seat {
  readonly offer: Offer;
  readonly resources: readonly MesosResource[];
}

/** The offers that are being answered, and what is launched out of each. */
type Answers = ReadonlyMap<Offer, TaskInfoInput[]>;

export class Attempts {
  private readonly deps: AttemptsDeps;
  private readonly gangs: Parts;
  private readonly work: SlicedWork;
  /** Of the task whose launch is being noted. */
  private launching: { readonly answers: Answers; readonly seats: readonly Seat[] } | undefined;

  constructor(deps: AttemptsDeps) {
    this.deps = deps;
    this.work = new SlicedWork(deps.clock);
    this.gangs = new Parts({
      ...deps,
      started: (task, _, atMs) => this.noteStart(task, atMs),
    });
  }

  /** Each offer answers requests of ours; what answers a gang comes together. */
  launch(offers: readonly Offer[]): void {
    const { book, scheduler, met, launched } = this.deps;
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
      if (task === undefined || !met(task)) continue;
      this.launching = { answers, seats: ofTask };
      this.begin(task, ofTask);
      begun.push(task);
    }
    this.launching = undefined;
    for (const [offer, infos] of answers)
      scheduler.launch([offer], infos, NO_FILTER, (result) =>
        assert(result.ok, `offer ${offer.id.value} was not accepted`),
      );
    for (const task of begun) launched(task);
  }

  /** The chart says so: its attempt is launched with the offers that are being answered. */
  orderLaunch(task: Task): void {
    const { launching } = this;
    assert(launching !== undefined, `task ${task.id} is launched out of an offer`);
    const { answers, seats } = launching;
    const attempt = task.attempt!;
    const inputs = suppliersOf(this.deps.book, task).length > 0;
    // As they were offered: some may be reserved.
    for (const [rank, { offer, resources }] of seats.entries())
      answers.get(offer)!.push({ ...whatRuns(task, attempt, offer, rank, inputs), resources });
  }

  orderKill(task: Task): void {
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
    // The clock was set while it ran: its start is told by the same clock as its end.
    const wallSeconds = status.used?.wallSeconds;
    if (wallSeconds !== undefined && checked !== undefined)
      attempt!.startedAtMs &&= Math.round((status.timestamp - wallSeconds) * 1000);
    if (part !== undefined) this.gangs.take(task!, attempt as Gang, part, status);
    else if (attempt?.attemptId === attemptId) this.take(task!, attempt, status);
    // A killed attempt of a task that was decided without it, say: it is of no interest any more.
    else if (isLive(status)) this.deps.scheduler.kill(status.task_id, { graceSeconds: 0 });
    this.deps.scheduler.acknowledge(status);
  }

  /** Those that a former leadership has noted: whether the master has them too, it says itself. */
  reconcile(tasks: Iterable<Task>): void {
    this.work.begin('reconcile', this.askFor([...tasks]));
  }

  end(): void {
    this.work.end();
  }

  /** Each as it is when its turn comes: what this leadership has launched meanwhile, the master has. */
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
      // It is known, and what happens to it comes as an update of its own. What a leadership that ended in between had
      // noted here, and not there, does not come again.
      const isBack = task.chart.value === 'unreachable' && state !== 'TASK_UNREACHABLE';
      if (isBack && isLive(status)) life.send(task, eventOfStatus(task, status), { atMs, reason });
      // The order was given under a leader that has gone before it had the tree's word for it.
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
    // The master kills what has to leave a drained agent: nothing to do but to wait for the end.
    const isWaited = state === 'TASK_KILLING' && task.chart.value !== 'unreachable';
    if (!isWaited && life.knows(task, event)) life.send(task, event, fact);
    // A task that is being killed stays so when its attempt reports that it has started.
    else if (hasStarted) book.changed(task, task.chart.state);
  }

  private noteStart(task: Task, atMs: number): void {
    // Refused attempts do not count: they were given back. So were drained ones, of which the first counted.
    const isFirst = task.chart.context.attemptsLeft === task.request.retry.attempts - 1;
    if (isFirst && !task.history.some((entry) => entry.state === 'TASK_RUNNING'))
      this.deps.metrics.taskStarted(task, atMs);
  }

  private kill(task: Task, { attemptId }: Attempt): void {
    const graceSeconds = killGraceMsOf(task) / 1000;
    this.deps.scheduler.kill({ value: attemptId }, { graceSeconds });
  }
}
