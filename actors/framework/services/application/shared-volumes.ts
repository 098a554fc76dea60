/**
 * Chooses where a volume of an application may be created. It binds all services that mount it to
 * that agent for good, so the first of them must not take one on which another cannot run.
 */
import type { CandidateAgent } from '#actors/client/system/service-host.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { Constraint } from '#protocol/resources/constraints.ts';
import { resolveDefaults } from '#protocol/resources/defaults.ts';
import {
  addResources,
  contains,
  fits,
  NOTHING,
  type Resources,
} from '#protocol/resources/resources.ts';
import { listVolumesIn } from '#protocol/services/application/volumes.ts';
import { listImageConstraints } from '../images/placement.ts';
import { awaitsImage, type Definition, getTargetVersion, listInstances } from '../model/records.ts';
import { listBindingConstraints } from '../networks/binding.ts';
import type { Deps } from '../store/deps.ts';
import {
  findVolumeAgent,
  listInstanceVolumes,
  provideVolumes,
  sumNewVolumesMiB,
} from '../volumes/claims.ts';
import { listLinkConstraints } from './links.ts';
import { listMembers } from './membership.ts';

/** Excludes the agents that are unsuitable for the application's volumes that do not exist yet. */
export function listNewVolumeConstraints(
  deps: Deps,
  definition: Definition,
  owner: string,
): Constraint[] {
  const [missing] = listMissing(deps, definition, owner);
  // An application with networks has one agent already.
  if (missing === undefined || definition.settings.networks !== undefined) return [];
  const group = collectGroup(deps, definition);
  const agents = deps.serviceHost.listAgents([]);
  const reasons = new Map<string, string>();
  for (const other of group.slice(1)) {
    const eligible = new Set(listEligibleAgents(deps, other, owner).map(({ agentId }) => agentId));
    const reason = `it cannot run ${other.settings.name}, which must be beside the volume ${missing.name}`;
    for (const { agentId } of agents) if (!eligible.has(agentId)) reasons.set(agentId, reason);
  }
  const left = listEligibleAgents(deps, definition, owner).filter(
    (one) => !reasons.has(one.agentId),
  );
  const tooSmall = selectTooSmall(deps, group, left);
  // If no agent has room for all instances at once, some of them can still run.
  if (tooSmall.length < left.length)
    for (const { agentId } of tooSmall)
      reasons.set(
        agentId,
        `it has no room for all instances that share the volume ${missing.name}`,
      );
  return Array.from(reasons, ([not, because]) => ({ attribute: 'agentId', not, because }));
}

/** Returns a reason if the service alone could run, but not beside those that share its new volume. */
export function explainNoCommonAgent(
  deps: Deps,
  definition: Definition,
  owner: string,
): string | undefined {
  const exclusions = listNewVolumeConstraints(deps, definition, owner);
  if (exclusions.length === 0 || listEligibleAgents(deps, definition, owner, exclusions).length > 0)
    return undefined;
  const [agent] = listEligibleAgents(deps, definition, owner);
  const found = exclusions.find(({ not }) => not === agent?.agentId);
  return (
    found &&
    `no agent can run all services of its volumes (${found.not}: ${found.because}): change their resources or constraints, or add an agent`
  );
}

/**
 * Creates the application's volumes for a command that runs before any instance has needed them.
 * Returns the reason if that is not possible now.
 */
export function provideCommandVolumes(
  deps: Deps,
  definition: Definition,
  owner: string,
): string | undefined {
  const missing = listMissing(deps, definition, owner);
  const losses = missing.flatMap(
    ({ name }) => deps.serviceHost.volumes.explainLoss(name, owner) ?? [],
  );
  const reason = losses[0] ?? explainNoCommonAgent(deps, definition, owner);
  if (reason !== undefined) return reason;
  const chooseAgent = () =>
    listEligibleAgents(deps, definition, owner, listNewVolumeConstraints(deps, definition, owner))
      .filter(({ free }) => free.disk >= sumNewVolumesMiB(missing))
      .sort((a, b) => b.free.cpus - a.free.cpus)[0]?.agentId;
  try {
    provideVolumes(deps, missing, owner, chooseAgent);
    return undefined;
  } catch (error) {
    if (error instanceof MesozooError) return error.message;
    throw error;
  }
}

export function needsNewVolume(deps: Deps, definition: Definition, owner: string): boolean {
  return listMissing(deps, definition, owner).length > 0;
}

/** A local image limits the agents of its service, so a new volume waits until all images are known. */
export function explainUnknownImage(
  deps: Deps,
  definition: Definition,
  owner: string,
): string | undefined {
  if (!needsNewVolume(deps, definition, owner)) return undefined;
  const name = collectGroup(deps, definition)
    .map(({ settings }) => settings.name)
    .find((one) => awaitsImage(deps.store.get(one)));
  return name && `it waits for the image of ${name}, which must run on the same agent`;
}

function listMissing(deps: Deps, definition: Definition, owner: string) {
  return listInstanceVolumes(deps, definition, owner, 0).filter(
    ({ scope, existing }) => scope === 'application' && existing === undefined,
  );
}

/** Returns the definition, and then the services that shared volumes tie to it, also indirectly. */
function collectGroup({ store }: Deps, definition: Definition): Definition[] {
  const listShared = ({ settings }: Definition) =>
    listVolumesIn(settings, 'application').map(({ name }) => name);
  const others = listMembers(store, definition.settings.application)
    .filter(({ name }) => name !== definition.settings.name)
    .map(getTargetVersion);
  const group = new Set([definition]);
  for (const member of group) {
    const shared = listShared(member);
    for (const other of others)
      if (listShared(other).some((name) => shared.includes(name))) group.add(other);
  }
  return [...group];
}

/** Returns the agents that could run an instance, and hold its new volumes, if they were empty. */
function listEligibleAgents(
  deps: Deps,
  definition: Definition,
  owner: string,
  constraints: readonly Constraint[] = [],
): CandidateAgent[] {
  const demand = deps.tasks.getDemand(definition.request);
  const volumes = listInstanceVolumes(deps, definition, owner, 0);
  const boundTo = findVolumeAgent(volumes);
  const newVolumesMiB = sumNewVolumesMiB(volumes);
  return deps.serviceHost
    .listAgents([
      ...demand.constraints,
      ...listLinkConstraints(definition),
      ...listImageConstraints(definition),
      ...listBindingConstraints(deps.store, definition),
      ...constraints,
    ])
    .filter(({ agentId }) => agentId === (boundTo ?? agentId))
    .filter(
      ({ total }) => total.disk >= newVolumesMiB && fits(total, resolveDefaults(total, demand)),
    );
}

/** Returns the agents on which the group does not fit beside other services. Batch work will end. */
function selectTooSmall(
  { store, tasks }: Deps,
  group: readonly Definition[],
  agents: readonly CandidateAgent[],
): CandidateAgent[] {
  const names = new Set(group.map(({ settings }) => settings.name));
  const others = [...store.services.values()].filter(({ name }) => !names.has(name));
  const taken = new Map<string, Resources>();
  for (const { location, taskId } of others.flatMap(listInstances)) {
    const attempt = location && tasks.get(taskId!)?.attempt;
    if (attempt === undefined) continue;
    const { agentId, resources } = attempt;
    taken.set(agentId, addResources(taken.get(agentId) ?? NOTHING, resources));
  }
  const demands = group.map(({ request, settings }) => {
    const count = store.services.get(settings.name)?.count;
    return { ...tasks.getDemand(request), count: typeof count === 'number' ? count : 1 };
  });
  return agents.filter(({ agentId, total }) => {
    const needed = demands.map(({ count, ...demand }): Resources => {
      const { cpus, mem, gpus } = resolveDefaults(total, demand);
      return { ...NOTHING, cpus: count * cpus, mem: count * mem, gpus: count * gpus };
    });
    return !contains(total, needed.reduce(addResources, taken.get(agentId) ?? NOTHING));
  });
}
