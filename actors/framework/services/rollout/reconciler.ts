/**
 * The control loop of a service: compares its instances with what its deployment wants, and takes
 * the next step. It acts only on stored state, so a new leader continues wherever the old one
 * stopped.
 *
 * A *pass* is one call of `reconcile`. The *stable* version is the last one that was deployed
 * successfully. *Canaries* are instances of a new version that run beside the stable ones, on
 * trial. *Surge* is the number of instances above the count during an update. To *retire* an
 * instance is to take it out of discovery, let its connections drain, and stop it.
 */

import { resolveAuto } from '#protocol/services/auto-values.ts';
import { isExclusive, PER_AGENT } from '#protocol/services/service-spec.ts';
import { buildCatalogEntry } from '../discovery/catalog-entry.ts';
import type { ServiceRegistry } from '../discovery/registry.ts';
import { updateStablePorts } from '../discovery/stable-ports.ts';
import { buildTraefikRoute } from '../discovery/traefik.ts';
import { retireForShutdown } from '../instances/agent-shutdown.ts';
import { isLingering } from '../instances/draining.ts';
import { explainRetirement } from '../instances/ends.ts';
import { hasStaleAddress, InstanceController } from '../instances/instances.ts';
import { releaseEndedVersion } from '../instances/restart-policy.ts';
import { type ServiceEvent, serviceChart } from '../model/charts.ts';
import {
  getDeployment,
  getTargetVersion,
  getVersion,
  hasCanaries,
  hasCompleted,
  hasEnded,
  type Instance,
  isDueForRetry,
  isInCrashLoop,
  isPreparing,
  isReady,
  isRetired,
  isServing,
  listInstances,
  listLiveVersions,
  type Service,
  type Version,
} from '../model/records.ts';
import {
  awaitsCompletion,
  awaitsDeployment,
  listStoppingDependents,
} from '../needs/dependencies.ts';
import { findLinkedVersion, hasStaleLinks } from '../needs/links.ts';
import { endQueuedCommands, listStoppedByMove } from '../needs/volume-moves.ts';
import { listLeavingInstances, updateBinding } from '../placement/application-agent.ts';
import { observeImages } from '../placement/images.ts';
import { assignAgentIndexes } from '../placement/per-agent.ts';
import { isBound } from '../placement/rules.ts';
import { confirmEnds } from '../placement/singleton.ts';
import { recordKnownAgents } from '../placement/spreading.ts';
import { hasVersionWait, selectSubmittable, withdrawIfQueued } from '../placement/waits.ts';
import type { Deps } from '../store/deps.ts';
import { DeploymentController } from './deployments.ts';
import { PlacePlan } from './places.ts';
import { countTowardSurge, type PlannedInstance } from './planner.ts';
import { advancePreparation, isPrepared, yieldRoomToCommand } from './preparation.ts';

/** Keeps a turn short when a large service starts. */
const SUBMISSIONS_PER_PASS = 20;

export class Reconciler {
  readonly deployments: DeploymentController;
  private readonly deps: Deps;
  private readonly registry: ServiceRegistry;
  private readonly instances: InstanceController;
  /** Of the current pass. */
  private places!: PlacePlan;

  constructor(deps: Deps, registry: ServiceRegistry) {
    this.deps = deps;
    this.registry = registry;
    this.deployments = new DeploymentController(deps);
    this.instances = new InstanceController(deps, registry);
  }

  /** Runs one pass. Every change marks the service in `store.changed`, which causes another. */
  reconcile(service: Service): void {
    const { serviceHost, store } = this.deps;
    this.deployments.deployConfigChange(service);
    for (const instance of listInstances(service)) this.instances.observe(service, instance);
    this.deployments.deployLinkChange(service);
    service.volatile.wait = undefined;
    this.deployments.advanceResolution(service);
    observeImages(this.deps, service);
    for (const instance of updateBinding(this.deps, service)) withdrawIfQueued(this.deps, instance);
    for (const instance of listLeavingInstances(this.deps, service))
      store.retireInstance(instance, explainRetirement(this.deps, service, instance));
    for (const [instance, reason] of listStoppedByMove(this.deps, service))
      store.retireInstance(instance, reason);
    endQueuedCommands(this.deps, service);
    const isPreparationTimed = advancePreparation(this.deps, service);
    service.volatile.stopsAfter = listStoppingDependents(this.deps, service);
    confirmEnds(this.deps, service);
    retireForShutdown(this.deps, service);
    releaseEndedVersion(store, service);
    this.updateIndexes(service);
    yieldRoomToCommand(this.deps, service);
    updateStablePorts(this.deps, service);
    this.places = new PlacePlan(this.deps, service);
    const isComplete = this.stepAll(service);
    const submittable = selectSubmittable(this.deps, service);
    const isWaiting = listInstances(service).some(hasVersionWait);
    // A deployment fails if it makes no progress until its deadline. While it waits for something
    // with a time limit of its own, such as `beforeDeploy` or the deployment of a dependency, that
    // would be premature. Clearing `progress` restarts the deadline.
    if (
      isPreparationTimed ||
      [service, ...listInstances(service)].some(awaitsMove) ||
      awaitsCompletion(this.deps, service) ||
      (isWaiting && awaitsDeployment(this.deps, service))
    )
      service.volatile.progress = undefined;
    const withRoom = submittable.values().filter((instance) => this.places.takeRoom(instance));
    for (const instance of withRoom.take(SUBMISSIONS_PER_PASS))
      this.instances.submit(service, instance);
    recordKnownAgents(this.deps, service);
    this.places.declare();
    const revision = this.publish(service);
    for (const instance of listInState(service, 'draining'))
      this.instances.awaitDrain(service, instance, revision);
    const isPublished = () =>
      this.registry.isWritten(service.name) && serviceHost.catalog.isApplied(service.name);
    if (service.chart.isActive) this.deployments.advance(service, isComplete && isPublished());
    const hasTasks = service.volatile.instances.size > 0 || service.beforeDeploy !== undefined;
    // A stop or removal is complete only when no task is left, the agents have confirmed the end of
    // a singleton's lost tasks, and discovery no longer lists the instances.
    if (!service.chart.isActive && (hasTasks || service.unconfirmed || !isPublished())) return;
    const event = toServiceEvent(service);
    if (event && serviceChart.canHandle(service.chart, event)) store.sendToService(service, event);
    if (!service.chart.isFinal) return;
    serviceHost.catalog.withdraw(service.name);
    serviceHost.claimPorts(service.name, undefined);
  }

  private updateIndexes(service: Service): void {
    const { chart, owner } = service;
    // A canary's constraints must not remove stable instances.
    const version = listLiveVersions(service).at(
      hasCanaries(service) || isPreparing(service) ? 0 : -1,
    )!;
    // A rollback keeps the count, and may return to a version that is a singleton.
    const count = version.settings.singleton && service.count !== 0 ? 1 : service.count;
    const { assigned, indexes } =
      count === PER_AGENT
        ? assignAgentIndexes(this.deps, version, service, owner, { includesDraining: true })
        : { assigned: [], indexes: [...Array(count).keys()] };
    service.volatile.indexes = chart.isActive ? indexes : [];
    if (`${assigned}` === `${service.agentIndexes}`) return;
    service.agentIndexes = assigned;
    this.deps.store.saveService(service);
  }

  /** Canaries are a second group beside the stable instances. Returns whether the goal is reached. */
  private stepAll(service: Service): boolean {
    const target = getTargetVersion(service);
    const { indexes } = service.volatile;
    const all = listInstances(service);
    // The service is being stopped, but keeps its instances until its dependents have stopped.
    if (service.volatile.stopsAfter?.length) return false;
    if (service.chart.isActive && (isPreparing(service) || !isPrepared(service, target))) {
      this.keepStable(service);
      return false;
    }
    if (!hasCanaries(service)) return this.step(service, target, indexes, all);
    const canaryIndexes = indexes.slice(0, target.settings.update.canary);
    const isCanary = ({ version, index }: Instance) =>
      getVersion(service, version).taskHash === target.taskHash && canaryIndexes.includes(index);
    const listOthers = () => listInstances(service).filter((one) => !isCanary(one));
    const countSurge = (group: readonly Instance[], count: number) => {
      const planned = group.map((one) => this.assess(service, one, target));
      return Math.max(0, countTowardSurge(planned, count) - count);
    };
    const canaries = all.filter(isCanary);
    const stable = getVersion(service, service.stableVersion!);
    this.step(service, stable, indexes, listOthers(), countSurge(canaries, canaryIndexes.length));
    const usedSurge = countSurge(listOthers(), indexes.length);
    return this.step(service, target, canaryIndexes, canaries, usedSurge);
  }

  /** Maintains the last good version, if there is one, while no instance of the target may start. */
  private keepStable(service: Service): void {
    const { stableVersion, volatile } = service;
    if (stableVersion === undefined) return;
    const { keptCount = 0 } = getDeployment(service).preparation ?? {};
    const indexes = volatile.indexes.filter(
      (index) => index < keptCount && !volatile.yieldedIndexes?.includes(index),
    );
    this.step(service, getVersion(service, stableVersion), indexes, listInstances(service));
  }

  private step(
    service: Service,
    version: Version,
    indexes: readonly number[],
    instances: readonly Instance[],
    usedSurge = 0,
  ): boolean {
    const { store } = this.deps;
    const { update } = resolveAuto(version);
    for (const instance of instances) this.adopt(service, instance, version);
    const { start, retire, isComplete } = this.places.planStep(
      { ...update, indexes, usedSurge, isExclusive: isExclusive(version) },
      version,
      instances.map((instance) => ({ instance, ...this.assess(service, instance, version) })),
    );
    for (const { instance } of retire)
      store.retireInstance(instance, explainRetirement(this.deps, service, instance));
    for (const index of start) store.addInstance(service, index, version);
    return isComplete;
  }

  /** Moves an instance to `version` without a restart, if that version runs the same task. */
  private adopt(service: Service, instance: Instance, version: Version): void {
    const own = getVersion(service, instance.version);
    if (own === version || own.taskHash !== version.taskHash || hasEnded(instance)) return;
    instance.version = version.number;
    this.deps.store.saveInstance(instance);
  }

  private assess(service: Service, instance: Instance, version: Version): PlannedInstance {
    if (hasEnded(instance)) return assessEnded(service, instance, version);
    const { index, chart, location, taskId } = instance;
    const { state: agent, isDrained } =
      (location && this.deps.serviceHost.getAgent(location.agentId)) ?? {};
    const isUnreachable = location && this.deps.tasks.get(taskId!)?.state === 'TASK_UNREACHABLE';
    let health: PlannedInstance['health'] = isReady(instance) ? 'ready' : 'down';
    if (isUnreachable) health = 'unreachable';
    // After an election, an agent is `away` until it registers with the new leader. It may have
    // died with the previous one, so its instance must not count as available, or we would retire
    // another.
    else if (chart.value === 'available' && agent !== 'away') health = 'available';

    const { singleton } = version.settings;
    const stopsFirst = resolveAuto(version).update.maxSurge === 0;
    const isMovable = !isBound(service, version);
    const isOutdated =
      (instance.version !== version.number && !mayStayOutdated(service, instance)) ||
      hasStaleLinks(this.deps.store, instance) ||
      hasStaleAddress(this.deps, service, instance);
    // An instance from before a change to `per-agent` may have the index of another agent.
    const isMisplaced =
      location && service.agentIndexes.some(([id, at]) => at === index && id !== location.agentId);
    const stopsLast = service.count === PER_AGENT && isDrained && !isMisplaced;
    let intent: PlannedInstance['intent'] = 'keep';
    if (isRetired(instance)) intent = 'retired';
    else if (isUnreachable) intent = isMovable && !singleton ? 'move' : 'keep';
    // A per-agent instance on a drained agent has nowhere to move. It keeps running until its index
    // is no longer wanted. A draining agent keeps no room for a successor, so we do not replace it.
    else if (stopsLast) intent = 'keep';
    else if (isOutdated || isMisplaced || agent === 'pastDrainDeadline') intent = 'replace';
    // Without surge, an instance stops first, and so only when its successor has room (places.ts).
    else if (agent === 'draining' && isMovable) intent = stopsFirst ? 'replace' : 'move';
    // The replacement must not count as surplus while the drained agent registers with a new leader.
    else if (isDrained && isMovable && !stopsFirst) intent = 'move';
    return {
      index,
      health,
      intent,
      mayLackPeer: mayLackPeer(service, instance, version),
      isLingering: isLingering(this.deps, service, instance, version),
    };
  }

  /** Returns the catalog's revision. */
  private publish(service: Service): number {
    const { serviceHost } = this.deps;
    service.volatile.linkedVersion = findLinkedVersion(this.deps.store, service);
    const entry = buildCatalogEntry(service);
    if (service.chart.value === 'removing' && !isServing(service))
      this.registry.withdraw(service.name);
    else this.registry.publish(entry, buildTraefikRoute(service));
    return serviceHost.catalog.publish(entry);
  }
}

function awaitsMove({ volatile }: Service | Instance): boolean {
  return volatile.wait?.blocker?.kind === 'move';
}

function listInState(service: Service, state: Instance['chart']['value']): Instance[] {
  return listInstances(service).filter(({ chart }) => chart.value === state);
}

/** An instance that has completed has reached its goal. One that is replaced has nothing to hand over. */
function assessEnded(service: Service, instance: Instance, version: Version): PlannedInstance {
  const { index } = instance;
  if (instance.version !== version.number || isDueForRetry(service, instance))
    return { index, intent: 'replace', health: 'down' };
  return { index, intent: 'keep', health: hasCompleted(instance) ? 'available' : 'down' };
}

/**
 * Whether the instance has become unready during an update that stops instances first. A member of
 * a replicated store may fail its check only because the update has stopped a peer. If we took it
 * for broken, we would replace it at once, and the store would lose another member.
 */
function mayLackPeer(service: Service, { chart, sinceMs }: Instance, next: Version): boolean {
  const deployment = getDeployment(service);
  return (
    chart.value === 'unready' &&
    resolveAuto(next).update.maxSurge === 0 &&
    deployment.chart.value === 'rolling' &&
    sinceMs > deployment.sinceMs
  );
}

/** A deployment that fails without a rollback leaves its ready instances, and scaling keeps them. */
function mayStayOutdated(service: Service, instance: Instance): boolean {
  const { chart, cause } = getDeployment(service);
  return (
    isReady(instance) && (chart.value === 'failed' || cause === 'scale' || isPreparing(service))
  );
}

function toServiceEvent(service: Service): ServiceEvent | undefined {
  if (!service.chart.isActive) return 'ALL_STOPPED';
  if (!getDeployment(service).chart.isFinal) return undefined;
  const instances = listInstances(service).filter((one) => !isRetired(one));
  if (instances.some(isInCrashLoop)) return 'CRASH_LOOP_DETECTED';
  const desired = service.volatile.indexes.length;
  if (desired > 0 && instances.length >= desired && instances.every(hasEnded))
    return instances.every(hasCompleted) ? 'ALL_COMPLETED' : 'ALL_ENDED';
  const isComplete = instances.filter((one) => isReady(one) || hasCompleted(one)).length >= desired;
  return isComplete ? 'ALL_READY' : 'INSTANCE_MISSING';
}
