/**
 * Constructs the components of a leadership, layer by layer from the bottom. Each function receives the layers below it,
 * so a component can only call downwards. The upward calls go through interfaces: LaunchOwner (the frameworks),
 * LedgerListener (the allocator) and PermissionListener (the framework manager).
 */

import type { Epoch } from '#protocol/core/ids.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import type { CoordClient } from '../../client/contract.ts';
import type { AcquiredLock } from '../../client/recipes/contender.ts';
import { SkippedRecords } from '../../client/system/skipped-records.ts';
import { CommitSlicer } from '../../core/commit-slicer.ts';
import { getTrustedClock } from '../../core/retention-clock.ts';
import type { Ports } from '../../ports/actor.ts';
import { Seal } from '../../shared/auth/seal.ts';
import { CoordStatusCollector } from '../../shared/coord-status.ts';
import { CatalogPublisher } from '../agents/catalog-publisher.ts';
import { DuplicateDetector } from '../agents/duplicates.ts';
import { HostFailureTracker } from '../agents/host-failures.ts';
import { AgentInbox } from '../agents/inbox.ts';
import { LivenessMonitor } from '../agents/liveness.ts';
import { RegistrationHandler } from '../agents/registration.ts';
import { AgentWorkerChannel } from '../agents/worker-channel.ts';
import { Alerts } from '../alerts/alerts.ts';
import { AuditLog } from '../auth/audit-log.ts';
import type { SecretReplica } from '../auth/secrets/replica.ts';
import { SecretManager } from '../auth/secrets/secret-manager.ts';
import { UserStore } from '../auth/user-store.ts';
import {
  defaultLimits,
  defaultOffers,
  defaultTiming,
  type MasterOptions,
  type MasterTiming,
  type OfferSettings,
} from '../config/options.ts';
import { AcceptHandler } from '../frameworks/calls/accept.ts';
import { CallHandler } from '../frameworks/calls/call-handler.ts';
import { Explainer } from '../frameworks/calls/explain.ts';
import { LaunchHandler } from '../frameworks/calls/launch.ts';
import { RateLimiter } from '../frameworks/calls/rate-limiter.ts';
import { Reconciler } from '../frameworks/calls/reconcile.ts';
import { FrameworkManager } from '../frameworks/framework-manager.ts';
import { OperationStatusSender } from '../frameworks/operation-statuses.ts';
import { BackfillStore } from '../launches/backfill-store.ts';
import { LaunchDispatcher } from '../launches/dispatcher.ts';
import { ExecutorManager } from '../launches/executors.ts';
import { createExternalOwner } from '../launches/external-owner.ts';
import { LaunchLifecycle } from '../launches/lifecycle.ts';
import { ObstacleTracker } from '../launches/obstacles.ts';
import { Preemptor } from '../launches/preemptor.ts';
import { RevocableLaunches } from '../launches/revocable.ts';
import { StatusSender } from '../launches/status-sender.ts';
import { StatusUpdateHandler } from '../launches/status-updates.ts';
import { SuspectHostTracker } from '../launches/suspect-hosts.ts';
import { ClusterMetrics } from '../metrics/metrics.ts';
import { InverseOfferManager } from '../offers/inverse-offers.ts';
import { OfferBackoff } from '../offers/offer-backoff.ts';
import { OfferManager } from '../offers/offer-manager.ts';
import { OfferTimeouts } from '../offers/offer-timeouts.ts';
import { OptimisticOffers } from '../offers/optimistic-offers.ts';
import { RevocableOffers } from '../offers/revocable-offers.ts';
import { AgentController } from '../operators/agent-controller.ts';
import { MaintenanceController } from '../operators/maintenance-controller.ts';
import { Operators } from '../operators/operators.ts';
import { ReservationManager } from '../operators/reservation-manager.ts';
import { UsageStore } from '../operators/usage-store.ts';
import { WriteBatcher } from '../persistence/write-batcher.ts';
import { HostReports } from '../problems/host-reports.ts';
import { ProblemRegistry } from '../problems/registry.ts';
import { DirectoryProber } from '../relay/directories.ts';
import { JoinedHostProxy } from '../relay/joined-hosts.ts';
import { AgentRelay } from '../relay/relay.ts';
import { Allocator } from '../scheduling/allocator/allocator.ts';
import { StartForecast } from '../scheduling/forecast/start-forecast.ts';
import type { Ledger } from '../scheduling/ledger/ledger.ts';
import { LendingPass } from '../scheduling/lending/lending-pass.ts';
import { policies } from '../scheduling/policies/policies.ts';
import type { SourceReplica } from '../sources/replica.ts';
import { SourceManager } from '../sources/source-manager.ts';
import { AgentMessenger } from '../state/agent-messenger.ts';
import { AgentRegistry } from '../state/agent-registry.ts';
import { ClusterVersionStore } from '../state/cluster-version.ts';
import { EventBus } from '../state/event-bus.ts';
import { FrameworkStore } from '../state/framework-store.ts';
import { HostList } from '../state/host-list.ts';
import type { LaunchStore } from '../state/launch-store.ts';
import { LaunchZnodes } from '../state/launch-znodes.ts';
import { type LeaderLease, LeaderStatus } from '../state/leader-status.ts';
import { MaintenanceStore } from '../state/maintenance.ts';
import { MaintenanceSchedule } from '../state/maintenance-schedule.ts';
import { MoveStore } from '../volumes/move-store.ts';
import { VolumeMover } from '../volumes/mover.ts';
import { VolumeController } from '../volumes/volume-controller.ts';
import { VolumeManager } from '../volumes/volume-manager.ts';

/** The master, as its leadership sees it. */
export interface LeadershipOwner extends LeaderLease {
  /** The state is recovered, and requests can be served. */
  onRecovered(): void;
  /** The leadership cannot continue, for example because a write has failed. */
  onLeadershipLost(reason: string): void;
}

export interface KernelDeps {
  readonly master: LeadershipOwner;
  readonly ports: Ports;
  readonly options: MasterOptions;
  readonly client: CoordClient;
  readonly candidate: AcquiredLock;
  readonly secrets: SecretReplica;
  readonly sources: SourceReplica;
  /** Filled by the warm standby and by recovery. */
  readonly recoveredLaunches: { readonly ledger: Ledger; readonly launches: LaunchStore };
}

/** Layer 1: ports and configuration, persistence, and users. */
export function createBaseLayer(deps: KernelDeps) {
  const { master, ports, options, client, candidate } = deps;
  const { clock, random, transport } = ports;
  const { cluster, digest, ownerAccount: localAccount } = options;
  const epoch = candidate.token as number as Epoch;
  const log = ports.log.child({ epoch });
  const timing: MasterTiming = { ...defaultTiming, ...options.timing };
  const masterLimits = { ...defaultLimits, ...options.limits };
  const settings: OfferSettings = { ...defaultOffers, ...options.offers };
  const seal = new Seal(digest);
  const writes = new WriteBatcher(
    client,
    candidate.path,
    (error) =>
      master.onLeadershipLost(`write to the quorum failed: ${error.code}: ${error.message}`),
    () => clock.monotonicMs(),
    masterLimits.multiOperationsMax,
  );
  const trustedClock = getTrustedClock(ports);
  const users = new UserStore({ clock, trustedClock, random, digest, localAccount });
  const { getHolder } = users;
  const problems = new ProblemRegistry((user) => users.may(user, 'operate'));
  return {
    clock,
    trustedClock,
    random,
    transport,
    inspection: ports.inspection,
    httpClient: ports.httpClient,
    log,
    client,
    options,
    cluster,
    epoch,
    timing,
    masterLimits,
    settings,
    subjects: createSubjects(cluster),
    leader: new LeaderStatus(clock, transport, master),
    problems,
    skipped: new SkippedRecords(log),
    writes,
    slicer: new CommitSlicer(clock, () => writes.backlog(), masterLimits.sliceWorkMax),
    clusterVersion: new ClusterVersionStore(),
    users,
    audit: new AuditLog(clock, log),
    seal,
    secrets: new SecretManager({
      clock,
      trustedClock,
      random,
      client,
      log,
      seal,
      copy: deps.secrets,
      getHolder,
    }),
    sources: new SourceManager({
      clock,
      trustedClock,
      client,
      log,
      seal,
      replica: deps.sources,
      getHolder,
      afterCommit: (effect) => writes.afterCommit(effect),
    }),
  };
}

/** Layer 2: the ledger and the allocator, and the stores of hosts, agents, frameworks and launches. */
export function addStateLayer(
  below: ReturnType<typeof createBaseLayer>,
  { ledger, launches }: KernelDeps['recoveredLaunches'],
) {
  const { clock, log, options, settings } = below;
  const { roles } = ledger;
  const policy = policies[options.policy ?? 'fcfs']({ roles, isStrict: false });
  const allocator = new Allocator(ledger, policy, {
    nowMs: () => clock.wallMs(),
    minAllocatable: settings.minAllocatable,
  });
  const maintenance = new MaintenanceStore();
  const agents = new AgentRegistry(clock, ledger, maintenance, below.clusterVersion);
  const messenger = new AgentMessenger({ ...below, agents, masterId: options.masterId });
  const schedule = new MaintenanceSchedule({ clock, log, agents, messenger });
  return {
    ...below,
    ledger,
    roles,
    allocator,
    lending: new LendingPass({ ledger, allocator, nowMs: () => clock.wallMs() }),
    forecast: new StartForecast({ allocator, ledger, clock }),
    maintenance,
    agents,
    messenger,
    launches,
    launchZnodes: new LaunchZnodes(),
    frameworkStore: new FrameworkStore(),
    schedule,
    hosts: new HostList({ ...below, agents, maintenance, schedule }),
    eventBus: new EventBus(),
  };
}

/** Layer 3: offers and volumes. */
export function addOfferLayer(below: ReturnType<typeof addStateLayer>) {
  const offers = new OfferManager(below);
  const offerBackoff = new OfferBackoff(below);
  const optimisticOffers = new OptimisticOffers({ ...below, offers });
  const volumes = new VolumeManager(below);
  const moves = new MoveStore({ ...below, volumes });
  return {
    ...below,
    offers,
    offerBackoff,
    optimisticOffers,
    revocableOffers: new RevocableOffers({ ...below, offers }),
    offerTimeouts: new OfferTimeouts({ ...below, offers, offerBackoff, optimisticOffers }),
    inverseOffers: new InverseOfferManager({ ...below, offers }, below.settings),
    volumes,
    moves,
    mover: new VolumeMover({ ...below, volumes, moves }),
  };
}

/** Layer 4: launches, from the message to the agent to the status for the framework. */
export function addLaunchLayer(below: ReturnType<typeof addOfferLayer>) {
  const { options } = below;
  const dispatcher = new LaunchDispatcher({ ...below, executor: options.executor ?? 'process' });
  const statuses = new StatusSender(below);
  const obstacles = new ObstacleTracker(below);
  const launchLifecycle = new LaunchLifecycle({ ...below, dispatcher, statuses });
  return {
    ...below,
    dispatcher,
    statuses,
    launchLifecycle,
    externalOwner: createExternalOwner({ ...below, statuses }),
    obstacles,
    suspects: new SuspectHostTracker(below),
    updates: new StatusUpdateHandler({ ...below, launchLifecycle, obstacles }),
    executors: new ExecutorManager({ ...below, launchLifecycle }),
    backfillStore: new BackfillStore(below),
    preemptor: new Preemptor({ ...below, launchLifecycle }),
    revocableLaunches: new RevocableLaunches({ ...below, dispatcher, launchLifecycle }),
  };
}

/** Layer 5: requests that are relayed to agents and coords, and the agents' registration and liveness. */
export function addAgentLayer(below: ReturnType<typeof addLaunchLayer>) {
  const { timing, users, writes, leader, epoch } = below;
  const joinedHosts = new JoinedHostProxy(below);
  const relay = new AgentRelay({
    ...below,
    joinedHosts,
    timeoutMs: timing.relayTimeoutMs,
    getHolder: users.getHolder,
    getCredentialVersion: (name) => users.getCredentialVersion(name),
    afterCommit: (effect) => writes.afterCommit(effect),
  });
  const directories = new DirectoryProber({ ...below, isSettled: () => leader.isSettled() });
  const hostFailures = new HostFailureTracker(below);
  const liveness = new LivenessMonitor({ ...below, hostFailures });
  const registration = new RegistrationHandler({ ...below, hostFailures });
  const catalog = new CatalogPublisher(below);
  const duplicates = new DuplicateDetector(below);
  const workers = new AgentWorkerChannel(below);
  below.volumes.services = catalog;
  return {
    ...below,
    workers,
    joinedHosts,
    relay,
    directories,
    hostFailures,
    liveness,
    registration,
    catalog,
    hostReports: new HostReports(below),
    duplicates,
    coords: new CoordStatusCollector(
      { ...below, gatherMs: timing.coordStatusWaitMs },
      String(epoch),
    ),
    inbox: new AgentInbox({
      ...below,
      workers,
      duplicates,
      joinedHosts,
      relay,
      directories,
      liveness,
      registration,
      catalog,
    }),
  };
}

/** Layer 6: framework subscriptions and calls. */
export function addFrameworkLayer(below: ReturnType<typeof addAgentLayer>) {
  const { clock, frameworkStore, users } = below;
  const { masterId: id, hostname, port, version } = below.options;
  const operations = new OperationStatusSender(clock, frameworkStore);
  const frameworks = new FrameworkManager({
    ...below,
    operations,
    masterInfo: { id, hostname, port, version },
  });
  users.listener = frameworks;
  const rateLimiter = new RateLimiter(clock, frameworkStore);
  const explain = new Explainer(below);
  const calls = new CallHandler({
    ...below,
    frameworks,
    operations,
    rateLimiter,
    acceptHandler: new AcceptHandler({
      ...below,
      operations,
      launchHandler: new LaunchHandler(below),
    }),
    reconciler: new Reconciler(below),
    explain,
  });
  return { ...below, operations, frameworks, rateLimiter, calls, explain };
}

/** Layer 7: operator actions and metrics. */
export function addOperatorLayer(below: ReturnType<typeof addFrameworkLayer>) {
  const { allocator, writes, leader, timing } = below;
  const agentController = new AgentController({
    ...below,
    afterCommit: (effect) => writes.afterCommit(effect),
    isServiceInstance: (attemptId) => below.catalog.listener?.isInstance(attemptId) === true,
    isLeaderNew: () => leader.servingForMs < timing.pingTimeoutMs,
  });
  return {
    ...below,
    operators: new Operators({
      ...below,
      policy: { policy: allocator.policyName, strict: allocator.isStrict },
    }),
    usageStore: new UsageStore(below),
    alerts: new Alerts(below),
    agentController,
    maintenanceController: new MaintenanceController({ ...below, agentController }),
    volumeController: new VolumeController(below),
    reservationManager: new ReservationManager(below),
    clusterMetrics: new ClusterMetrics(below),
  };
}
