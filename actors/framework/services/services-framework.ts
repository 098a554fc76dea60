/**
 * Services and their configuration (docs/design/services.md#reconciliation). Like schedules, they
 * live in the leading master, store their state in the tree, and run their instances as ordinary
 * tasks.
 *
 * A change's path: api/service-handlers.ts → rollout/deployments.ts → rollout/reconciler.ts, which
 * asks rollout/planner.ts for the next step, and publishes the ready instances (discovery/).
 */

import type { AgentMessages } from '#protocol/agents/messages.ts';
import type { Problem } from '#protocol/cluster/problems.ts';
import { PER_AGENT } from '#protocol/services/service-spec.ts';
import type {
  KeptAllocation,
  MovingVolumes,
  ServiceListener,
  VolumeClaim,
} from '../../client/system/service-host.ts';
import type { WeightedSteps } from '../../core/commit-slicer.ts';
import type { Holder } from '../../shared/auth/shared-limit.ts';
import type { MetricFamily } from '../../shared/prometheus.ts';
import type { EndpointHandlers, EndpointsIn } from '../../shared/scheduler/handlers.ts';
import { listDomainShareProblems } from './admission/domains.ts';
import { listShareProblems } from './admission/shares.ts';
import { createScheduledServices } from './api/commands.ts';
import { createConfigHandlers } from './api/config-handlers.ts';
import { createSecretHandlers } from './api/secret-handlers.ts';
import { createServiceHandlers } from './api/service-handlers.ts';
import { ServiceRegistry } from './discovery/registry.ts';
import { IngressController } from './ingress/controller.ts';
import { listIngressProblems } from './ingress/views.ts';
import { markForShutdown } from './instances/agent-shutdown.ts';
import { InstancePreemption } from './instances/preemption.ts';
import type { ScheduledServices, ServiceDeps } from './model/contract.ts';
import {
  getCommandPlaceId,
  getPlaceId,
  type Instance,
  isRetired,
  listInstances,
  type Service,
} from './model/records.ts';
import { isSecret } from './model/secrets.ts';
import { recordFetchReply } from './needs/image-fetches.ts';
import { listSecretProblems } from './needs/secrets.ts';
import { listClaims } from './needs/volumes.ts';
import {
  explainUnserved,
  findMoveRefusal,
  listTiedVolumes,
  prepareMove,
} from './placement/move-target.ts';
import { listAwaitedAgents } from './placement/waits.ts';
import { Reconciler } from './rollout/reconciler.ts';
import { createVolumeFilter } from './rollout/volume-restore.ts';
import { buildServiceMetrics } from './status/metrics.ts';
import { toSummary } from './status/views.ts';
import type { Deps } from './store/deps.ts';
import { ServiceStore } from './store/service-store.ts';
import { ServiceTimers } from './store/timers.ts';

/** Agents that join, leave or are drained raise no event here, so every service is checked this often. */
const RESYNC_MS = 1000;
/** Bounds the length of a turn. Work that remains continues when the turn's writes are committed. */
const PASSES_PER_TURN = 3;

export class ServicesFramework implements ServiceListener {
  readonly handlers: EndpointHandlers<EndpointsIn<'service' | 'config' | 'secret'>>;
  readonly store: ServiceStore;
  readonly scheduled: ScheduledServices;
  private readonly deps: Deps;
  private readonly registry: ServiceRegistry;
  private readonly timers: ServiceTimers;
  private readonly reconciler: Reconciler;
  /** The services that wait for the proxies or the registry to confirm a change. */
  private readonly inTransition = new Set<Service>();
  private commandOwnersCache: Map<string, Service> | undefined;
  private readonly preemption: InstancePreemption;
  private readonly ingress: IngressController;
  private isStarted = false;
  /** As of the last turn. */
  private seen = { isSettled: false, agentsVersion: 0 };

  constructor(deps: ServiceDeps) {
    const { ports, client, acl, afterSend } = deps;
    this.store = new ServiceStore(deps);
    this.timers = new ServiceTimers(ports.clock, (service) => this.store.changed.add(service));
    const onWritten = () => this.onProxyReport();
    this.registry = new ServiceRegistry({ ...ports, client, acl, afterSend, onWritten });
    this.deps = { ...deps, store: this.store, timers: this.timers };
    this.scheduled = createScheduledServices(this.deps);
    this.reconciler = new Reconciler(this.deps, this.registry);
    this.preemption = new InstancePreemption(this.deps);
    const { deployments } = this.reconciler;
    this.ingress = new IngressController(this.deps, this.registry);
    const handlerDeps = {
      ...this.deps,
      registry: this.registry,
      deployments,
      ingress: this.ingress,
    };
    this.handlers = {
      ...createServiceHandlers(handlerDeps),
      ...createConfigHandlers(handlerDeps),
      ...createSecretHandlers(handlerDeps),
    };
    deps.serviceHost.catalog.listener = this;
  }

  *listProblems(getHolder: (owner: string) => Holder): Generator<Problem> {
    yield* listShareProblems(this.store, getHolder);
    yield* listDomainShareProblems(this.store, getHolder);
    yield* listIngressProblems(this.ingress.getState());
    for (const service of this.store.services.values())
      yield* listSecretProblems(this.store.config, service);
    const remedy = 'an operator can delete the znode that is in its way, with "mesozoo zk"';
    for (const message of this.registry.listConfigErrors())
      yield { code: 'CONFIG_UNPUBLISHED', severity: 'warning', object: 'config', message, remedy };
  }

  listSummaries() {
    return Array.from(this.store.services.values(), (service) => toSummary(this.deps, service));
  }

  /** Reconciles the services that have changed. Called at the end of each turn, after recovery. */
  reconcile(): void {
    this.observeAgents();
    if (this.store.changed.size > 0 || !this.isStarted)
      this.deps.slicer.runIfIdle(this, this.reconcileChanged());
  }

  /** Nothing may be allocated before the recovered services have asked for their places. */
  get isCatchingUp(): boolean {
    return !this.isStarted;
  }

  /** The services that run `beforeDeploy`, by its task. The master asks before the first pass. */
  private get commandOwners(): Map<string, Service> {
    this.commandOwnersCache ??= new Map(
      [...this.store.services.values()].flatMap((service) =>
        service.beforeDeploy ? [[service.beforeDeploy.taskId, service]] : [],
      ),
    );
    return this.commandOwnersCache;
  }

  /**
   * Marks the services that a change of the agents may let start an instance. If they waited for
   * their periodic pass, batch work would take a new agent's room first. A new leader is *settled*
   * once the live agents have had time to register with it.
   */
  private observeAgents(): void {
    const { serviceHost } = this.deps;
    const { isSettled, agentsVersion } = this.seen;
    const hasSettled = !isSettled && serviceHost.isSettled();
    if (!hasSettled && agentsVersion === serviceHost.getAgentsVersion()) return;
    this.seen = {
      isSettled: isSettled || hasSettled,
      agentsVersion: serviceHost.getAgentsVersion(),
    };
    const isPending = ({ chart }: Instance) => chart.value === 'pending';
    for (const service of this.store.services.values())
      if (hasSettled || service.count === PER_AGENT || listInstances(service).some(isPending))
        this.store.changed.add(service);
  }

  private *reconcileChanged(): WeightedSteps {
    const { changed } = this.store;
    const { commandOwners } = this;
    for (let pass = 0; pass < PASSES_PER_TURN && changed.size > 0; pass++)
      for (const service of [...changed]) {
        changed.delete(service);
        if (service.beforeDeploy) commandOwners.delete(service.beforeDeploy.taskId);
        // A service's last timer may fire after it has been removed.
        if (!service.chart.isFinal) this.reconciler.reconcile(service);
        if (service.beforeDeploy) commandOwners.set(service.beforeDeploy.taskId, service);
        this.scheduleNextPass(service);
        // A pass that changes nothing counts only by its time.
        yield 0;
      }
    if (!this.isStarted) this.start();
    this.ingress.update();
  }

  onTaskChanged(taskId: string): void {
    const instance = this.store.instancesByTask.get(taskId);
    if (instance !== undefined) this.store.changed.add(this.store.get(instance.service));
    // Tasks change during recovery too, when the services may not have been read yet.
    const preparing = this.commandOwnersCache?.get(taskId);
    if (preparing !== undefined) this.store.changed.add(preparing);
  }

  isInstance(attemptId: string): boolean {
    return this.findInstance(attemptId) !== undefined;
  }

  findInstanceIndex(attemptId: string): number | undefined {
    return this.findInstance(attemptId)?.index;
  }

  listMetrics(): MetricFamily[] {
    // The desired counts are not known before the first pass.
    return this.isStarted ? buildServiceMetrics([...this.store.services.values()]) : [];
  }

  listClaims(volume: string, owner: string): VolumeClaim[] {
    return listClaims(this.store.services.values(), volume, owner);
  }

  createVolumeFilter(volume: string, owner: string): (agentId: string) => boolean {
    return createVolumeFilter(this.deps, volume, owner);
  }

  listTiedVolumes(move: MovingVolumes) {
    return listTiedVolumes(this.deps, move);
  }

  findMoveRefusal(move: MovingVolumes) {
    return findMoveRefusal(this.deps, move);
  }

  prepareMove(move: MovingVolumes) {
    return prepareMove(this.deps, move);
  }

  explainUnserved(move: MovingVolumes) {
    return explainUnserved(this.deps, move);
  }

  /** A move of volumes has changed its state, so instances may have to stop or start. */
  onMovesChanged(): void {
    for (const service of this.store.services.values()) this.store.changed.add(service);
  }

  listAwaitedAgents(): string[] {
    return [...this.store.services.values()].flatMap(listAwaitedAgents);
  }

  listServicesOn(agentId: string): string[] {
    const isAffected = (service: Service) =>
      listInstances(service).some(({ location }) => location?.agentId === agentId) ||
      listAwaitedAgents(service).includes(agentId);
    return [...this.store.services.values()].filter(isAffected).map(({ name }) => name);
  }

  onAgentShutdown(attemptId: string): boolean {
    const instance = this.findInstance(attemptId);
    if (instance !== undefined) markForShutdown(this.deps, instance);
    return instance !== undefined;
  }

  findPlaceId(taskOrAttemptId: string): string | undefined {
    const preparing = this.commandOwners.get(getTaskId(taskOrAttemptId));
    if (preparing !== undefined) return getCommandPlaceId(preparing);
    const instance = this.findInstance(taskOrAttemptId);
    // A user may retry the last task of an instance that waits. That is an ordinary task then.
    if (instance === undefined || instance.chart.outerState === 'waiting') return undefined;
    return getPlaceId(this.store.get(instance.service), instance);
  }

  isPerAgentInstance(taskOrAttemptId: string): boolean {
    const instance = this.findInstance(taskOrAttemptId);
    return instance !== undefined && this.store.get(instance.service).count === PER_AGENT;
  }

  listStoredPlaces(): Map<string, readonly KeptAllocation[]> {
    const stored = new Map<string, readonly KeptAllocation[]>();
    for (const service of this.store.services.values())
      for (const instance of service.volatile.instances)
        if (instance.kept) stored.set(getPlaceId(service, instance), instance.kept);
    return stored;
  }

  onPlaceSecured(service: string): void {
    this.store.changed.add(this.store.get(service));
  }

  mayPreempt(): boolean {
    return this.preemption.mayPreempt();
  }

  getPreemptionCost(attemptId: string): number {
    const instance = this.findInstance(attemptId);
    // A service's task without an instance is its `beforeDeploy` command, often a migration of a
    // database. Stopping that halfway is worse than stopping any instance.
    return instance === undefined
      ? Number.MAX_SAFE_INTEGER
      : this.preemption.getCost(instance.service);
  }

  preempt(attemptId: string, message: string): boolean {
    const instance = this.findInstance(attemptId);
    if (instance !== undefined) this.preemption.preempt(instance, message);
    return instance !== undefined;
  }

  onProxyReport(): void {
    for (const service of this.inTransition) this.store.changed.add(service);
  }

  onImageFetched(reply: AgentMessages['imageFetched']): void {
    const service = this.store.services.get(reply.service);
    // The service was removed while the agent fetched its image.
    if (service === undefined) return;
    recordFetchReply(service, reply, this.deps.ports.clock.monotonicMs());
    this.store.changed.add(service);
  }

  onFilesReplaced(attemptId: string, revision: number, error: string | undefined): void {
    const instance = this.findInstance(attemptId);
    // The reply is outdated if the task has ended, or newer files have been sent since.
    if (instance === undefined || revision !== instance.volatile.filesSent?.revision) return;
    instance.volatile.filesError = error && `its configuration files are outdated: ${error}`;
    if (error !== undefined) return;
    instance.filesRevision = revision;
    this.store.saveInstance(instance);
  }

  /** Once all recovered services are published, removes what earlier leaders have left behind. */
  private start(): void {
    const { store, registry } = this;
    this.isStarted = true;
    for (const { key, value } of store.config.list())
      if (!isSecret({ key })) registry.publishConfig(key, value);
    this.deps.serviceHost.catalog.markComplete();
    if (store.wasUsed) this.deps.serviceHost.catalog.invalidate();
    if (store.wasUsed || store.config.records.exists) registry.removeStale();
  }

  private scheduleNextPass(service: Service): void {
    const { value, isFinal } = service.chart;
    const isChanging = value === 'deploying' || value === 'stopping' || value === 'removing';
    if (isChanging || listInstances(service).some(isRetired)) this.inTransition.add(service);
    else this.inTransition.delete(service);
    if (!isFinal) this.timers.isDue(service, this.deps.ports.clock.monotonicMs() + RESYNC_MS);
  }

  /** An attempt's id begins with the id of its task. */
  private findInstance(attemptId: string): Instance | undefined {
    return this.store.instancesByTask.get(getTaskId(attemptId));
  }
}

function getTaskId(taskOrAttemptId: string): string {
  const end = taskOrAttemptId.indexOf('.');
  return end === -1 ? taskOrAttemptId : taskOrAttemptId.slice(0, end);
}
