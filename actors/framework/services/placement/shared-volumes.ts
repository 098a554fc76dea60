/**
 * Chooses where a volume of an application may be created. It binds all services that mount it to
 * that agent for good, so the first of them must not take one on which another cannot run.
 */
import type { CandidateAgent } from '#actors/client/system/service-host.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { resolveDefaults } from '#protocol/resources/defaults.ts';
import { fits } from '#protocol/resources/resources.ts';
import { listVolumesIn } from '#protocol/services/spec/volumes.ts';
import { awaitsImage } from '../model/records.ts';
import { listMembers } from '../needs/membership.ts';
import { listInstanceVolumes, provideVolumes, sumNewVolumesMiB } from '../needs/volumes.ts';
import type { Deps } from '../store/deps.ts';
import { createRoomCheck, type Proposal, toProposal } from './group-room.ts';
import { listAllowedAgents, type NextTask } from './rules.ts';

/** Returns the agents that must not get the application's new volumes, each with the reason. */
export function findUnsuitableAgents(deps: Deps, task: NextTask): ReadonlyMap<string, string> {
  const reasons = new Map<string, string>();
  const [missing] = listMissing(deps, task);
  // An application with networks has one agent already.
  if (missing === undefined || task.definition.settings.networks !== undefined) return reasons;
  const group = collectStoredGroup(deps, task);
  const agents = deps.serviceHost.listAgents([]);
  for (const other of group.slice(1)) {
    const eligible = new Set(listEligibleAgents(deps, other).map(({ agentId }) => agentId));
    const reason = `it cannot run ${other.definition.settings.name}, which must be beside the volume ${missing.name}`;
    for (const { agentId } of agents) if (!eligible.has(agentId)) reasons.set(agentId, reason);
  }
  const left = listEligibleAgents(deps, task).filter((one) => !reasons.has(one.agentId));
  // There is no choice left to narrow by room.
  if (left.length <= 1) return reasons;
  const withRoom = new Set(left.filter(createRoomCheck(deps, group)));
  // If no agent has room for all instances at once, some of them can still run.
  if (withRoom.size === 0) return reasons;
  const reason = `it has no room for all instances that share the volume ${missing.name}`;
  for (const agent of left) if (!withRoom.has(agent)) reasons.set(agent.agentId, reason);
  return reasons;
}

/** Returns a reason if the service alone could run, but not beside those that share its new volume. */
export function explainNoCommonAgent(deps: Deps, task: NextTask): string | undefined {
  const reasons = findUnsuitableAgents(deps, task);
  const agents = reasons.size > 0 ? listEligibleAgents(deps, task) : [];
  if (agents.length === 0 || agents.some(({ agentId }) => !reasons.has(agentId))) return undefined;
  const { agentId } = agents[0]!;
  return `no agent can run all services of its volumes (${agentId}: ${reasons.get(agentId)}): change their resources or constraints, or add an agent`;
}

/**
 * Creates the application's volumes for a command that runs before any instance has needed them.
 * Returns the reason if that is not possible now.
 */
export function provideCommandVolumes(deps: Deps, task: NextTask): string | undefined {
  const missing = listMissing(deps, task);
  const losses = missing.flatMap(
    ({ name }) => deps.serviceHost.volumes.explainLoss(name, task.owner) ?? [],
  );
  const reason = losses[0] ?? explainNoCommonAgent(deps, task);
  if (reason !== undefined) return reason;
  const chooseAgent = () => {
    const unsuitable = findUnsuitableAgents(deps, task);
    return listEligibleAgents(deps, task)
      .filter((one) => !unsuitable.has(one.agentId) && one.free.disk >= sumNewVolumesMiB(missing))
      .sort((a, b) => b.free.cpus - a.free.cpus)[0]?.agentId;
  };
  try {
    provideVolumes(deps, missing, task.owner, chooseAgent);
    return undefined;
  } catch (error) {
    if (error instanceof MesozooError) return error.message;
    throw error;
  }
}

export function needsNewVolume(deps: Deps, task: NextTask): boolean {
  return listMissing(deps, task).length > 0;
}

/** A local image limits the agents of its service, so a new volume waits until all images are known. */
export function explainUnknownImage(deps: Deps, task: NextTask): string | undefined {
  if (!needsNewVolume(deps, task)) return undefined;
  const name = collectStoredGroup(deps, task)
    .map((member) => member.definition.settings.name)
    .find((one) => awaitsImage(deps.store.get(one)));
  return name && `it waits for the image of ${name}, which must run on the same agent`;
}

function listMissing(deps: Deps, { definition, owner }: NextTask) {
  return listInstanceVolumes(deps, definition, owner, 0).filter(
    ({ scope, existing }) => scope === 'application' && existing === undefined,
  );
}

/** A stopped service counts too, because the volume will not move when it starts again. */
function collectStoredGroup({ store }: Deps, { definition, owner }: NextTask): Proposal[] {
  const { name, application } = definition.settings;
  const others = listMembers(store, application)
    .filter((one) => one.name !== name)
    .map((one) => ({ ...toProposal(one), isStopped: false }));
  const { count = 1 } = store.services.get(name) ?? {};
  return collectVolumeGroup({ definition, owner, count }, others);
}

/** Returns `first`, and then the others that shared volumes tie to it, also indirectly. */
export function collectVolumeGroup(first: Proposal, others: readonly Proposal[]): Proposal[] {
  const listShared = ({ definition }: Proposal) =>
    listVolumesIn(definition.settings, 'application').map(({ name }) => name);
  const group = new Set([first]);
  for (const member of group) {
    const shared = listShared(member);
    for (const other of others)
      if (listShared(other).some((name) => shared.includes(name))) group.add(other);
  }
  return [...group];
}

/** Returns the agents that could run an instance, and hold its new volumes, if they were empty. */
function listEligibleAgents(deps: Deps, { definition, owner }: NextTask): CandidateAgent[] {
  const demand = deps.tasks.getDemand(definition.request);
  const newVolumesMiB = sumNewVolumesMiB(listInstanceVolumes(deps, definition, owner, 0));
  return listAllowedAgents(deps, [{ owner, definition, index: 0 }]).filter(
    ({ total }) => total.disk >= newVolumesMiB && fits(total, resolveDefaults(total, demand)),
  );
}
