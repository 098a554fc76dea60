/**
 * Chooses the one agent of an application with networks. The choice changes only while the
 * application is known to have no task, so it is never split (decision 127).
 */

import type { CandidateAgent } from '#actors/client/system/service-host.ts';
import { AUTO } from '#protocol/core/auto.ts';
import { listMounts } from '#protocol/services/spec/mounts.ts';
import {
  type AgentBinding,
  awaitsImage,
  type Definition,
  getTargetVersion,
  listInstances,
  listPlacedVersions,
  type Service,
} from '../model/records.ts';
import { listMembers } from '../needs/membership.ts';
import { listWantedIndexes } from '../needs/volumes.ts';
import type { Deps } from '../store/deps.ts';
import {
  createRoomCheck,
  listGroupAgents,
  listLiveTasks,
  NO_GROUP_ROOM,
  toProposal,
} from './group-room.ts';

/** Call before the service submits any task in a pass. */
export function updateBinding(deps: Deps, service: Service): void {
  if (!hasNetworks(service)) {
    setBinding(deps, service, undefined);
    return;
  }
  const members = listBoundMembers(deps, getTargetVersion(service));
  let binding = findBinding(members);
  if (service.chart.isActive && mayChoose(deps, members, binding)) {
    // The pull of another service must not use up the deadline of this one.
    if (members.some(awaitsImage) && !awaitsImage(service)) service.volatile.progress = undefined;
    const choice = chooseAgent(deps, members, binding?.agentId ?? findUsedAgent(members));
    if (typeof choice !== 'string' && choice.agentId !== binding?.agentId)
      binding = { agentId: choice.agentId, generation: (binding?.generation ?? 0) + 1 };
  }
  for (const member of members) setBinding(deps, member, binding);
}

/**
 * Whether all instances of the service's application stop now, so that it can move: its agent is past
 * the deadline of a drain, another one can take it, and no written `maxUnavailable` forbids that.
 */
export function mustLeaveAgent(deps: Deps, service: Service): boolean {
  const agentId = service.binding?.agentId;
  if (!agentId || deps.serviceHost.getAgent(agentId)?.state !== 'pastDrainDeadline') return false;
  const members = listBoundMembers(deps, getTargetVersion(service));
  if (members.some(mountsHostPath) || !members.every(mayStopAll)) return false;
  return typeof chooseAgent(deps, members, agentId) !== 'string';
}

/** Returns the agent of the definition's application, if no other one could be chosen now. */
export function findFixedAgent(deps: Deps, definition: Definition): string | undefined {
  const members = listBoundMembers(deps, definition);
  const binding = findBinding(members);
  return mayChoose(deps, members, binding) ? undefined : binding?.agentId;
}

export function explainMissingBinding(deps: Deps, definition: Definition): string {
  const choice =
    deps.serviceHost.isSettled() && chooseAgent(deps, listBoundMembers(deps, definition));
  return typeof choice === 'string' ? choice : 'none is chosen yet';
}

function mayStopAll(service: Service): boolean {
  const { maxUnavailable } = getTargetVersion(service).settings.update;
  if (maxUnavailable === AUTO || !service.chart.isActive) return true;
  return maxUnavailable >= listWantedIndexes(service).length;
}

function listBoundMembers({ store }: Deps, { settings }: Definition): Service[] {
  return listMembers(store, settings.application).filter(hasNetworks);
}

/** The previous leader may have committed a new choice in only some of the records. */
function findBinding(members: readonly Service[]): AgentBinding | undefined {
  return members.flatMap((one) => one.binding ?? []).sort((a, b) => b.generation - a.generation)[0];
}

/** A running application that gets networks stays where it is, above all beside its host paths. */
function findUsedAgent(members: readonly Service[]): string | undefined {
  const instances = [...members.filter(mountsHostPath), ...members].flatMap(listInstances);
  return instances.find(({ location }) => location)?.location?.agentId;
}

function hasNetworks(service: Service): boolean {
  return listPlacedVersions(service).some(({ settings }) => settings.networks);
}

function setBinding({ store }: Deps, service: Service, binding: AgentBinding | undefined): void {
  if (service.binding?.generation === binding?.generation) return;
  service.binding = binding;
  store.saveService(service);
}

function mayChoose(
  deps: Deps,
  members: readonly Service[],
  binding: AgentBinding | undefined,
): boolean {
  const { serviceHost } = deps;
  if (!serviceHost.isSettled()) return false;
  if (binding === undefined) return true;
  if (members.some((one) => listLiveTasks(deps, one).length > 0)) return false;
  if (serviceHost.isAgentGone(binding.agentId)) return true;
  // An absent agent may still run the tasks that the master has given up.
  return serviceHost.isAgentReconciled(binding.agentId) && !members.some(mountsHostPath);
}

/** The same path on another host would have other data. So would a volume of Docker's own. */
function mountsHostPath(service: Service): boolean {
  return listMounts(getTargetVersion(service).request).some(({ kind }) => kind !== 'sandbox');
}

/** Returns the agent, or why there is none. */
function chooseAgent(
  deps: Deps,
  members: readonly Service[],
  currentId?: string,
): CandidateAgent | string {
  const fetching = members.find(awaitsImage);
  if (fetching !== undefined) return `the image of ${fetching.name} is not known yet`;
  const group = members.map(toProposal);
  const allowed = listGroupAgents(deps, group);
  if (typeof allowed === 'string') return allowed;
  // Without an alternative, the allocator says best what is missing.
  if (allowed.length === 1) return allowed[0]!;
  const isCurrent = ({ agentId }: CandidateAgent) => Number(agentId === currentId);
  const best = allowed.toSorted((a, b) => isCurrent(b) - isCurrent(a) || b.free.cpus - a.free.cpus);
  return best.find(createRoomCheck(deps, group)) ?? NO_GROUP_ROOM;
}
