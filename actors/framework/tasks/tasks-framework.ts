/**
 * The bundled framework `tasks`, which runs what is submitted on `mz.task.submit`. It persists its
 * state (tasks with their launches, dependencies, retries) in the tree.
 *
 * A task's path: api/handlers.ts → submit/submit.ts and admission.ts →
 * lifecycle/task-lifecycle.ts → lifecycle/resource-requests.ts → the master's allocator →
 * lifecycle/attempts.ts.
 */

import { parseQualifiedName } from '#protocol/auth/owned-names.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import { createSubjects, type Subjects } from '#protocol/nats/subjects.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import {
  type BundledDeps,
  type BundledFramework,
  concatWriteGroups,
  type WriteGroup,
} from '../../client/system/bundled-framework.ts';
import type { LaunchRecovery } from '../../client/system/launch-host.ts';
import { TimeSlicer } from '../../core/time-slicer.ts';
import { toHolder } from '../../shared/auth/shared-limit.ts';
import type { BundledEndpoint, EndpointHandlers } from '../../shared/scheduler/handlers.ts';
import { findServiceSecretOwners, requireSecrets } from '../services/needs/secrets.ts';
import { ServicesFramework } from '../services/services-framework.ts';
import { interleavePuts } from '../services/store/write-order.ts';
import { TaskIo } from './actions/task-io.ts';
import { createCallHandlers } from './api/call-handlers.ts';
import type { TaskComponents } from './api/components.ts';
import { createCronHandlers } from './api/cron-handlers.ts';
import { createTaskHandlers } from './api/handlers.ts';
import { createInstanceTasks } from './api/instance-tasks.ts';
import { acceptOwnJobRequests } from './api/own-job.ts';
import { createStepSubmitter } from './api/step-submitter.ts';
import { acceptTaskNumbers, resolveTaskId } from './api/task-numbers.ts';
import { createWorkflowHandlers } from './api/workflow-handlers.ts';
import { ArchivedCalls } from './blocks/archived-calls.ts';
import { CallDispatcher } from './calls/dispatcher.ts';
import { explainCall } from './calls/explain.ts';
import { NotificationController } from './completion/notifications.ts';
import { WaitRegistry } from './completion/waits.ts';
import { ApplicationSchedules } from './cron/declared.ts';
import { buildSuccessMetric } from './cron/outcomes.ts';
import { CronScheduler } from './cron/schedules.ts';
import { EndRequests } from './ends/requests.ts';
import { EndSequence } from './ends/sequence.ts';
import { listPastAllocations } from './history/accounting.ts';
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
import { type Call, isRun, type RunTask } from './model/calls.ts';
import type { Submission } from './model/submission.ts';
import type { Task } from './model/task.ts';
import { encodeTaskState, type StateEncoder } from './model/task-codec.ts';
import { assertStateConsistent } from './model/task-consistency.ts';
import { HeldTasks } from './queries/held-tasks.ts';
import { TaskRecovery } from './recovery.ts';
import { restoreTasks } from './restore-tasks.ts';
import { SearchService } from './search/search-service.ts';
import { createSecretUses } from './secret-uses.ts';
import { SourceUses } from './source-uses.ts';
import { ArchivedTasks } from './store/archived-tasks.ts';
import { FunctionStore } from './store/function-store.ts';
import { SegmentLog } from './store/segment-log.ts';
import { SegmentReader } from './store/segment-reader.ts';
import { TaskEncryption } from './store/task-encryption.ts';
import { type Orphan, TaskStore } from './store/task-store.ts';
import { Admission } from './submit/admission.ts';
import { CallSubmitter } from './submit/calls.ts';
import { TaskDirectories } from './submit/directories.ts';
import type { Entrance } from './submit/entrances.ts';
import { submitTask } from './submit/submit.ts';
import { RunController } from './workflows/run-controller.ts';
import { explainRun } from './workflows/views.ts';

export class TasksFramework implements BundledFramework, TaskComponents, TaskObserver {
  readonly attempts: AttemptController;
  readonly handlers: EndpointHandlers<BundledEndpoint>;
  readonly deps: BundledDeps;
  private readonly getHolder = (owner: string) => toHolder(this.deps.getCaller(owner));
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
  private readonly requests: ResourceRequests;
  private readonly failedAttempts: FailedAttempts;
  private readonly reservationHolders: ReservationHolders;
  private readonly imageTasks: ImageTasks;
  private readonly sourceUses: SourceUses;
  readonly lookUpSource: TaskComponents['lookUpSource'] = (named) => this.sourceUses.lookUp(named);
  private readonly heldTasks = new HeldTasks();
  readonly recovery: TaskRecovery;
  private readonly encryption: TaskEncryption;
  readonly uses: UseTracker;
  readonly archiver: Archiver;
  readonly health: HistoryHealth;
  private readonly callStoreLimit: CallStoreLimit;
  readonly functions = new FunctionStore();
  readonly calls: CallDispatcher;
  readonly runs: RunController;
  readonly explainDeps: TaskComponents['explainDeps'];
  readonly callSubmitter: CallSubmitter;
  private readonly segments: SegmentLog;

  private readonly historyMs: number;
  private readonly serviceVolumes: BundledDeps['serviceHost']['volumes'];
  private movesVersion = 0;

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
    this.serviceVolumes = deps.serviceHost.volumes;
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
    const stores = { taskStore, schedules: this.schedules.store, services: this.services.store };
    this.sourceUses = new SourceUses(stores, this.historyMs);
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

  getRecordPath(taskId: TaskId): string {
    const segment = this.taskStore.get(taskId)?.call?.segment;
    return segment ? treePaths.callSegment(segment.serial) : treePaths.task(taskId);
  }

  resolveTaskId(text: string): string {
    return resolveTaskId(this.taskStore, text);
  }

  identifyTask(taskId: string) {
    const task = this.taskStore.get(taskId as TaskId);
    return task && { name: task.request.name, number: task.order };
  }

  recover(launches: LaunchRecovery, ready: () => void): void {
    // A task can have a lease: it is killed when a certain session or another task ends. Such a
    // session may have ended while there was no leader, so we check before any task starts.
    const checkLeases = () =>
      this.lifecycle.leases.poll(() => {
        this.lifecycle.leases.start();
        ready();
      });
    const segments = new SegmentReader(this.deps.seal, this.segments);
    const recoverTasks = () =>
      this.recovery.start(
        [this.archiver.accounting, this.ends.positions, this.uses, this.functions, segments],
        () => segments.replay(this.deps.ports.clock.wallMs()),
        (...found) => this.restore(launches, ...found),
        checkLeases,
      );
    this.services.store.recover(() => this.schedules.store.recover(recoverTasks));
  }

  private *restore(
    launches: LaunchRecovery,
    tasks: readonly Task[],
    orphans: readonly Orphan[],
  ): Steps<void> {
    yield* restoreTasks(this, launches, tasks, orphans);
    const stores = {
      taskStore: this.taskStore,
      schedules: this.schedules.store,
      services: this.services.store,
    };
    this.deps.secrets.watchUse(createSecretUses(stores, this.historyMs));
    this.deps.sources.watchUse(this.sourceUses);
  }

  tick(): void {
    this.lifecycle.tick();
    this.lifecycle.arrays.tick();
    this.failedAttempts.tick();
    this.calls.tick();
    this.runs.tick();
    this.output.tick();
    this.schedules.tick();
    this.waits.tick();
    this.directories.tick(this.requests.tasksWithDirectory);
    this.uses.tick();
    this.archiver.tick();
    this.health.tick();
    this.taskStore.archived?.tick();
    this.taskStore.archivedCalls?.tick();
    this.taskStore.listIndexes.call.tick();
  }

  onTaskLaunched(task: Task): void {
    this.output.onLaunched(task);
  }

  onTaskEnded(task: Task): void {
    this.notifications.onTaskEnded(task);
    this.schedules.onTaskEnded(task);
    this.waits.onTaskEnded(task);
  }

  beforeWrites(): void {
    this.runs.flush();
    this.lifecycle.throttles.flush();
    // A lease that has ended must kill its calls before they start.
    if (!this.lifecycle.leases.isCatchingUp) this.calls.flush();
    this.notifications.submitSenders();
    this.observeMoves();
    this.services.reconcile();
    this.imageTasks.updateRequests(this.requests);
    this.requests.flush();
    this.reservationHolders.update();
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

  takeChanges(): Iterable<WriteGroup> {
    const acl = this.deps.privateAcl();
    const services = this.services.store.takeChanges();
    const encodeState: StateEncoder = (task) => {
      assertStateConsistent(task);
      return encodeTaskState(task, this.deps.launches);
    };
    const writeCalls = (calls: readonly Call[]) => this.segments.write(calls, acl);
    const tasks = this.taskStore.takeChanges(acl, encodeState, this.deps.cipher, writeCalls);
    const encrypted = this.encryption.takeChanges();
    this.endRequests.answerDue();
    this.waits.answerDue();
    const archived = this.archiver.takeChanges();
    this.uses.flush();
    // A failover can cut these writes anywhere. A scheduled run's task is written before the
    // schedule that records it, or a new leader would take the run for submitted and lose it.
    // Likewise a use is stored before the end or removal after which it could not be derived.
    return concatWriteGroups([
      this.uses.records.takeChanges(acl, 'puts'),
      services.puts,
      this.functions.takeChanges(acl),
      this.ends.positions.takeChanges(),
      interleavePuts(tasks, services.deferred),
      services.deletes,
      this.schedules.store.takeChanges(acl, this.deps.acl),
      encrypted,
      archived,
      this.segments.clean(acl),
      this.uses.records.takeChanges(acl),
    ]);
  }

  *listProblems() {
    yield* this.health.listProblems();
    yield* this.callStoreLimit.listProblems();
    yield* this.requests.lostTasks.listProblems();
    yield* this.heldTasks.listProblems();
    yield* this.calls.monitor.listProblems();
    yield* this.runs.index.listProblems();
    yield* this.taskStore.liveLimit.listProblems();
    yield* this.schedules.listProblems(this.getHolder);
    yield* this.services.listProblems(this.getHolder);
    const services = this.services.store.services.values();
    yield* this.imageTasks.listProblems(services, this.schedules.store.byName.values());
  }

  listMetrics() {
    return [buildSuccessMetric(this.schedules.store.byName.values())];
  }

  pastAllocations() {
    return listPastAllocations(this.taskStore.ended());
  }

  /** A request names the agent of its task's volumes, or none while they move. */
  private observeMoves(): void {
    const version = this.serviceVolumes.getMovesVersion();
    if (version === this.movesVersion) return;
    this.movesVersion = version;
    this.services.onMovesChanged();
    for (const task of this.taskStore.all())
      if (task.request.volumes && hasRequest(task)) this.requests.enqueue(task);
  }

  taskWithVolume(name: string, user: string): string | undefined {
    for (const { id, owner, chart, request } of this.taskStore.all())
      if (!chart.isFinal && owner === user && request.volumes?.some((one) => one.name === name))
        return id;
    return undefined;
  }

  *listOwners(): Generator<string> {
    const { counts, calls } = this.taskStore.liveLimit;
    for (const [owner] of [...counts.holdings(), ...calls.holdings()]) yield owner;
    for (const name of this.schedules.store.byName.keys()) yield parseQualifiedName(name).owner;
    for (const { owner } of this.services.store.services.values()) yield owner;
    yield* findServiceSecretOwners(this.services.store).values();
  }

  *listServiceAgents(): Generator<string> {
    yield* this.deps.workers.listAgents!();
    for (const { binding, unconfirmed = [], volatile } of this.services.store.services.values()) {
      if (binding !== undefined) yield binding.agentId;
      for (const { agentId } of [...unconfirmed, ...volatile.lastEnds.values()])
        if (agentId) yield agentId;
    }
  }

  encryptClearRecords(): void {
    this.services.store.encryptClearRecords();
    this.schedules.store.encryptClearRecords(this.deps.getRecordBytesMax());
    this.encryption.start();
  }

  hasLiveTasks(): boolean {
    return this.taskStore.liveCount > 0;
  }

  queueAgeMs(wallMs: number): number {
    return this.taskStore.queueAgeMs(wallMs);
  }

  countByState() {
    return this.taskStore.countByState();
  }
}
