/** Chooses the agents of a `per-agent` service. The allocator still decides whether and when they run. */

import { toCanonicalJson } from '#actors/shared/canonical-json.ts';
import { limits } from '#protocol/core/limits.ts';
import { hasVolumes } from '#protocol/services/spec/image-volumes.ts';
import {
  type Definition,
  getVersion,
  hasEnded,
  isDueForRetry,
  isRetired,
  listInstances,
  type Service,
} from '../model/records.ts';
import { findVolumeAgent, listInstanceVolumes } from '../needs/volumes.ts';
import type { Deps } from '../store/deps.ts';
import { BINDING_RULES, collectAllowedIds, IMPLIED_RULES } from './rules.ts';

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
  deps: Deps,
  definition: Definition,
  service: Service | undefined,
  owner: string,
  { includesDraining = false } = {},
): AgentIndexes {
  const { serviceHost } = deps;
  const { constraints } = definition.request;
  // There is no service yet while the first file for it is being checked.
  const instances = service === undefined ? [] : listInstances(service);
  const task = { owner, definition };
  const wanted = collectAllowedIds(deps, task, BINDING_RULES);
  // A container can outlast what it needed to start, so only the other rules end an instance.
  const allowed = collectAllowedIds(deps, task, IMPLIED_RULES);
  for (const [agentId] of includesDraining ? service!.agentIndexes : [])
    if (serviceHost.isDrainingWithWork(agentId, constraints)) wanted.add(agentId);
  // An operator has revoked the owner's permission to run images, so no agent is allowed. With no
  // index wanted, the service would look healthy. We keep its indexes, whose instances then wait
  // for the permission, so that the service is reported as down.
  const isRevoked = definition.request.image !== undefined && !serviceHost.isImageAllowed(owner);
  for (const [agentId] of service?.agentIndexes ?? [])
    if (isRevoked && allowed.has(agentId)) wanted.add(agentId);
  const running = new Map<string, number>();
  let withAccount: ReadonlySet<string> | undefined;
  for (const { location, kept, index, version } of instances.filter((one) => !isRetired(one))) {
    if (location !== undefined) running.set(location.agentId, index);
    const own = getVersion(service!, version);
    const isContainer = own.request.image !== undefined;
    if (isContainer && location && allowed.has(location.agentId)) wanted.add(location.agentId);
    // Between two tasks, an instance has no location, but may still keep resources on its agent. An
    // agent that is away or unhealthy is not among the allowed ones, but may recover.
    const { agentId } = location ?? kept?.[0] ?? {};
    const state = agentId && serviceHost.getAgent(agentId)?.state;
    if (state === 'away' || state === 'unhealthy') wanted.add(agentId!);
    if (state !== 'open' || location === undefined || allowed.has(location.agentId)) continue;
    // The account of the owner or of the agent has changed. That concerns only new tasks.
    withAccount ??= collectAllowedIds(deps, task, [...IMPLIED_RULES, 'written']);
    if (!withAccount.has(location.agentId) && selectsSameAgents(own, definition))
      wanted.add(location.agentId);
  }
  // An instance has ended, and its restart policy does not restart it. If we dropped its index
  // while its agent is away, it would run again on the agent's return. So the index stays wanted.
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
      const volumes = listInstanceVolumes(deps, definition, owner, index);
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

function selectsSameAgents({ request: a }: Definition, { request: b }: Definition): boolean {
  return a.user === b.user && toCanonicalJson(a.constraints) === toCanonicalJson(b.constraints);
}
