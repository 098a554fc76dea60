/**
 * The bundled framework `tasks`, which runs what is submitted on `mz.task.submit`. To the master it
 * is an ordinary framework: it sends REQUEST for resources, launches from the resulting offers with
 * ACCEPT, and acknowledges status updates. It persists its own state (tasks, dependencies, retries)
 * in the tree.
 *
 * A task's path: api/handlers.ts → submit/submit.ts → lifecycle/task-lifecycle.ts →
 * lifecycle/resource-requests.ts (REQUEST) → lifecycle/attempts.ts (ACCEPT, status updates).
 */

import { LOCAL_USER } from '../../../protocol/auth/owners.ts';
import type { FrameworkId, TaskId } from '../../../protocol/core/ids.ts';
import {
  type FrameworkInfo,
  REQUESTED_OFFERS,
} from '../../../protocol/frameworks/framework-api.ts';
import type { Steps } from '../../../protocol/mesos/codec/long-messages.ts';
import { createSubjects, type Subjects } from '../../../protocol/nats/subjects.ts';
import {
  type BundledDeps,
  type BundledFramework,
  type BundledFrameworkFactory,
  concatWriteGroups,
  type PastAllocation,
  type WriteGroup,
} from '../../client/system/bundled-framework.ts';
import { forEachInSteps } from '../../core/time-slicer.ts';
import type { Ports } from '../../ports/actor.ts';
import type { HistoryStore } from '../../ports/history-store.ts';
import type { BundledEndpoint, EndpointHandlers } from '../../shared/scheduler/handlers.ts';
import type { Sums, TimeWindow } from '../../shared/sliding-window.ts';
import { Scheduler } from '../sdk/scheduler.ts';
import { Output } from './actions/task-io.ts';
import { createCronHandlers } from './api/cron-handlers.ts';
import { createTaskHandlers } from './api/handlers.ts';
import type { TaskServices } from './api/services.ts';
import { Notifications } from './completion/notifications.ts';
import { Waits } from './completion/waits.ts';
import { Schedules } from './cron/schedules.ts';
import { Archive } from './history/archiver.ts';
import { HistoryHealth } from './history/health.ts';
import { MemoryHistory } from './history/memory-store.ts';
import { defaultRetention, type Retention } from './history/options.ts';
import { type CopyOptions, HistoryCopy } from './history/replica.ts';
import { TaskEventPublisher } from './lifecycle/events.ts';
import { MetricsKeeper } from './lifecycle/metrics.ts';
import { ResourceRequests } from './lifecycle/resource-requests.ts';
import { TaskLife, type TaskObserver } from './lifecycle/task-lifecycle.ts';
import type { Submission } from './model/submission.ts';
import type { Task } from './model/task.ts';
import { checkSubmission } from './queries/authorization.ts';
import { readTasks, TaskRecovery } from './recovery.ts';
import { Searches } from './search/search-service.ts';
import { PastTasks } from './store/archived-tasks.ts';
import { TaskBook } from './store/task-store.ts';
import { TaskDirectories } from './submit/directories.ts';
import { secretIdsOf } from './submit/secrets.ts';
import { submitTask } from './submit/submit.ts';

const ID = 'tasks' as FrameworkId;

export interface TasksOptions extends CopyOptions {
  readonly retention?: Partial<Retention>;
}

/**
 * Called once per master, because its history replica outlives each leadership. Without a history
 * store, the replica is kept in memory.
 */
export function bundledTasks(
  ports: Ports & { readonly history?: HistoryStore },
  options: TasksOptions,
): BundledFrameworkFactory {
  const history = ports.history ?? new MemoryHistory((run) => ports.clock.after(0, run));
  const copy = new HistoryCopy({ ...ports, history }, options);
  const timeMs = Math.min(defaultRetention.timeMs, copy.bounds.timeMs);
  const retention = { ...defaultRetention, timeMs, ...options.retention };
  return {
    id: ID,
    make: (parts) => new TasksFramework(parts, copy, retention),
    preload: (reader) => readTasks(reader),
  };
}

export class TasksFramework implements BundledFramework, TaskServices, TaskObserver {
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
  readonly handlers: EndpointHandlers<BundledEndpoint>;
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
  readonly events: TaskEventPublisher;
  private readonly requests: ResourceRequests;
  private readonly recovery: TaskRecovery;
  readonly archive: Archive;
  readonly health: HistoryHealth;

  private readonly historyMs: number;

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
    this.subjects = createSubjects(deps.cluster);
    this.scheduler = new Scheduler(deps.link, {
      subscribed: () => this.life.attempts.reconcile(book.all()),
      offers: (offers) => this.life.attempts.launch(offers),
      update: (status) => this.life.attempts.update(status),
      callFailed: (call, error) =>
        log.error('scheduler call failed', { type: call.type, error: error.message }),
    });
    const { scheduler } = this;
    this.requests = new ResourceRequests(scheduler, deps.injectedBugs);
    this.events = new TaskEventPublisher(deps);
    this.output = new Output(clock, scheduler);
    this.directories = new TaskDirectories({
      clock,
      search: deps.directories,
      // The user `local` is an operator, and may run tasks under any account.
      accountOf: (owner) => (owner === LOCAL_USER ? undefined : deps.getAccount(owner)),
      spread: (task) => {
        // The task may have been launched or held in the meantime.
        if (this.requests.taskIds.has(task.id)) this.requests.enqueue(task);
      },
    });
    this.life = new TaskLife({
      clock,
      book,
      metrics,
      inspection: deps.ports.inspection,
      scheduler,
      requests: this.requests,
      events: this.events,
      observer: this,
    });
    this.recovery = new TaskRecovery({ client: deps.client, cache: deps.memory, clock, log });
    // Scheduled submissions have no client to reject: an oversized gang waits, and `explain` shows
    // why.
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
    this.handlers = { ...createTaskHandlers(this, this.subjects), ...createCronHandlers(this) };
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
    yield* forEachInSteps(tasks, (task) => {
      book.addRecovered(task);
      if (task.element !== undefined) life.arrays.recovered(task);
      if (task.array !== undefined) arrays.push(task);
      this.keeper.recovered(task);
    });
    this.schedules.recovered();
    this.notifications.recovered();
    yield* forEachInSteps(tasks, (task) => {
      if (!task.chart.isFinal) life.resume(task, this.recovery.unreadable);
    });
    for (const array of arrays) if (array.chart.isActive) life.resumeArray(array);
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
    this.requests.suppressIfIdle();
  }

  onTaskLaunched(task: Task): void {
    this.output.launched(task);
  }

  onTaskEnded(task: Task): void {
    this.notifications.ended(task);
    this.schedules.ended(task);
    this.waits.ended(task);
  }

  beforeWrites(): void {
    this.notifications.submitSenders();
    this.requests.flush();
  }

  takeChanges(): Iterable<WriteGroup> {
    const acl = this.deps.privateAcl();
    // Write a scheduled run's task before the schedule that records it.
    return concatWriteGroups([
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

  outcomes(span?: TimeWindow): Sums {
    return this.keeper.outcomes(span);
  }

  outcomesByMinute() {
    return this.keeper.outcomesByMinute();
  }

  *pastAllocations(): Generator<PastAllocation> {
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

    this.life.end();
    this.searches.end();
  }

  private secretIds(endedToo: boolean): Set<string> {
    const tasks = [...this.book.all()].filter(({ chart }) => endedToo || !chart.isFinal);
    const schedules = [...this.schedules.store.byName.values()];
    return secretIdsOf([...tasks, ...schedules.map(({ definition }) => definition.submission)]);
  }

  private *inLine(): Generator<Task> {
    for (const id of this.requests.taskIds) yield this.book.get(id)!;
  }
}
