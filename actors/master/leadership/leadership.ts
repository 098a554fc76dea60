/**
 * One leadership of a master, from election to loss: recovers the state, then runs the scheduling
 * loop (`endTurn`). When it ends, all of its state is discarded, and it sends and writes nothing
 * more.
 */

import { LOCAL_USER } from '../../../protocol/auth/owners.ts';
import type { ClusterState, Metrics } from '../../../protocol/cluster/cluster-api.ts';
import { assert } from '../../../protocol/core/errors.ts';
import type { FrameworkId, RequestId } from '../../../protocol/core/ids.ts';
import type { Steps } from '../../../protocol/mesos/codec/incremental-writer.ts';
import {
  type BundledFramework,
  concatWriteGroups,
  type PastAllocation,
  type WriteGroup,
} from '../../client/system/bundled-framework.ts';
import { systemAcl } from '../../client/system-acl.ts';
import type { SkipRecord, TreeCache } from '../../client/tree-reader.ts';
import { NO_INJECTED_BUGS } from '../../core/injected-bugs.ts';
import { createTimeLimit, forEachInSteps, TimeSlicer } from '../../core/time-slicer.ts';
import { msUntilAlignedTick } from '../../core/timer-coalescing.ts';
import type { Subscription, Timer } from '../../ports/actor.ts';
import { BundledLink } from '../api/bundled-link.ts';
import { NatsDispatcher } from '../api/nats/dispatcher.ts';
import { createHandlers } from '../api/nats/handlers.ts';
import { AclMigration } from '../auth/acl-migration.ts';
import { IDLE_TICKS } from '../config/options.ts';
import { createKernel, type Kernel, type ServingLeadership, tickKernel } from '../kernel/kernel.ts';
import type { KernelDeps } from '../kernel/layers.ts';
import type { Counts, LeaderMetricsInput } from '../metrics/prometheus.ts';
import { SupervisorRelay } from '../relay/supervisors.ts';
import { closeUnbalancedAgents, makeOffers } from './allocation.ts';
import type { RecoveredLaunches } from './recovered-launches.ts';
import { Recovery } from './recovery.ts';
import { createServiceHost } from './service-host.ts';
import { adoptInstances } from './service-places.ts';

export interface LeadershipDeps extends KernelDeps {
  /** The warm standby's znode cache, which recovery consumes. */
  readonly cache: TreeCache;
  readonly recoveredLaunches: RecoveredLaunches;
}

/** Thousands of agents that return together cause an event for each of their tasks. */
const EVENTS_MS_PER_TURN = 50;

/** A bundled framework and its in-process connection. */
interface Bundled {
  readonly framework: BundledFramework;
  readonly link: BundledLink;
}

export class Leadership implements ServingLeadership {
  readonly kernel: Kernel;
  readonly natsApi: NatsDispatcher;
  private readonly deps: LeadershipDeps;
  private readonly supervisors: SupervisorRelay;
  private readonly recovery: Recovery;
  /**
   * Launches are loaded in time slices: 100,000 at once would block the session's pings for
   * seconds.
   */
  private readonly launchLoader: TimeSlicer;
  private readonly aclMigration: AclMigration;
  private readonly bundled: readonly Bundled[];
  private readonly acl: ReturnType<typeof systemAcl>;
  /** Wall time of the election. */
  readonly sinceMs: number;
  private messages: Subscription | undefined;
  private areOffersDue = false;
  /** The pending tick, if it was scheduled at the slow idle rate. */
  private idleTick: Timer | undefined;

  constructor(deps: LeadershipDeps) {
    const { ports, options, client, cache } = deps;
    const injectedBugs = options.injectedBugs ?? NO_INJECTED_BUGS;
    this.deps = deps;
    this.kernel = createKernel(deps);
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
    this.bundled = options.bundled.map((factory) => {
      const link = new BundledLink(this.kernel.calls);
      const framework = factory.create({
        ports: { ...ports, log },
        cluster: options.cluster,
        epoch,
        link,
        client,
        memory: cache,
        skipRecord,
        acl: this.acl,
        privateAcl: () => aclMigration.acl,
        getCaller: (owner) => users.onBehalfOf(owner),
        getAccount: (owner) => users.getAccount(owner),
        getCredentialVersion: (name) => users.getCredentialVersion(name),
        afterCommit,
        backlog: () => writes.backlog(),
        slicer: this.kernel.slicer,
        seal,
        secrets: this.kernel.secrets,
        checkVolumes: (named, owner) => volumes.check(named, owner),
        getVolumeId: (name, owner) => volumes.findNamed(name, owner)?.id,
        getExpectedStartMs: (requestId) =>
          this.kernel.forecast.getExpectedStartMs(requestId as RequestId),
        directories,
        serviceHost: createServiceHost(this.kernel, factory.id, options),
        injectedBugs,
      });
      return { framework, link };
    });
    this.supervisors = new SupervisorRelay(this.kernel);
    this.natsApi = new NatsDispatcher({
      cluster: options.cluster,
      epoch,
      users,
      audit,
      clock,
      transport,
      log,
      afterCommit: injectedBugs.has('answered-before-written') ? (effect) => effect() : afterCommit,
      mayServe: () => deps.master.mayLead,
      handlers: createHandlers({
        kernel: this.kernel,
        leadership: this,
        tasks: this.taskFramework(),
        supervisors: this.supervisors,
      }),
    });
    this.launchLoader = new TimeSlicer(clock);
    this.recovery = new Recovery({
      client,
      cache,
      clock,
      log,
      skipRecord,
      frameworks: this.kernel.frameworks,
      stores: [
        this.kernel.clusterVersion,
        this.kernel.operators,
        this.kernel.schedule,
        this.kernel.backfillStore,
        // After the operators, whose half-life applies to the stored usage.
        this.kernel.usageStore,
        users,
        audit,
        aclMigration,
      ],
      reservations: ledger.reservations,
      isBundled: (id) => this.isBundled(id),
      recoveredLaunches: deps.recoveredLaunches,
      done: () =>
        this.launchLoader.begin('launches', this.loadLaunches(), () => this.recoverBundled(0)),
    });
  }

  start(): void {
    this.kernel.log.info('recovering');
    this.recovery.start();
  }

  /**
   * The scheduling loop. At the end of each turn it runs the allocator, makes offers and commits
   * all changes.
   */
  endTurn(): void {
    this.natsApi.serveHeld();
    this.allocateAndWrite();
    if (!this.kernel.leader.ended) this.kernel.messenger.endTurn();
  }

  private allocateAndWrite(): void {
    const { kernel } = this;
    if (kernel.leader.ended || this.messages === undefined || !kernel.writes.canSend()) return;
    kernel.slicer.resume();
    kernel.executors.settle();
    kernel.frameworks.settle();
    const isOutOfTime = createTimeLimit(kernel.clock, EVENTS_MS_PER_TURN);
    const isFlushed = this.bundled.every(({ link }) => link.flush(isOutOfTime));
    for (const { framework } of this.bundled) framework.beforeWrites();
    // A bundled framework must answer an offer in the same turn, so none may wait behind other events.
    let more = !isFlushed || this.bundled.some(({ framework }) => framework.isCatchingUp());
    if (!more) {
      more = makeOffers(kernel, this.areOffersDue);
      this.areOffersDue &&= more;
    }
    if (isFlushed) for (const { link } of this.bundled) link.flush();
    for (const { framework } of this.bundled) framework.beforeWrites();
    kernel.updates.acknowledgeReceived();
    closeUnbalancedAgents(kernel);
    kernel.writes.send(kernel.skipped.adaptWrites(this.takeChanges()));
    if (this.idleTick !== undefined && !this.isIdle()) this.scheduleTick();
    // Triggers another turn to continue the allocation or a sliced job.
    if (more || !kernel.slicer.isIdle) kernel.clock.after(0, () => undefined);
  }

  end(): void {
    const { kernel } = this;
    kernel.leader.ended = true;
    this.recovery.cancel();
    this.launchLoader.end();
    this.aclMigration.end();
    this.messages?.unsubscribe();
    kernel.clusterVersion.end();
    kernel.joinedHosts.end();
    kernel.secrets.end();
    kernel.writes.end();
    this.natsApi.end();
    this.supervisors.end();
    kernel.coords.end();
    kernel.directories.end();
    for (const { framework } of this.bundled) framework.end();
    kernel.launchLifecycle.end();
    kernel.agents.end();
    kernel.frameworks.end();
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
      frameworks: this.kernel.frameworks.listViews(),
      warnings: this.warnings(),
      volumeWarnings: this.kernel.volumeController.listWarnings(),
      tasks: this.taskFramework().countByState(),
    };
  }

  metrics(): Metrics {
    return this.kernel.clusterMetrics.report(this.taskFramework()).metrics;
  }

  /** Returns the values for Prometheus. */
  getMetricsInput(): LeaderMetricsInput {
    return {
      ...this.kernel.clusterMetrics.report(this.taskFramework()),
      epoch: this.kernel.epoch,
      queueAgeMs: this.taskFramework().queueAgeMs(this.deps.ports.clock.wallMs()),
      warnings: this.warnings().length,
      services: this.kernel.catalog.listener?.listMetrics() ?? [],
      volumes: this.kernel.volumeController.listUsage(),
      agents: countByState(this.kernel.agents.all(), ({ chart }) => chart.state),
      frameworks: countByState(this.kernel.frameworks.all(), ({ lifecycle }) => lifecycle.state()),
      tasks: this.taskFramework().countByState(),
    };
  }

  invariants(): void {
    this.kernel.allocator.invariants();
  }

  private warnings(): readonly string[] {
    return [...this.kernel.skipped.warnings(), ...this.taskFramework().warnings()];
  }

  /** Returns the framework that runs the tasks submitted over NATS. */
  private taskFramework(): BundledFramework {
    const first = this.bundled[0];
    assert(first !== undefined, 'a master must have a bundled task framework');
    return first.framework;
  }

  private isBundled(id: FrameworkId): boolean {
    return this.bundled.some(({ framework }) => framework.id === id);
  }

  /**
   * The order matters: a bundled framework's record of an attempt is committed before the launch.
   * So an attempt without a launch znode was never sent to an agent, and every launch znode has its
   * attempt.
   */
  private takeChanges(): Iterable<WriteGroup> {
    const { kernel } = this;
    const frameworks = kernel.frameworkStore.takeChanges(this.acl);
    return concatWriteGroups([
      kernel.audit.takeChanges(this.acl),
      kernel.users.takeChanges(this.acl),
      kernel.operators.takeChanges(this.acl),
      kernel.schedule.takeChanges(this.acl),
      kernel.backfillStore.takeChanges(this.acl),
      kernel.usageStore.takeChanges(this.acl),
      kernel.ledger.reservations.takeChanges(this.acl),
      ...this.bundled.map(({ framework }) => framework.takeChanges()),
      frameworks.records,
      kernel.launches.takeChanges(this.aclMigration.acl),
      frameworks.completions,
      this.aclMigration.takeChanges(),
    ]);
  }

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
      else if (launch.allocations.length > 0) held.push({ role, resources, fromMs, toMs });
    });
    kernel.clusterMetrics.addPastAllocations(held);
  }

  /** Recovers the bundled frameworks sequentially. */
  private recoverBundled(index: number): void {
    const next = this.bundled[index];
    if (next === undefined) this.begin();
    else
      next.framework.recover(() => {
        if (!this.kernel.leader.ended) this.recoverBundled(index + 1);
      });
  }

  private begin(): void {
    const { kernel } = this;
    this.deps.cache.clear();
    kernel.log.info('recovered', { launches: kernel.launches.size });
    kernel.leader.startServing();
    adoptInstances(kernel);
    for (const { framework } of this.bundled)
      kernel.clusterMetrics.addPastAllocations(framework.pastAllocations());
    kernel.eventBus.recoveryMs = kernel.clock.wallMs() - this.sinceMs;
    kernel.frameworks.begin();
    kernel.launchLifecycle.startInspection();
    if (kernel.inspection !== undefined) kernel.agents.startInspection(kernel.inspection);
    for (const { framework, link } of this.bundled)
      kernel.frameworks.subscribe(
        { framework_info: framework.info },
        kernel.users.onBehalfOf(LOCAL_USER),
        (found) => {
          link.framework = found;
          return link;
        },
        framework.id,
        () => undefined,
        (error) => this.deps.master.onLeadershipLost(error.message),
      );
    this.messages = kernel.transport.subscribe(
      kernel.subjects.toMaster(this.deps.options.masterId),
      (delivery) => kernel.inbox.receive(delivery),
    );
    kernel.joinedHosts.begin((delivery, host) => kernel.inbox.receive(delivery, host));
    kernel.clusterVersion.follow(kernel.client, () => kernel.registration.closeOutdatedAgents());
    // Runs the first tick soon, for deadlines that expired while there was no leader.
    this.scheduleTick(false);
    this.deps.master.onRecovered();
  }

  /** Whether there is no launch, no pending task and no external framework. */
  private isIdle(): boolean {
    const { launches, frameworks } = this.kernel;
    if (launches.size > 0 || this.taskFramework().hasLiveTasks()) return false;
    return [...frameworks.all()].every(({ id }) => this.isBundled(id));
  }

  private scheduleTick(isIdle = this.isIdle()): void {
    const { kernel } = this;
    const periodMs = (isIdle ? IDLE_TICKS : 1) * kernel.timing.tickMs;
    this.idleTick?.cancel();
    const tick = kernel.clock.after(msUntilAlignedTick(kernel.clock, periodMs), () => {
      if (kernel.leader.ended) return;
      tickKernel(kernel);
      this.areOffersDue = true;
      for (const { framework } of this.bundled) framework.tick();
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
