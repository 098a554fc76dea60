/** Creates the components of the framework `tasks` for one leadership, and connects them. */

import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { createSubjects, type Subjects } from '#protocol/nats/subjects.ts';
import type { BundledDeps } from '../../client/system/bundled-framework.ts';
import { TimeSlicer } from '../../core/time-slicer.ts';
import { toHolder } from '../../shared/auth/shared-limit.ts';
import type { BundledEndpoint, EndpointHandlers } from '../../shared/scheduler/handlers.ts';
import { requireSecrets } from '../services/needs/secrets.ts';
import { ServicesFramework } from '../services/services-framework.ts';
import { TaskIo } from './actions/task-io.ts';
import { createCallHandlers } from './api/call-handlers.ts';
import type { TaskComponents } from './api/components.ts';
import { createCronHandlers } from './api/cron-handlers.ts';
import { createTaskHandlers } from './api/handlers.ts';
import { createInstanceTasks } from './api/instance-tasks.ts';
import { acceptOwnJobRequests } from './api/own-job.ts';
import { createStepSubmitter } from './api/step-submitter.ts';
import { acceptTaskNumbers } from './api/task-numbers.ts';
import { createWorkflowHandlers } from './api/workflow-handlers.ts';
import { ArchivedCalls } from './blocks/archived-calls.ts';
import { CallDispatcher } from './calls/dispatcher.ts';
import { explainCall } from './calls/explain.ts';
import { NotificationController } from './completion/notifications.ts';
import { WaitRegistry } from './completion/waits.ts';
import { ApplicationSchedules } from './cron/declared.ts';
import { CronScheduler } from './cron/schedules.ts';
import { EndRequests } from './ends/requests.ts';
import { EndSequence } from './ends/sequence.ts';
import { Archiver } from './history/archiver.ts';
import { CallStoreLimit } from './history/call-limit.ts';
import { HistoryHealth } from './history/health.ts';
import type { Retention } from './history/options.ts';
import type { HistoryReplica } from './history/replica.ts';
import { UseTracker } from './history/use-tracker.ts';
import { ImageTasks } from './image-tasks.ts';
import { AttemptController } from './lifecycle/attempts.ts';
import { TaskEventPublisher } from './lifecycle/events.ts';
import { FailedAttempts } from './lifecycle/failed-attempts.ts';
import { MetricsCollector } from './lifecycle/metrics.ts';
import { ReservationHolders } from './lifecycle/reservation-holders.ts';
import { hasRequest, ResourceRequests } from './lifecycle/resource-requests.ts';
import { TaskLifecycle, type TaskObserver } from './lifecycle/task-lifecycle.ts';
import { isRun, type RunTask } from './model/calls.ts';
import type { Submission } from './model/submission.ts';
import type { Task } from './model/task.ts';
import { HeldTasks } from './queries/held-tasks.ts';
import { TaskRecovery } from './recovery.ts';
import { SearchService } from './search/search-service.ts';
import { SourceUses } from './source-uses.ts';
import { ArchivedTasks } from './store/archived-tasks.ts';
import { FunctionStore } from './store/function-store.ts';
import { SegmentLog } from './store/segment-log.ts';
import { TaskEncryption } from './store/task-encryption.ts';
import { TaskStore } from './store/task-store.ts';
import type { Stores } from './stores.ts';
import { Admission } from './submit/admission.ts';
import { CallSubmitter } from './submit/calls.ts';
import { TaskDirectories } from './submit/directories.ts';
import type { Entrance } from './submit/entrances.ts';
import { submitTask } from './submit/submit.ts';
import { RunController } from './workflows/run-controller.ts';
import { explainRun } from './workflows/views.ts';

export class WiredComponents implements TaskComponents, TaskObserver {
  readonly attempts: AttemptController;
  readonly handlers: EndpointHandlers<BundledEndpoint>;
  readonly deps: BundledDeps;
  readonly getHolder = (owner: string) => toHolder(this.deps.getCaller(owner));
  readonly taskStore = new TaskStore(this.getHolder);
  readonly admission: Admission;
  readonly metricsCollector: MetricsCollector;
  readonly lifecycle: TaskLifecycle;
  readonly output: TaskIo;
  readonly directories: TaskDirectories;
  readonly schedules: CronScheduler;
  readonly waits: WaitRegistry;
  readonly ends: EndSequence;
  readonly endRequests: EndRequests;
  readonly searches: SearchService;
  readonly scans: TimeSlicer;
  readonly services: ServicesFramework;
  readonly notifications: NotificationController;
  private readonly subjects: Subjects;
  readonly events: TaskEventPublisher;
  readonly requests: ResourceRequests;
  readonly failedAttempts: FailedAttempts;
  readonly reservationHolders: ReservationHolders;
  readonly imageTasks: ImageTasks;
  readonly stores: Stores;
  readonly sourceUses: SourceUses;
  readonly lookUpSource: TaskComponents['lookUpSource'] = (named) => this.sourceUses.lookUp(named);
  readonly heldTasks = new HeldTasks();
  readonly recovery: TaskRecovery;
  readonly encryption: TaskEncryption;
  readonly uses: UseTracker;
  readonly archiver: Archiver;
  readonly health: HistoryHealth;
  readonly callStoreLimit: CallStoreLimit;
  readonly functions = new FunctionStore();
  readonly calls: CallDispatcher;
  readonly runs: RunController;
  readonly explainDeps: TaskComponents['explainDeps'];
  readonly callSubmitter: CallSubmitter;
  readonly segments: SegmentLog;

  readonly historyMs: number;

  constructor(
    deps: BundledDeps,
    replica: HistoryReplica,
    retention: Retention,
    listBuckets: () => Iterable<string>,
  ) {
    const { clock, log, random } = deps.ports;
    const { taskStore, functions, getHolder } = this;
    const metrics = new MetricsCollector(clock);
    this.metricsCollector = metrics;
    this.historyMs = replica.historyLimits.fullMs;
    this.deps = deps;
    taskStore.archived = new ArchivedTasks(replica.store, deps.cipher, (id) => taskStore.get(id));
    taskStore.archivedCalls = new ArchivedCalls(replica.blocks, replica.store, deps.seal);
    const getByNumber = (number: number) => taskStore.getByNumber(number);
    const wasteLengthMax = retention.segmentWasteLength;
    this.segments = new SegmentLog({ seal: deps.seal, random, wasteLengthMax, getByNumber });
    this.uses = new UseTracker(deps, taskStore, this.historyMs);
    const reportUse = () => {
      const live = this.uses.listLive();
      return { ...this.uses.report(this.historyMs, live), live };
    };
    const { segments } = this;
    const archiverDeps = {
      bundled: deps,
      reportUse,
      taskStore,
      replica,
      retention,
      metrics,
      segments,
    };
    this.archiver = new Archiver(archiverDeps);
    this.health = new HistoryHealth(archiverDeps, this.archiver);
    this.callStoreLimit = new CallStoreLimit(replica, this.archiver, getHolder);
    taskStore.requireCompleteHistory = () => this.health.requireComplete();
    this.subjects = createSubjects(deps.cluster);
    this.requests = new ResourceRequests(deps.launches, clock);
    taskStore.changeListeners.push((task) => this.requests.lostTasks.onTaskChanged(task));
    taskStore.changeListeners.push((task) => this.heldTasks.onTaskChanged(task));
    this.imageTasks = new ImageTasks(deps.serviceHost);
    taskStore.changeListeners.push((task) => this.imageTasks.onTaskChanged(task));
    this.ends = new EndSequence(deps, taskStore);
    this.events = new TaskEventPublisher(deps, (number) => this.ends.positions.format(number));
    this.output = new TaskIo(clock, deps.launches.relay);
    this.directories = new TaskDirectories({
      clock,
      slicer: deps.slicer,
      search: deps.directories,
      launches: deps.launches,
      // The user `local` is an operator, and may run tasks under any account.
      getAccount: (owner) => (owner === LOCAL_USER ? undefined : deps.getAccount(owner)),
      onMoreAgents: (task) => {
        const submitted = task.element?.array ?? task;
        if (submitted.directoryMarker && !task.chart.isFinal) taskStore.markDirty(submitted);
        // The task may have been launched or held in the meantime. Otherwise we replace its request
        // with one that also allows the new agents.
        if (hasRequest(task)) this.requests.enqueue(task);
        // An array has no request of its own, so we replace those of its queued elements.
        for (const other of task.array ? this.requests.tasksWithDirectory : [])
          if (other.element?.array === task) this.requests.enqueue(other);
      },
    });
    taskStore.changeListeners.push((task) => this.directories.onTaskChanged(task));
    const callDeps = { ...deps, taskStore, functions, metrics, getHolder };
    const getLifecycle = () => this.lifecycle;
    const submitStep = createStepSubmitter(this, (submission) => submitAs('step')(submission));
    const runs = new RunController({ ...callDeps, getLifecycle, submitStep });
    this.runs = runs;
    const findStranded = runs.index.findStranded.bind(runs.index);
    this.calls = new CallDispatcher({ ...callDeps, getLifecycle, runs, findStranded });
    const lifecycleDeps = {
      clock,
      random,
      calls: this.calls,
      defersKill: (task: RunTask) => runs.defersKill(task),
      client: deps.client,
      slicer: deps.slicer,
      taskStore,
      metrics,
      inspection: deps.ports.inspection,
      launches: deps.launches,
      requests: this.requests,
      events: this.events,
      ends: this.ends,
      observer: this,
    };
    this.lifecycle = new TaskLifecycle(lifecycleDeps);
    const attemptDeps = { ...deps, ...lifecycleDeps, lifecycle: this.lifecycle };
    this.failedAttempts = new FailedAttempts(attemptDeps);
    this.reservationHolders = new ReservationHolders(attemptDeps);
    const { failedAttempts, reservationHolders } = this;
    this.attempts = new AttemptController({ ...attemptDeps, failedAttempts, reservationHolders });
    const readerDeps = { client: deps.client, skipRecord: deps.skipRecord, clock, log };
    this.recovery = new TaskRecovery(
      { ...readerDeps, cache: deps.memory },
      deps.cipher,
      listBuckets,
    );
    this.encryption = new TaskEncryption(deps, taskStore);
    this.admission = new Admission(deps, taskStore, (request, owner) =>
      requireSecrets(this.services.store.config, request, owner),
    );
    const { admission, lifecycle } = this;
    const findStartingService = (owner: string) => this.calls.registry.findStartingService(owner);
    const callSubmitter = new CallSubmitter({
      ...callDeps,
      admission,
      lifecycle,
      findStartingService,
      storeLimit: this.callStoreLimit,
    });
    this.callSubmitter = callSubmitter;
    const submitDeps = { ...deps, ...deps.ports, admission, taskStore, lifecycle, callSubmitter };
    const submitAs = (entrance: Entrance) => (submission: Submission) =>
      submitTask(submitDeps, entrance, submission);
    this.schedules = new CronScheduler({
      ...readerDeps,
      cipher: deps.cipher,
      taskStore,
      admission,
      submit: submitAs('scheduledRun'),
      kill: (task) => this.lifecycle.kill(task, undefined),
      getServices: () => this.services.scheduled,
    });
    const tasks = createInstanceTasks(this, submitAs('serviceTask'));
    const schedules = new ApplicationSchedules(deps, admission, this.schedules);
    this.services = new ServicesFramework({ ...deps, tasks, schedules });
    taskStore.changeListeners.push(({ id }) => this.services.onTaskChanged(id));
    this.stores = { taskStore, schedules: this.schedules.store, services: this.services.store };
    this.sourceUses = new SourceUses(this.stores, this.historyMs);
    this.notifications = new NotificationController(taskStore, submitAs('notification'));
    this.waits = new WaitRegistry(clock, taskStore);
    this.scans = new TimeSlicer(clock);
    this.endRequests = new EndRequests(this);
    this.explainDeps = {
      taskStore,
      launches: deps.launches,
      clock,
      throttles: lifecycle.throttles,
      explainCall: (task, caller) =>
        isRun(task) && task.chart.value === 'idle' && task.holdCause === undefined
          ? explainRun(task, caller, taskStore)
          : explainCall(this.calls, functions, clock, task),
    };
    this.searches = new SearchService({
      ...this.explainDeps,
      random,
      getExpectedStartMs: deps.getExpectedStartMs,
    });
    const ofTasks = acceptTaskNumbers(taskStore, createTaskHandlers(this, this.subjects));
    const others = {
      ...createCronHandlers(this),
      ...createCallHandlers(this),
      ...createWorkflowHandlers(this),
      ...this.services.handlers,
    };
    this.handlers = {
      ...acceptOwnJobRequests(this, ofTasks),
      ...others,
      'agent.request.images': ({ names }) => ({ needed: this.findNeededImages(names) }),
    };
  }

  private findNeededImages(names: readonly string[]): readonly string[] {
    // A new leader has not seen all of its tasks yet.
    if (this.isCatchingUp()) return names;
    const services = this.services.store.services.values();
    const needed = this.imageTasks.listNeeded(services, this.schedules.store.byName.values());
    return names.filter((name) => needed.has(name));
  }

  rejectIfOverloaded(submissions = 1): void {
    if (this.deps.backlog() >= limits.operationsWaiting)
      throw new MesozooError(
        'TOO_MANY_REQUESTS',
        'too many writes are waiting for the quorum: try again later',
      );
    this.metricsCollector.count('submissions', submissions);
  }

  onTaskLaunched(task: Task): void {
    this.output.onLaunched(task);
  }

  onTaskEnded(task: Task): void {
    this.notifications.onTaskEnded(task);
    this.schedules.onTaskEnded(task);
    this.waits.onTaskEnded(task);
  }

  /**
   * Whether the master must not allocate yet. After a failover the requests of queued tasks reach
   * the allocator over several turns, and it would serve whichever came first, or start a task that
   * is about to be killed because its lease has ended.
   */
  isCatchingUp(): boolean {
    return (
      this.requests.hasUnsent || this.lifecycle.leases.isCatchingUp || this.services.isCatchingUp
    );
  }
}
