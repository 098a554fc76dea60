/** Chooses the agents of a `per-agent` service. The allocator still decides whether and when they run. */

import type { CandidateAgent } from '#actors/client/system/service-host.ts';
import { toCanonicalJson } from '#actors/shared/canonical-json.ts';
import { parseJoinedHost, toSuccessorPattern } from '#protocol/agents/agent-ids.ts';
import type { VolumeView } from '#protocol/cluster/volume-api.ts';
import type { AgentId } from '#protocol/core/ids.ts';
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
import { hasCacheVolumes, listInstanceVolumes } from '../needs/volumes.ts';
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
      ([agentId, index]) =>
        wanted.has(agentId) ||
        occupied.has(index) ||
        (hasVolumes(definition) && !serviceHost.isAgentGone(agentId)),
    ),
  );
  const needsIndexes = wanted.values().some((agentId) => !assigned.has(agentId));
  const withVolumes =
    hasVolumes(definition) && needsIndexes ? assignByVolumes(deps, task, wanted, assigned) : [];
  const taken = new Set([...assigned.values(), ...withVolumes]);
  let unused = 0;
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

/**
 * Gives the indexes that have volumes, also lost ones, to the hosts of these volumes, and returns them.
 * The volumes may be from before a change to per-agent, or from a removed service. A host that has
 * returned with a new agent, as after a restore, inherits its index. Its instance then waits for
 * the volume, instead of starting with an empty one. Changes `wanted` and `assigned`.
 */
function assignByVolumes(
  deps: Deps,
  { owner, definition }: { readonly owner: string; readonly definition: Definition },
  wanted: Set<string>,
  assigned: Map<string, number>,
): number[] {
  const { serviceHost } = deps;
  const agents = serviceHost.listAgents([]).filter(({ agentId }) => wanted.has(agentId));
  const holders = new Map(Array.from(assigned, ([agentId, index]) => [index, agentId]));
  const indexes: number[] = [];
  for (let index = 0; index < limits.instancesPerService; index++) {
    const names = listInstanceVolumes(deps, definition, owner, index).flatMap(({ name, scope }) =>
      scope === 'instance' ? name : [],
    );
    // A volume that replaces a lost one comes after it.
    const volume = serviceHost.volumes.list(names, owner).at(-1);
    if (volume === undefined) continue;
    indexes.push(index);
    const holder = holders.get(index);
    const isAway = (serviceHost.getAgent(volume.agentId)?.state ?? 'away') === 'away';
    const successors = agents
      .filter((agent) => !hasCacheVolumes(definition) && isSuccessor(agent, volume))
      .map(({ agentId }) => agentId);
    const heir = isAway
      ? successors.find((id) => (assigned.get(id) ?? index) === index)
      : undefined;
    if (heir !== undefined) wanted.delete(volume.agentId);
    const next = heir ?? volume.agentId;
    const isFree = holder === undefined || holder === volume.agentId || successors.includes(holder);
    if (!isFree || assigned.has(next) || serviceHost.isAgentGone(next)) continue;
    if (holder !== undefined) assigned.delete(holder);
    assigned.set(next, index);
  }
  return indexes;
}

/** A joined host is known by its name. Agents that are started by hand may share theirs. */
function isSuccessor({ agentId, hostname }: CandidateAgent, volume: VolumeView): boolean {
  return (
    agentId !== volume.agentId &&
    toSuccessorPattern(agentId as AgentId) === toSuccessorPattern(volume.agentId as AgentId) &&
    (hostname === volume.hostname || parseJoinedHost(agentId) !== undefined)
  );
}

function selectsSameAgents({ request: a }: Definition, { request: b }: Definition): boolean {
  return a.user === b.user && toCanonicalJson(a.constraints) === toCanonicalJson(b.constraints);
}
