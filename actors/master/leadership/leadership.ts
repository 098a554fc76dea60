/**
 * One leadership of a master, from election to loss: recovers the state, then runs the scheduling
 * loop (`endTurn`). When it ends, all of its state is discarded, and its scope disconnects the
 * components from the ports and the session.
 *
 * The *kernel* is the set of those components. A *turn* is one pass of the actor over the inputs
 * that have arrived. The *bundled* framework runs in this process, and has the tasks and services.
 */

import type { ClusterState, Metrics } from '#protocol/cluster/cluster-api.ts';
import { isFeatureEnabled } from '#protocol/core/cluster-version.ts';
import type { RequestId } from '#protocol/core/ids.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import { computeRecordBytesMax } from '#protocol/nats/payload-sizes.ts';
import {
  type BundledFramework,
  concatWriteGroups,
  type PastAllocation,
  type WriteGroup,
} from '../../client/system/bundled-framework.ts';
import type { LaunchRecovery } from '../../client/system/launch-host.ts';
import { LeadershipScope } from '../../client/system/leadership-scope.ts';
import { systemAcl } from '../../client/system-acl.ts';
import type { SkipRecord, TreeCache } from '../../client/tree-reader.ts';
import { forEachInSteps } from '../../core/time-slicer.ts';
import { msUntilAlignedTick } from '../../core/timer-coalescing.ts';
import type { Ports, Timer } from '../../ports/actor.ts';
import type { RecordCipher } from '../../shared/auth/record-cipher.ts';
import { NatsDispatcher } from '../api/nats/dispatcher.ts';
import { createHandlers } from '../api/nats/handlers.ts';
import { AclMigration } from '../auth/acl-migration.ts';
import { requireUsableRole } from '../auth/role-admission.ts';
import { BundledOwner } from '../bundled/bundled-owner.ts';
import { IDLE_TICKS } from '../config/options.ts';
import { createKernel, type Kernel, type ServingLeadership, tickKernel } from '../kernel/kernel.ts';
import type { KernelDeps } from '../kernel/layers.ts';
import type { Counts, LeaderMetricsInput } from '../metrics/prometheus.ts';
import { SupervisorRelay } from '../relay/supervisors.ts';
import type { SubmissionListener } from '../submissions/listener.ts';
import { SubmissionServer } from '../submissions/server.ts';
import { allocate, closeUnbalancedAgents } from './allocation.ts';
import { TreeMigration } from './migration.ts';
import { addKernelSources } from './problem-sources.ts';
import type { RecoveredLaunches } from './recovered-launches.ts';
import { Recovery } from './recovery.ts';
import { createServiceHost } from './service-host.ts';
import { adoptInstances } from './service-places.ts';
import { TombstoneCollector } from './tombstone-collector.ts';

export interface LeadershipDeps extends KernelDeps {
  /** The warm standby's znode cache, which recovery consumes. */
  readonly cache: TreeCache;
  readonly recoveredLaunches: RecoveredLaunches;
  /** Has decrypted the records in `cache`. */
  readonly cipher: RecordCipher;
  readonly listener: SubmissionListener;
}

export class Leadership implements ServingLeadership {
  readonly kernel: Kernel;
  readonly ports: Ports;
  readonly natsApi: NatsDispatcher;
  private readonly deps: LeadershipDeps;
  private readonly scope: LeadershipScope;
  private readonly submissions: SubmissionServer;
  private readonly tombstones: TombstoneCollector;
  private readonly recovery: Recovery;
  private readonly migration: TreeMigration;
  private readonly aclMigration: AclMigration;
  private readonly bundledOwner: BundledOwner;
  /** The framework that runs the tasks submitted over NATS. */
  private readonly bundled: BundledFramework;
  private readonly acl: ReturnType<typeof systemAcl>;
  /** Wall time of the election. */
  readonly sinceMs: number;
  private isRecovered = false;
  private areOffersDue = false;
  /** The pending tick, if it was scheduled at the slow idle rate. */
  private idleTick: Timer | undefined;

  constructor(deps: LeadershipDeps) {
    const { options, cache, cipher } = deps;
    this.scope = new LeadershipScope(deps.ports, deps.client);
    const { ports, client } = this.scope;
    this.ports = ports;
    this.deps = { ...deps, ports, client };
    this.kernel = createKernel(this.deps);
    const { clock, transport, log, epoch, writes } = this.kernel;
    const { ledger, volumes, directories, users, audit, seal } = this.kernel;
    const afterCommit = (effect: () => void) => writes.afterCommit(effect);
    const skipRecord: SkipRecord = (...args) => this.kernel.skipped.add(...args);
    this.sinceMs = clock.wallMs();
    this.acl = systemAcl(options.digest);
    const { requiresCredentials = () => false } = options;
    const aclMigration = new AclMigration({
      client,
      clock,
      log,
      users,
      isLocked: requiresCredentials,
      acl: this.acl,
      afterCommit,
    });
    this.aclMigration = aclMigration;
    this.bundledOwner = new BundledOwner(this.kernel, options.bundled);
    this.bundled = options.bundled.create({
      ports: { ...ports, log },
      cluster: options.cluster,
      epoch,
      launches: this.bundledOwner,
      workers: this.kernel.workers,
      client,
      mayLead: () => this.kernel.leader.isReachable(),
      memory: cache,
      skipRecord,
      acl: this.acl,
      privateAcl: () => aclMigration.acl,
      getCaller: (owner) => users.onBehalfOf(owner),
      getAccount: (owner) => users.getAccount(owner),
      getCredentialVersion: (name) => users.getCredentialVersion(name),
      afterCommit,
      afterSend: (writer) => writes.afterSend(writer),
      backlog: () => writes.backlog(),
      isEnabled: (feature) => isFeatureEnabled(feature, this.kernel.clusterVersion.current),
      getRecordBytesMax: () => computeRecordBytesMax(transport.maxPayloadBytes),
      slicer: this.kernel.slicer,
      seal,
      cipher,
      secrets: this.kernel.secrets,
      sources: this.kernel.sources.catalog,
      checkVolumes: (named, owner) => volumes.check(named, owner),
      getDefaultMemory: (role) => this.kernel.ledger.roles.getDefaultMemory(role),
      getTimeLimits: (role) => this.kernel.ledger.roles.getTimeLimits(role),
      requireUsableRole: (caller, role) =>
        requireUsableRole(this.kernel.roles, caller, role, 'queue'),
      getVolumeId: (name, owner) => volumes.findNamed(name, owner)?.id,
      getExpectedStartMs: (requestId) =>
        this.kernel.forecast.getExpectedStartMs(requestId as RequestId),
      hasRequestsAhead: (id) => this.kernel.allocator.queries.hasRequestsAhead(id as RequestId),
      directories,
      serviceHost: createServiceHost(this.kernel, options.bundled.id, options),
    });
    this.tombstones = new TombstoneCollector(this.kernel, this.bundled);
    this.bundledOwner.listener = this.bundled.attempts;
    this.natsApi = new NatsDispatcher({
      cluster: options.cluster,
      epoch,
      users,
      audit,
      // Outside the scope: the requests that are under way at the end still need an answer.
      clock: deps.ports.clock,
      transport: deps.ports.transport,
      log,
      afterCommit,
      mayServe: () => deps.master.mayLead,
      handlers: createHandlers({
        kernel: this.kernel,
        leadership: this,
        tasks: this.bundled,
        supervisors: new SupervisorRelay(this.kernel),
      }),
    });
    this.submissions = new SubmissionServer({
      kernel: this.kernel,
      masterClock: deps.ports.clock,
      listener: deps.listener,
      dispatcher: this.natsApi,
      getRecordPath: (taskId) => this.bundled.getRecordPath(taskId),
      mayServe: () => this.isRecovered && deps.master.mayLead,
    });
    this.migration = new TreeMigration(this.kernel, options.bundled.id);
    this.recovery = new Recovery({
      client,
      cache,
      cipher,
      clock,
      log,
      skipRecord,
      frameworks: this.kernel.frameworks,
      stores: [
        this.kernel.clusterVersion,
        this.kernel.operators,
        this.kernel.schedule,
        this.kernel.hosts,
        this.kernel.hostReports,
        this.kernel.suspects,
        this.kernel.alerts,
        this.kernel.backfillStore,
        this.kernel.sources.catalog,
        // After the operators, whose half-life applies to the stored usage.
        this.kernel.usageStore,
        users,
        audit,
        aclMigration,
      ],
      reservations: ledger.reservations,
      bundledOwner: this.bundledOwner,
      recoveredLaunches: deps.recoveredLaunches,
      done: () => {
        this.migration.run(() =>
          this.bundled.recover(this.createLaunchRecovery(), () => this.begin()),
        );
      },
    });
  }

  start(): void {
    this.kernel.log.info('recovering');
    this.deps.listener.beginLeadership(this.submissions);
    this.recovery.start();
  }

  /**
   * The scheduling loop. At the end of each turn it runs the allocator and commits all changes.
   */
  endTurn(): void {
    this.submissions.serveWaiting();
    this.natsApi.serveHeld();
    this.allocateAndWrite();
    this.kernel.messenger.endTurn();
  }

  private allocateAndWrite(): void {
    const { kernel } = this;
    // While earlier batches fill the pipeline of writes, the changes accumulate for a later turn.
    if (!this.isRecovered || !kernel.writes.canSend()) return;
    kernel.slicer.resume();
    kernel.executors.settle();
    kernel.frameworks.settle();
    this.bundled.beforeWrites();
    // After a failover the bundled framework needs several turns to queue its requests again. We
    // allocate nothing until it has, because the allocator would order only a part of the queue.
    let more = this.bundled.isCatchingUp();
    if (!more) {
      more = allocate(kernel, this.areOffersDue);
      // Offers are made once per tick. If this turn ran out of time, the next one continues.
      this.areOffersDue &&= more;
    }
    // The placements have changed tasks, and the framework's reactions belong in the same commit.
    this.bundled.beforeWrites();
    kernel.updates.acknowledgeReceived();
    closeUnbalancedAgents(kernel);
    const changes = kernel.skipped.adaptWrites(this.takeChanges());
    kernel.writes.send(this.submissions.addReceipts(changes, this.aclMigration.acl));
    // Work has arrived while the next tick is scheduled at the slow rate, so we bring it forward.
    if (this.idleTick !== undefined && !this.isIdle()) this.scheduleTick();
    // Triggers another turn to continue the allocation or a sliced job.
    if (more || !kernel.slicer.isIdle) kernel.clock.after(0, () => undefined);
  }

  /** Only a component with waiting callers needs an `end` of its own. */
  end(): void {
    this.scope.end();
    this.kernel.secrets.end();
    this.kernel.sources.end();
    this.natsApi.end();
    this.submissions.end();
  }

  get leader(): ClusterState['leader'] {
    return { masterId: this.deps.options.masterId, epoch: this.kernel.epoch, since: this.sinceMs };
  }

  clusterState(): Omit<ClusterState, 'coords'> {
    return {
      cluster: this.deps.options.cluster,
      clusterVersion: this.kernel.clusterVersion.current,
      leader: this.leader,
      agents: this.kernel.agents.listViews(),
      hosts: this.kernel.hosts.list(),
      frameworks: this.kernel.frameworks.listViews(),
      problems: this.kernel.problems.list(),
      tasks: this.bundled.countByState(),
    };
  }

  metrics(): Metrics {
    return this.kernel.clusterMetrics.report(this.bundled).metrics;
  }

  /** Returns the values for Prometheus. */
  getMetricsInput(): LeaderMetricsInput {
    return {
      ...this.kernel.clusterMetrics.report(this.bundled),
      epoch: this.kernel.epoch,
      queueAgeMs: this.bundled.queueAgeMs(this.deps.ports.clock.wallMs()),
      problems: this.kernel.problems.list(),
      schedules: this.bundled.listMetrics(),
      services: this.kernel.catalog.listener?.listMetrics() ?? [],
      volumes: this.kernel.volumeController.listUsage(),
      hosts: this.kernel.hosts.list(),
      agents: countByState(this.kernel.agents.all(), ({ chart }) => chart.state),
      frameworks: countByState(this.kernel.frameworks.all(), ({ lifecycle }) => lifecycle.state()),
      tasks: this.bundled.countByState(),
    };
  }

  invariants(): void {
    this.kernel.allocator.invariants();
  }

  /**
   * A batch may be split anywhere, so whatever releases resources is written before whatever may
   * use them. The bundled framework orders its own writes in the same way.
   */
  private takeChanges(): Iterable<WriteGroup> {
    const { kernel } = this;
    const frameworks = kernel.frameworkStore.takeChanges(this.acl);
    const launches = kernel.launchZnodes.takeChanges(this.aclMigration.acl, this.deps.cipher);
    return concatWriteGroups([
      kernel.audit.takeChanges(this.acl),
      kernel.users.takeChanges(this.acl),
      kernel.operators.takeChanges(this.acl),
      kernel.schedule.takeChanges(this.acl),
      kernel.hosts.takeChanges(this.acl),
      kernel.hostReports.znodes.takeChanges(this.acl),
      kernel.suspects.takeChanges(this.acl),
      kernel.alerts.takeChanges(this.acl),
      kernel.backfillStore.takeChanges(this.acl),
      kernel.usageStore.takeChanges(this.acl),
      kernel.ledger.reservations.takeChanges(this.acl),
      kernel.sources.catalog.takeChanges(this.acl),
      frameworks.records,
      launches.updates,
      this.bundled.takeChanges(),
      launches.creations,
      frameworks.completions,
      this.aclMigration.takeChanges(),
      this.migration.takeChanges(),
    ]);
  }

  private createLaunchRecovery(): LaunchRecovery {
    const { recoveredLaunches } = this.deps;
    const { framework } = this.bundledOwner;
    const skip: SkipRecord = (...args) => this.kernel.skipped.add(...args);
    recoveredLaunches.attach(framework);
    return {
      add: (stored) => recoveredLaunches.addStored(stored, framework, skip),
      findBacklog: (attemptId) => this.migration.findBacklog(attemptId),
      keepRunning: (taskId) => this.kernel.skipped.keepRunning(taskId),
      load: () => this.loadLaunches(),
    };
  }

  /** Works in steps: 100,000 launches at once would block the session's pings for seconds. */
  private *loadLaunches(): Steps<void> {
    const { kernel } = this;
    const { recoveredLaunches } = this.deps;
    yield* recoveredLaunches.loadAll((path, error) => kernel.skipped.add(path, error));
    kernel.liveness.awaitAgents(recoveredLaunches.byAgent);
    recoveredLaunches.byAgent.clear();
    const held: PastAllocation[] = [];
    const toMs = kernel.clock.wallMs();
    yield* forEachInSteps([...kernel.launches.all()], (launch) => {
      const { chart, role, resources, stagedAtMs: fromMs } = launch;
      if (chart.outerState === 'ended') launch.framework.endedLaunches += 1;
      if (chart.isFinal) kernel.launches.remove(launch);
      // A revocable launch starts on a loan of unused cpus, and may be promoted to an allocation
      // later. We do not know here when that was, so the metrics leave out its past.
      else if (launch.allocations.length > 0 && launch.revocable === undefined)
        held.push({ role, resources, fromMs, toMs });
    });
    kernel.clusterMetrics.addPastAllocations(held);
  }

  private begin(): void {
    const { kernel } = this;
    this.deps.cache.clear();
    kernel.log.info('recovered', { launches: kernel.launches.size });
    kernel.leader.startServing();
    kernel.hosts.begin();
    kernel.hostReports.begin();
    kernel.hostFailures.begin();
    kernel.moves.begin();
    adoptInstances(kernel, this.bundledOwner.framework.id);
    kernel.clusterMetrics.addPastAllocations(this.bundled.pastAllocations());
    kernel.eventBus.recoveryMs = kernel.clock.wallMs() - this.sinceMs;
    kernel.frameworks.begin(this.bundledOwner.framework);
    kernel.revocableLaunches.begin();
    kernel.launchLifecycle.startInspection();
    if (kernel.inspection !== undefined) kernel.agents.startInspection(kernel.inspection);
    addKernelSources(kernel, this.bundled, this.deps.listener);
    this.isRecovered = true;
    kernel.transport.subscribe(kernel.subjects.toMaster(this.deps.options.masterId), (delivery) =>
      kernel.inbox.receive(delivery),
    );
    kernel.joinedHosts.begin((delivery, host) => kernel.inbox.receive(delivery, host));
    this.encryptClearRecords();
    kernel.clusterVersion.follow(kernel.client, () => kernel.registration.closeOutdatedAgents());
    // Runs the first tick soon, for deadlines that expired while there was no leader.
    this.scheduleTick(false);
    this.deps.master.onRecovered();
  }

  /** Rewrites what a release up to 1.4 has stored in the clear. The next leader resumes it. */
  private encryptClearRecords(): void {
    if (!this.deps.cipher.hasSeenClearRecord) return;
    const { launches, log } = this.kernel;
    log.info('encrypting the stored variables');
    for (const launch of launches.all())
      if (launch.framework !== this.bundledOwner.framework) launches.markDirty(launch);
    this.bundled.encryptClearRecords();
  }

  /** Whether there is no launch, no move, no pending task and no external framework. */
  private isIdle(): boolean {
    const { launches, frameworkStore, moves } = this.kernel;
    return (
      launches.size + moves.size === 0 && !this.bundled.hasLiveTasks() && frameworkStore.size === 1
    );
  }

  private scheduleTick(isIdle = this.isIdle()): void {
    const { kernel } = this;
    const periodMs = (isIdle ? IDLE_TICKS : 1) * kernel.timing.tickMs;
    this.idleTick?.cancel();
    const tick = kernel.clock.after(msUntilAlignedTick(kernel.clock, periodMs), () => {
      tickKernel(kernel);
      this.areOffersDue = true;
      this.bundled.tick();
      this.tombstones.tick();
      this.scheduleTick();
    });
    this.idleTick = isIdle ? tick : undefined;
  }
}

function countByState<Item>(all: Iterable<Item>, getState: (item: Item) => string): Counts {
  const counts: Record<string, number> = {};
  for (const item of all) counts[getState(item)] = (counts[getState(item)] ?? 0) + 1;
  return counts;
}
