/**
 * The bundled framework `tasks`: it runs what is submitted on `mz.task.submit`. For the master it is a framework as any
 * other: it asks for resources by REQUEST, launches out of the offers that answer, and acknowledges what it is told.
 * What it has promised (tasks, dependencies, retries) it keeps in the tree itself.
 */

import { LOCAL_USER } from '../../../protocol/auth/owners.ts';
import { roleProblem } from '../../../protocol/cluster/role-names.ts';
import { encode } from '../../../protocol/core/codec.ts';
import type { FrameworkId, TaskId } from '../../../protocol/core/ids.ts';
import { limits } from '../../../protocol/core/limits.ts';
import {
  type FrameworkInfo,
  REQUESTED_OFFERS,
} from '../../../protocol/frameworks/framework-api.ts';
import type { Steps } from '../../../protocol/mesos/codec/long-messages.ts';
import { type Subjects, subjectsOf } from '../../../protocol/nats/subjects.ts';
import type { TaskEvent } from '../../../protocol/tasks/task-api.ts';
import { inSteps } from '../../core/sliced-work.ts';
import type { Ports } from '../../ports/actor.ts';
import type { HistoryStore } from '../../ports/history-store.ts';
import type { Span, Sums } from '../../shared/recent-sums.ts';
import type {
  BundledDeps,
  BundledFramework,
  BundledMaker,
  PastHolding,
  Route,
  WriteGroup,
} from '../../shared/scheduler/bundled.ts';
import { oneAfterAnother } from '../../shared/scheduler/bundled.ts';
import { type RequestInput, Scheduler } from '../sdk/scheduler.ts';
import { killTask } from './actions/kill.ts';
import { Output } from './api/output.ts';
import { checkSubmission } from './api/rights.ts';
import { routesOf } from './api/routes.ts';
import { routesOfSchedules } from './cron/routes.ts';
import { Schedules } from './cron/schedules.ts';
import { Notifications } from './endings/notifications.ts';
import { Waits } from './endings/waits.ts';
import { Archive } from './history/archive.ts';
import { type CopyOptions, HistoryCopy } from './history/copy.ts';
import { HistoryHealth } from './history/health.ts';
import { MemoryHistory } from './history/memory-store.ts';
import { PastTasks } from './history/records.ts';
import { MetricsKeeper } from './metrics.ts';
import { Arrays } from './model/arrays.ts';
import { Attempts } from './model/attempts.ts';
import { TaskBook } from './model/book.ts';
import { TaskLife } from './model/life.ts';
import { submittedAs, type Task } from './model/task.ts';
import { defaultRetention, type Retention } from './options.ts';
import { readTasks, TaskRecovery } from './recovery.ts';
import { Searches } from './search/searches.ts';
import { TaskDirectories } from './submit/directories.ts';
import { secretIdsOf } from './submit/secrets.ts';
import { type Submission, submitTask } from './submit/submit.ts';
import { whenAndWhere } from './submit/translation.ts';

const ID = 'tasks' as FrameworkId;

export interface TasksOptions extends CopyOptions {
  readonly retention?: Partial<Retention>;
}

/** Once for each master: its copy of the history outlives its leaderships. Without a store that is kept in memory. */
export function bundledTasks(
  ports: Ports & { readonly history?: HistoryStore },
  options: TasksOptions,
): BundledMaker {
  const history = ports.history ?? new MemoryHistory((run) => ports.clock.after(0, run));
  const copy = new HistoryCopy({ ...ports, history }, options);
  const timeMs = Math.min(defaultRetention.timeMs, copy.bounds.timeMs);
  const retention = { ...defaultRetention, timeMs, ...options.retention };
  return {
    id: ID,
    make: (parts) => new TasksFramework(parts, copy, retention),
    readAhead: (reader) => readTasks(reader),
  };
}

export class TasksFramework implements BundledFramework {
  readonly id = ID;
  readonly info: FrameworkInfo = {
    user: '',
    name: 'tasks',
    failover_timeout: 0,
    capabilities: [
      { type: REQUESTED_OFFERS },
      { type: 'PARTITION_AWARE' },
      { type: 'TASK_KILLING_STATE' },
    ],
  };
  readonly routes: readonly Route[];
  readonly deps: BundledDeps;
  readonly book = new TaskBook();
  readonly keeper: MetricsKeeper;
  readonly life: TaskLife;
  readonly output: Output;
  readonly scheduler: Scheduler;
  readonly directories: TaskDirectories;
  readonly schedules: Schedules;
  readonly waits: Waits;
  readonly searches: Searches;
  private readonly notifications: Notifications;
  private readonly subjects: Subjects;
  readonly arrays: Arrays;
  private readonly attempts: Attempts;
  private readonly recovery: TaskRecovery;
  readonly archive: Archive;
  readonly health: HistoryHealth;
  /** Tasks whose request the master has, or will have at the end of the turn. */
  private readonly asked = new Set<TaskId>();
  private requests = new Map<TaskId, RequestInput>();
  private withdrawn: TaskId[] = [];
  private isSuppressed = false;
  private readonly historyMs: number;
  /** Of the last event: the next one is mostly for the same owner. */
  private told: { readonly owner: string; readonly subjects: Subjects } | undefined;

  constructor(deps: BundledDeps, copy: HistoryCopy, retention: Retention) {
    const { clock, log } = deps.ports;
    const { book } = this;
    const metrics = new MetricsKeeper(clock);
    this.keeper = metrics;
    this.historyMs = copy.bounds.timeMs;
    this.deps = deps;
    book.past = new PastTasks(copy.store, (id) => book.get(id));
    const archiving = { bundled: deps, book, copy, retention, metrics };
    this.archive = new Archive(archiving);
    this.health = new HistoryHealth(archiving, this.archive);
    this.subjects = subjectsOf(deps.cluster);
    this.scheduler = new Scheduler(deps.link, {
      subscribed: () => this.attempts.reconcile(book.all()),
      offers: (offers) => this.attempts.launch(offers),
      update: (status) => this.attempts.update(status),
      callFailed: (call, error) =>
        log.error('call of the framework failed', { type: call.type, error: error.message }),
    });
    const { scheduler } = this;
    this.output = new Output(clock, scheduler);
    this.directories = new TaskDirectories({
      clock,
      search: deps.directories,
      // He is an operator, and may name another account.
      accountOf: (owner) => (owner === LOCAL_USER ? undefined : deps.accountOf(owner)),
      spread: (task) => {
        // It may have been launched or held meanwhile.
        if (this.asked.has(task.id)) this.joinLine(task);
      },
    });
    this.life = new TaskLife({
      clock,
      book,
      metrics,
      inspection: deps.ports.inspection,
      tell: (event, owner) => this.tell(event, owner),
      joinLine: (task) => this.joinLine(task),
      leaveLine: (task) => this.leaveLine(task),
      // Of an array its elements are launched.
      orderLaunch: (task) => {
        if (task.array === undefined) this.attempts.orderLaunch(task);
      },
      orderKill: (task) => {
        if (task.array === undefined) this.attempts.orderKill(task);
        else this.stopArray(task);
      },
      // Killed before one of its elements had started, or what it depends on has failed.
      arrayEnded: (task) => this.stopArray(task),
      concluded: (task) => {
        this.notifications.ended(task);
        this.schedules.ended(task);
        this.waits.ended(task);
      },
      elementEnded: (task) => this.arrays.ended(task),
    });
    this.arrays = new Arrays({ clock, book, life: this.life });
    this.attempts = new Attempts({
      clock,
      book,
      life: this.life,
      metrics,
      scheduler,
      met: (task) => this.asked.delete(task.id),
      launched: (task) => {
        this.output.launched(task);
        this.arrays.launched(task);
      },
    });
    this.recovery = new TaskRecovery({ client: deps.client, memory: deps.memory, clock, log });
    // Nobody is there to be told that a gang is too large: it waits, and `explain` says why.
    const submit = (submission: Submission) =>
      submitTask({ ...deps.ports, book, life: this.life, whyNever: () => undefined }, submission);
    this.schedules = new Schedules({
      client: deps.client,
      clock,
      log,
      book,
      submit: (submission) => {
        checkSubmission(deps, book, submission);
        return submit(submission);
      },
    });
    this.notifications = new Notifications(book, submit);
    this.waits = new Waits(clock, book);
    this.searches = new Searches({ book, scheduler, clock, random: deps.ports.random });
    this.routes = [...routesOf(this, this.subjects), ...routesOfSchedules(this, this.subjects)];
  }

  recover(ready: () => void): void {
    this.schedules.store.recover(() =>
      this.recovery.start(this.archive.accounts, (...found) => this.takeUp(...found), ready),
    );
  }

  private *takeUp(tasks: readonly Task[], orphans: readonly TaskId[]): Steps<void> {
    const { book, life } = this;
    const arrays: Task[] = [];
    book.skipOrders(this.archive.accounts.numbersUpTo);
    for (const id of orphans) book.removeOrphan(id);
    yield* inSteps(tasks, (task) => {
      book.addRecovered(task);
      if (task.element !== undefined) this.arrays.recovered(task);
      if (task.array !== undefined) arrays.push(task);
      this.keeper.recovered(task);
    });
    this.schedules.recovered();
    this.notifications.recovered();
    yield* inSteps(tasks, (task) => {
      if (!task.chart.isFinal) life.resume(task, this.recovery.unreadable);
    });
    for (const array of arrays) if (array.chart.isActive) this.resumeArray(array);
    life.recovered();
    this.deps.secrets.watchUse({
      keptMs: this.historyMs,
      ids: ({ endedToo }) => this.secretIds(endedToo),
    });
    this.deps.ports.log.info('tasks recovered', { tasks: book.size, live: book.liveCount });
  }

  tick(): void {
    this.life.tick();
    this.output.tick();
    this.schedules.tick();
    this.waits.tick();
    this.directories.tick(this.inLine());
    this.archive.tick();
    this.health.tick();
    this.book.past?.tick();
    // From time to time, so that a short pause between two tasks is no suppression.
    if (this.asked.size > 0 || this.isSuppressed) return;
    this.isSuppressed = true;
    this.scheduler.suppress();
  }

  beforeWrites(): void {
    this.notifications.submitSenders();
    if (this.withdrawn.length > 0 || this.requests.size > 0) {
      this.scheduler.request([...this.requests.values()], this.withdrawn);
      this.requests = new Map();
      this.withdrawn = [];
    }
    if (this.asked.size === 0 || !this.isSuppressed) return;
    this.isSuppressed = false;
    this.scheduler.revive();
  }

  takeChanges(): Iterable<WriteGroup> {
    const acl = this.deps.privateAcl();
    // The task of a run before the schedule that notes it.
    return oneAfterAnother([
      this.book.takeChanges(acl),
      this.schedules.store.takeChanges(acl, this.deps.acl),
      this.archive.takeChanges(),
    ]);
  }

  warnings(): readonly string[] {
    return this.health.warnings();
  }

  metrics() {
    return this.keeper.report();
  }

  outcomes(span?: Span): Sums {
    return this.keeper.outcomes(span);
  }

  outcomesByMinute() {
    return this.keeper.outcomesByMinute();
  }

  *pastHoldings(): Generator<PastHolding> {
    for (const { request, attempt, endedAtMs } of this.book.ended()) {
      if (attempt === undefined) continue;
      const { resources, stagedAtMs: fromMs } = attempt;
      yield { role: request.queue, resources, fromMs, toMs: attempt.endedAtMs ?? endedAtMs! };
    }
  }

  taskWithVolume(name: string, of: string): string | undefined {
    for (const { id, owner, chart, request } of this.book.all())
      if (!chart.isFinal && owner === of && request.volumes?.some((one) => one.name === name))
        return id;
    return undefined;
  }

  hasLiveTasks(): boolean {
    return this.book.liveCount > 0;
  }

  countByState() {
    return this.book.countByState();
  }

  end(): void {
    this.recovery.cancel();
    this.schedules.store.cancel();
    this.archive.end();
    this.attempts.end();
    this.life.end();
    this.searches.end();
  }

  publishEvent(event: TaskEvent, owner: string): void {
    this.deps.ports.transport.publish(this.subjectOf(event, owner), encode(event, 'json'));
  }

  private tell(event: TaskEvent, owner: string): void {
    const bytes = encode(event, 'json');
    const subject = this.subjectOf(event, owner);
    this.deps.afterwards(() => this.deps.ports.transport.publish(subject, bytes));
  }

  private subjectOf({ taskId }: TaskEvent, owner: string): string {
    if (this.told?.owner !== owner)
      this.told = { owner, subjects: subjectsOf(this.deps.cluster, owner) };
    return this.told.subjects.taskEvents(taskId as TaskId);
  }

  /** Its elements may all have ended while nobody led. */
  private resumeArray(array: Task): void {
    if (array.chart.value === 'killing') this.stopArray(array);
    else this.arrays.goOn(array);
  }

  private stopArray(array: Task): void {
    const { clock } = this.deps.ports;
    this.arrays.stop(array, (element) =>
      killTask({ clock, life: this.life }, element, array.array!.killGraceSeconds),
    );
  }

  private secretIds(endedToo: boolean): Set<string> {
    const tasks = [...this.book.all()].filter(({ chart }) => endedToo || !chart.isFinal);
    const schedules = [...this.schedules.store.byName.values()];
    return secretIdsOf([...tasks, ...schedules.map(({ definition }) => definition.submission)]);
  }

  private *inLine(): Generator<Task> {
    for (const id of this.asked) yield this.book.get(id)!;
  }

  private joinLine(task: Task): void {
    if (task.array !== undefined) {
      this.arrays.goOn(task);
      return;
    }
    const { id, order, request, element } = task;
    if (roleProblem(request.queue) !== undefined)
      this.deps.ports.log.warn('queue is no role: the task waits in the default one', {
        taskId: id,
        queue: request.queue,
      });
    this.asked.add(id);
    // Elements of one array stand one behind the other.
    const place = element === undefined ? order : order + element.position / limits.arrayElements;
    const wanted = whenAndWhere(task, submittedAs(task).directoryAgents);
    // All are of a kind of their own then, and near to nobody.
    if (this.deps.planted.has('kind-not-told')) wanted.kind = id;
    this.requests.set(id, { id, order: place, ...wanted });
  }

  private leaveLine({ id }: Task): void {
    // One that was met is not there to be withdrawn.
    if (!this.asked.delete(id)) return;
    if (!this.requests.delete(id)) this.withdrawn.push(id);
  }
}
