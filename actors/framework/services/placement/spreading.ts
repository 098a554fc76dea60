/**
 * Keeps instances spread that have to wait: for the agents after a start of the cluster, or for
 * resources. Otherwise all of them would go to the first agent that has room.
 *
 * An instance's *place* is the master's reservation of room for it on one agent. An agent's *share*
 * is the number of instances that it would have if they were spread evenly.
 */

import { resolveDefaults } from '#protocol/resources/defaults.ts';
import { addResources, fits } from '#protocol/resources/resources.ts';
import { PER_AGENT } from '#protocol/services/service-spec.ts';
import {
  getPlaceId,
  getTargetVersion,
  getVersion,
  type Instance,
  isReady,
  isRetired,
  listInstances,
  type Service,
} from '../model/records.ts';
import { wasProvided } from '../needs/image-fetches.ts';
import { listInstanceVolumes, sumNewVolumesMiB } from '../needs/volumes.ts';
import type { Deps } from '../store/deps.ts';
import { AGENTS_REGISTER_MS, isLasting } from './blockage.ts';
import { toPlaceDemand } from './demands.ts';
import { isBound, listAllowedAgents, toNextTask } from './rules.ts';
import { weighSuspects } from './suspects.ts';

/** Room often appears on several agents in short succession, as when batch work ends or is killed. */
const MORE_ROOM_MS = 3000;
/** Bounds the size of the service's record. */
const KNOWN_AGENTS_MAX = 32;

/** Whether the agents have registered with this leader, or have had time to. */
export function haveAgentsRegistered({ serviceHost }: Deps, service: Service): boolean {
  if (!serviceHost.isSettled()) return false;
  if (serviceHost.servingForMs() > AGENTS_REGISTER_MS) return true;
  // While some instances run, this is a failover, and a missing agent has probably failed too.
  if (listInstances(service).some(({ location }) => location) || !maySpread(service)) return true;
  // A service that has never been healthy knows no agents, and so waits for none.
  return (service.knownAgents ?? []).every(
    (agentId) => (serviceHost.getAgent(agentId)?.state ?? 'away') !== 'away',
  );
}

/**
 * Whether a queued task must be withdrawn, because it would take the first agent that registers.
 * Such tasks remain from `mesozoo down`, during which the master queues the instances' successors.
 */
export function isQueuedTooEarly(deps: Deps, service: Service): boolean {
  if (haveAgentsRegistered(deps, service) || !maySpread(service)) return false;
  return !listInstances(service).some(({ location }) => location);
}

/**
 * Finds room for the pending instances of one pass. An instance takes whatever room there is, so that
 * batch work does not. On an agent that has its share, it keeps that room and waits briefly for other.
 */
export class RoomSearch {
  private readonly deps: Deps;
  private readonly service: Service;
  /** Looking for room examines every agent, and gives all instances of a version the same answer. */
  private readonly versionsWithoutRoom = new Set<number>();
  private crowding: { readonly found: Crowding | undefined; mayImprove?: boolean } | undefined;

  constructor(deps: Deps, service: Service) {
    this.deps = deps;
    this.service = service;
  }

  /**
   * Returns whether to submit the instance's task now. With `isSuccessor`, its place asks for the room
   * of a task that still runs.
   */
  takeRoom(instance: Instance, isSuccessor: boolean): boolean {
    const { deps, service } = this;
    const { places } = deps.serviceHost;
    const id = getPlaceId(service, instance);
    const version = getVersion(service, instance.version);
    // Undefined if the place has no room yet, as for a new index or on a full cluster.
    const before = places.getKept(id)?.agentId;
    const mayWait = maySpread(service);
    if (before === undefined) instance.volatile.crowdedSinceMs = undefined;
    if (mayWait && this.awaitsOtherAgent(instance)) return false;
    if (mayWait && before === undefined && this.versionsWithoutRoom.has(version.number))
      return false;
    const demand = toPlaceDemand(deps, toNextTask(service, instance));
    // This pass has already asked for the place's room together with what the running predecessor
    // will free. A request without that room would fail, and the two would replace each other in
    // every pass. So we make it only if it can succeed.
    if (mayWait && isSuccessor && places.findObstacle(id, demand) !== 'none') return false;
    const hasMoved = instance.volatile.crowdedSinceMs && !this.getPerAgentMax(instance);
    // The predecessor was stopped only once this agent had the image. On another agent, the index
    // would stay down during a pull.
    const hasImage = instance.taskId === undefined && wasProvided(service, version, before);
    const hasOneAgent = service.count === PER_AGENT || version.settings.networks;
    const isChosen = hasMoved || hasImage || version.request.placement || hasOneAgent;
    const preferred = isChosen ? undefined : chooseSpreadAgent(deps, service, instance);
    const agentId = places.secure(id, demand, preferred);
    if (agentId !== undefined && agentId !== before) this.crowding = undefined;
    if (!mayWait || isSuccessor) return true;
    if (agentId !== undefined && !this.awaitsOtherAgent(instance)) return true;
    this.versionsWithoutRoom.add(version.number);
    return false;
  }

  /** Returns an agent's share of the instances, if the instance's place is on one that exceeds it. */
  getPerAgentMax(instance: Instance): number | undefined {
    this.crowding ??= { found: findCrowding(this.deps, this.service) };
    const { found } = this.crowding;
    return found?.instances.has(instance) ? found.perAgentMax : undefined;
  }

  private awaitsOtherAgent(instance: Instance): boolean {
    const { deps, service } = this;
    const { volatile } = instance;
    const perAgentMax = this.getPerAgentMax(instance);
    if (perAgentMax === undefined) return false;
    const demand = toPlaceDemand(deps, toNextTask(service, instance), { perAgentMax });
    this.crowding!.mayImprove ??= !isLasting(
      deps.serviceHost.places.findObstacle(getPlaceId(service, instance), demand),
    );
    if (!this.crowding!.mayImprove) return false;
    volatile.crowdedSinceMs ??= deps.ports.clock.monotonicMs();
    if (deps.timers.isDue(service, volatile.crowdedSinceMs + MORE_ROOM_MS)) return false;
    volatile.wait = { kind: 'room', explain: () => 'it waits briefly for room on other agents' };
    return true;
  }
}

/**
 * Returns the best agent with room for the instance and its new volumes. Agents on which its version
 * crashes come last. Otherwise an agent is better if its host, and then it itself, has fewer other
 * instances of the version. Other versions do not count, because they are being replaced.
 */
function chooseSpreadAgent(deps: Deps, service: Service, instance: Instance): string | undefined {
  const { tasks, serviceHost } = deps;
  const version = getVersion(service, instance.version);
  const demand = tasks.getDemand(version.request);
  const newVolumesMiB = sumNewVolumesMiB(
    listInstanceVolumes(deps, version, service.owner, instance.index),
  );
  const suspects = weighSuspects(deps, service, instance.version);
  const peers = Map.groupBy(
    listInstances(service).filter(
      (one) => one !== instance && one.version === instance.version && !isRetired(one),
    ),
    (one) => findAgent(deps, service, one),
  );
  const kept = serviceHost.places.getKept(getPlaceId(service, instance));
  const agents = listAllowedAgents(deps, [toNextTask(service, instance)])
    .map((one) =>
      one.agentId === kept?.agentId
        ? { ...one, free: addResources(one.free, kept.resources) }
        : one,
    )
    .map((agent) => ({ ...agent, peers: peers.get(agent.agentId)?.length ?? 0 }));
  const onHost = new Map<string, number>();
  for (const agent of agents)
    onHost.set(agent.hostname, (onHost.get(agent.hostname) ?? 0) + agent.peers);
  const [best] = agents
    .filter(({ free }) => free.disk >= newVolumesMiB)
    .filter(({ total, free }) => fits(free, resolveDefaults(total, demand)))
    .sort(
      (a, b) =>
        (suspects.get(a.agentId) ?? 0) - (suspects.get(b.agentId) ?? 0) ||
        onHost.get(a.hostname)! - onHost.get(b.hostname)! ||
        a.peers - b.peers ||
        Number(b.agentId === kept?.agentId) - Number(a.agentId === kept?.agentId) ||
        Number(a.total.gpus > 0) - Number(b.total.gpus > 0) ||
        (demand.resources.gpus > 0 ? a.free.gpus - b.free.gpus : 0) ||
        b.free.cpus - a.free.cpus,
    );
  return best?.agentId;
}

/** Returns the agent of the instance's task, or else the one on which its place has room. */
export function findAgent(
  { tasks, serviceHost }: Deps,
  service: Service,
  instance: Instance,
): string | undefined {
  const task = instance.chart.outerState === 'waiting' ? undefined : tasks.get(instance.taskId!);
  return (task?.attempt ?? serviceHost.places.getKept(getPlaceId(service, instance)))?.agentId;
}

interface Crowding {
  /** An agent's even share of the instances. */
  readonly perAgentMax: number;
  /** The pending instances whose places are on agents that have their share without them. */
  readonly instances: ReadonlySet<Instance>;
}

/** Not during an update, whose instances follow the old ones, and not for a retry after a crash. */
function findCrowding(deps: Deps, service: Service): Crowding | undefined {
  const { number } = getTargetVersion(service);
  const all = listInstances(service);
  const { pending = [], others = [] } = Object.groupBy(all, ({ chart }) =>
    chart.value === 'pending' && chart.context.crashes === 0 ? 'pending' : 'others',
  );
  if (pending.length === 0 || !maySpread(service)) return undefined;
  if (all.some(({ version }) => version !== number)) return undefined;
  if (weighSuspects(deps, service, number).size > 0) return undefined;
  const agents = listAllowedAgents(deps, [toNextTask(service, pending[0]!)]);
  if (agents.length === 0) return undefined;
  // Hosts get equal shares, so the agents of the host with the fewest get the most.
  const hosts = [...Map.groupBy(agents, ({ hostname }) => hostname).values()];
  const shares = hosts.length * Math.min(...hosts.map(({ length }) => length));
  const perAgentMax = Math.ceil(service.volatile.indexes.length / shares);
  const byAgent = Map.groupBy([...others, ...pending], (one) => findAgent(deps, service, one));
  byAgent.delete(undefined);
  const beyond = [...byAgent.values()].flatMap((onAgent) => onAgent.slice(perAgentMax));
  return { perAgentMax, instances: new Set(beyond).intersection(new Set(pending)) };
}

/** Names the agents on which the version keeps crashing, and an agent that has all instances. */
export function* listPlacementWarnings(deps: Deps, service: Service) {
  const { number } = getTargetVersion(service);
  const ready = listInstances(service).filter((one) => isReady(one) && one.version === number);
  const working = new Set(ready.map(({ location }) => location?.agentId));
  const suspects = weighSuspects(deps, service, number);
  // Without a check, a version that crashes everywhere is briefly ready at each try.
  const isProven = ready.some(({ chart }) => chart.value === 'available');
  for (const agentId of isProven ? suspects.keys() : [])
    if (!working.has(agentId))
      yield `version ${number} has crashed on ${agentId}, but runs elsewhere, so that agent is avoided: check it`;
  const isComplete = service.chart.value === 'healthy' && maySpread(service);
  if (!isComplete || ready.length < 2 || working.size > 1) return;
  const better = chooseSpreadAgent(deps, service, ready[0]!);
  if (better !== undefined && !working.has(better) && !suspects.has(better))
    yield `all instances run on ${[...working]}, although ${better} has room: "mesozoo service restart ${service.name}" spreads them`;
}

/** Other services have one instance, or agents that their volumes or their settings determine. */
function maySpread(service: Service): boolean {
  const version = getTargetVersion(service);
  const isChosen = version.request.placement || isBound(service, version);
  return service.volatile.indexes.length > 1 && !isChosen;
}

/** Remembers the agents of a healthy service. */
export function recordKnownAgents({ store }: Deps, service: Service): void {
  if (service.chart.value !== 'healthy' || !maySpread(service)) return;
  const instances = listInstances(service).filter((one) => !isRetired(one));
  if (!instances.every(isReady) || instances.length < service.volatile.indexes.length) return;
  const agents = new Set(instances.flatMap(({ location }) => location?.agentId ?? []));
  const known = [...agents].sort().slice(0, KNOWN_AGENTS_MAX);
  if (known.length === 0 || `${known}` === `${service.knownAgents}`) return;
  service.knownAgents = known;
  store.saveService(service);
}
