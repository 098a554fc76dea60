/** Chooses the agents of a service's instances. The allocator still decides whether and when they run. */

import { limits } from '#protocol/core/limits.ts';
import { resolveDefaults } from '#protocol/resources/defaults.ts';
import { addResources, fits } from '#protocol/resources/resources.ts';
import { hasVolumes } from '#protocol/services/application/image-volumes.ts';
import { pinImage } from '../images/placement.ts';
import { isDueForRetry } from '../lifecycle/restart-policy.ts';
import type { ServiceDeps } from '../model/contract.ts';
import {
  type Definition,
  getPlaceId,
  getVersion,
  hasEnded,
  type Instance,
  isRetired,
  listInstances,
  type Service,
} from '../model/records.ts';
import { weighSuspects } from '../placement/suspects.ts';
import { findVolumeAgent, listInstanceVolumes, sumNewVolumesMiB } from '../volumes/claims.ts';

/**
 * Returns the best agent with room for the instance and its new volumes. Agents on which its version
 * crashes come last. Otherwise an agent is better if its host, and then it itself, has fewer other
 * instances of the version. Other versions do not count, because they are being replaced.
 */
export function chooseSpreadAgent(
  deps: ServiceDeps,
  service: Service,
  instance: Instance,
): string | undefined {
  const { tasks, serviceHost } = deps;
  const version = getVersion(service, instance.version);
  const demand = tasks.getDemand(pinImage(version));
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
  const agents = serviceHost
    .listAgents(demand.constraints)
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
  { tasks, serviceHost }: ServiceDeps,
  service: Service,
  instance: Instance,
): string | undefined {
  const task = instance.chart.outerState === 'waiting' ? undefined : tasks.get(instance.taskId!);
  return (task?.attempt ?? serviceHost.places.getKept(getPlaceId(service, instance)))?.agentId;
}

export interface AgentIndexes {
  readonly assigned: Service['agentIndexes'];
  /** The indexes of the agents that should have an instance. */
  readonly indexes: number[];
}

/**
 * For `count: per-agent`: gives each matching agent an index, which it keeps. Changes nothing. Checks of
 * an update omit the draining agents, whose instances it does not replace.
 */
export function assignAgentIndexes(
  { tasks, serviceHost }: ServiceDeps,
  definition: Definition,
  service: Service | undefined,
  owner: string,
  { includesDraining = false } = {},
): AgentIndexes {
  const { request } = definition;
  const instances = service === undefined ? [] : listInstances(service);
  const open = serviceHost.listAgents(tasks.getDemand(pinImage(definition)).constraints);
  // A container can outlast its engine, so only the other constraints end an instance.
  const constraints = tasks
    .getDemand(request)
    .constraints.filter(({ requirement }) => requirement !== 'runtime');
  const allowed = new Set(serviceHost.listAgents(constraints).map(({ agentId }) => agentId));
  const wanted = new Set(open.map(({ agentId }) => agentId));
  for (const [agentId] of includesDraining ? service!.agentIndexes : [])
    if (serviceHost.isDrainingWithWork(agentId, constraints)) wanted.add(agentId);
  const running = new Map<string, number>();
  for (const { location, kept, index, version } of instances.filter((one) => !isRetired(one))) {
    if (location !== undefined) running.set(location.agentId, index);
    const isContainer = getVersion(service!, version).request.image !== undefined;
    if (isContainer && location && allowed.has(location.agentId)) wanted.add(location.agentId);
    const { agentId } = location ?? kept?.[0] ?? {};
    const state = agentId && serviceHost.getAgent(agentId)?.state;
    if (state === 'away' || state === 'unhealthy') wanted.add(agentId!);
  }
  // An ended instance outlasts the absence of its agent, on whose return it would otherwise run again.
  const ended = instances.filter(
    (one) =>
      hasEnded(one) &&
      getVersion(service!, one.version) === definition &&
      !isDueForRetry(service!, one),
  );
  const endedIndexes = new Set(ended.map(({ index }) => index));
  for (const [agentId, index] of service?.agentIndexes ?? [])
    if (endedIndexes.has(index)) wanted.add(agentId);
  const occupied = new Set(instances.map(({ index }) => index));
  // The index names the volumes on the agent, so it is reserved for the agent's return.
  const assigned = new Map(
    service?.agentIndexes.filter(
      ([agentId, index]) => wanted.has(agentId) || occupied.has(index) || hasVolumes(definition),
    ),
  );
  const taken = new Set(assigned.values());
  let unused = 0;
  // Volumes from before a change to per-agent, or from a removed service, keep their indexes.
  if (hasVolumes(definition) && wanted.values().some((agentId) => !assigned.has(agentId)))
    for (let index = 0; index < limits.instancesPerService; index++) {
      const volumes = listInstanceVolumes({ serviceHost }, definition, owner, index);
      const agentId = findVolumeAgent(volumes.filter(({ scope }) => scope === 'instance'));
      if (agentId === undefined || taken.has(index)) continue;
      if (!assigned.has(agentId)) assigned.set(agentId, index);
      taken.add(index);
    }
  for (const agentId of wanted) {
    if (assigned.has(agentId)) continue;
    while (taken.has(unused) || occupied.has(unused)) unused += 1;
    // When the count changes to per-agent, an instance that already runs on the agent stays.
    const adopted = running.get(agentId);
    const index = adopted === undefined || taken.has(adopted) ? unused : adopted;
    assigned.set(agentId, index);
    taken.add(index);
  }
  const indexes = Array.from(wanted, (agentId) => assigned.get(agentId)!);
  return { assigned: [...assigned], indexes: indexes.sort((a, b) => a - b) };
}
