/**
 * Chooses the one agent of an application with networks. An application is a set of services (its
 * *members*) from one file. Its private networks exist on one host only, so all its instances must
 * run there. The choice (the *binding*) changes only while the application has no task there that
 * the master still counts on (docs/design/services.md#private-networks).
 */

import type { CandidateAgent } from '#actors/client/system/service-host.ts';
import { isLoopback } from '#actors/shared/http/server.ts';
import { CRASH_LOOP_THRESHOLD } from '#machines/services/instance.ts';
import { AUTO } from '#protocol/core/auto.ts';
import { listMounts } from '#protocol/services/spec/mounts.ts';
import { getHostDirectory } from '#protocol/sources/fields.ts';
import { getParameterValues } from '#protocol/tasks/spec/docker-parameters.ts';
import {
  type AgentBinding,
  awaitsImage,
  type Definition,
  getTargetVersion,
  getVersion,
  type Instance,
  listInstances,
  listLiveVersions,
  listPlacedVersions,
  type Service,
} from '../model/records.ts';
import { provideImage } from '../needs/image-fetches.ts';
import { listMembers } from '../needs/membership.ts';
import { listWantedIndexes } from '../needs/volumes.ts';
import type { Deps } from '../store/deps.ts';
import { AGENTS_REGISTER_MS } from './blockage.ts';
import {
  createRoomCheck,
  listGroupAgents,
  listGroupVolumes,
  listLiveTasks,
  NO_GROUP_ROOM,
  toProposal,
} from './group-room.ts';
import { BINDING_RULES, findRejection } from './rules.ts';

/** A brief fault of the host must not restart the instances that still run there. */
const UNHEALTHY_WAIT_MS = 30_000;

/**
 * Call before the service submits any task in a pass. Returns the instances whose queued tasks may
 * name the former agent in their constraints.
 */
export function updateBinding(deps: Deps, service: Service): Instance[] {
  if (!hasNetworks(service)) {
    setBinding(deps, service, undefined);
    return [];
  }
  const members = listBoundMembers(deps, getTargetVersion(service));
  let binding = findBinding(members);
  if (service.chart.isActive && mayChoose(deps, members, binding)) {
    // The pull of another service must not use up the deadline of this one.
    if (members.some(awaitsImage) && !awaitsImage(service)) service.volatile.progress = undefined;
    const returnId = findReturnAgent(deps, getTargetVersion(service));
    const choice = chooseAgent(
      deps,
      members,
      returnId ?? binding?.agentId ?? findUsedAgent(members),
    );
    if (typeof choice !== 'string' && choice.agentId !== binding?.agentId)
      binding = {
        agentId: choice.agentId,
        generation: (binding?.generation ?? 0) + 1,
        formerAgentId: returnId ? undefined : binding?.agentId,
      };
  }
  // The previous leader may have committed a move, but not the withdrawal of the queued tasks that
  // name the former agent. They would wait for that agent, or start there. So until the agents have
  // registered with this leader, we withdraw the queued tasks of any application that has ever
  // moved.
  const isInDoubt = !deps.serviceHost.isSettled() && (binding?.generation ?? 0) > 1;
  const moved = members.filter((one) => isInDoubt || one.binding?.agentId !== binding?.agentId);
  for (const member of members) setBinding(deps, member, binding);
  return moved.flatMap(listInstances);
}

/** Returns the instances that stop at once, because their application moves or has moved. */
export function listLeavingInstances(deps: Deps, service: Service): Instance[] {
  const agentId = service.binding?.agentId;
  if (agentId === undefined || !service.chart.isActive) return [];
  const placed = listInstances(service).filter(({ chart, location }) => chart.isActive && location);
  const isLeaving =
    placed.length > 0 &&
    (mustLeaveAgent(deps, service, agentId) || findReturnAgent(deps, getTargetVersion(service)));
  // The previous leader may have committed a move, but not the loss of the former tasks.
  return placed.filter(({ version, location }) =>
    location!.agentId === agentId ? isLeaving : getVersion(service, version).settings.networks,
  );
}

/**
 * Whether the agent is past the deadline of a drain, or too unhealthy to start a missing instance,
 * while another one can take the application, and no written `maxUnavailable` forbids that.
 */
function mustLeaveAgent(deps: Deps, service: Service, agentId: string): boolean {
  const state = deps.serviceHost.getAgent(agentId)?.state;
  if (state !== 'pastDrainDeadline' && state !== 'unhealthy') return false;
  const members = listBoundMembers(deps, getTargetVersion(service));
  const isOverdue = ({ chart, location, volatile }: Instance) =>
    (chart.value === 'pending' || (chart.value === 'starting' && !location)) &&
    deps.timers.isDue(service, volatile.enteredAtMs + UNHEALTHY_WAIT_MS);
  if (state === 'unhealthy' && !members.flatMap(listInstances).some(isOverdue)) return false;
  if (!mayStopToMove(deps, members, agentId)) return false;
  return typeof chooseAgent(deps, members, agentId) !== 'string';
}

/**
 * Returns the agent that the application has left, if that can take it again, and the present one keeps
 * failing to launch a good version. Only a launch shows that another program has a port, for example.
 */
export function findReturnAgent(deps: Deps, definition: Definition): string | undefined {
  const { agentId, formerAgentId } =
    deps.store.services.get(definition.settings.name)?.binding ?? {};
  if (!formerAgentId || deps.serviceHost.getAgent(formerAgentId)?.state !== 'open')
    return undefined;
  const cannotLaunch = (service: Service) =>
    listInstances(service).some(({ chart, index, location, version }) => {
      const end = service.volatile.lastEnds.get(index);
      const isLooping = !location && chart.context.crashes >= CRASH_LOOP_THRESHOLD;
      return (
        isLooping &&
        version === service.stableVersion &&
        end?.cause === 'launch' &&
        end.agentId === agentId
      );
    });
  const members = listBoundMembers(deps, definition);
  if (!members.some(cannotLaunch) || !mayStopToMove(deps, members, agentId!)) return undefined;
  const choice = chooseAgent(deps, members, formerAgentId);
  return typeof choice !== 'string' && choice.agentId === formerAgentId ? formerAgentId : undefined;
}

function mayStopToMove(deps: Deps, members: readonly Service[], agentId: string): boolean {
  return !findLocalNeed(deps, members, agentId) && members.every(mayStopAll);
}

/** Returns why the definition's application has not left its unusable agent, as a clause. */
export function explainStay(deps: Deps, definition: Definition, agentId: string): string {
  const members = listBoundMembers(deps, definition);
  const need = findLocalNeed(deps, members, agentId);
  if (need !== undefined) return `it waits for ${need} there`;
  for (const member of members) {
    const found = findRejection(deps, toProposal(member), BINDING_RULES);
    if (found !== undefined)
      return `it needs another agent, but for ${member.name}, the agent ${found.agentId} is ${found.reason}`;
  }
  const choice = chooseAgent(deps, members, agentId);
  if (typeof choice === 'string') return `it needs another agent, but ${choice}`;
  return `it moves to ${choice.agentId} once none of its instances runs`;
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
  const instances = [...members.filter(needsItsHost), ...members].flatMap(listInstances);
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
  // The agents are still registering with this new leader, so we would choose among too few.
  if (!serviceHost.isSettled()) return false;
  // No agent has been chosen yet: the application is new, or has only now got networks.
  if (binding === undefined) return true;
  const { agentId } = binding;
  const hasStartedTask = (one: Service) =>
    listLiveTasks(deps, one).some(({ state }) => one.beforeDeploy || state !== 'TASK_QUEUED');
  if (members.some(hasStartedTask)) return false;
  if (serviceHost.isAgentGone(agentId)) return true;
  // The agent is still known. It must first have reported what has ended in its absence, and an
  // application that uses its paths or devices stays.
  if (serviceHost.getAgent(agentId) !== undefined)
    return serviceHost.isAgentReconciled(agentId) && !members.some(needsItsHost);
  // The agent is unknown, but a new leader knows an idle agent only once it has registered.
  return serviceHost.servingForMs() > AGENTS_REGISTER_MS && !findLocalNeed(deps, members, agentId);
}

/** Names something that only this agent has. A version to which a rollback would return counts too. */
function findLocalNeed(deps: Deps, members: readonly Service[], agentId: string) {
  const group = members.flatMap((one) =>
    listLiveVersions(one).map((definition) => ({ ...toProposal(one), definition })),
  );
  const volume = listGroupVolumes(deps, group).find(
    ({ existing }) => existing?.agentId === agentId,
  );
  if (volume !== undefined) return `the volume ${volume.name}`;
  return group.flatMap(({ definition }) => listHostNeeds(definition)).at(0);
}

function needsItsHost(service: Service): boolean {
  return listHostNeeds(getTargetVersion(service)).length > 0;
}

/** The same path on another host would have other data. So would a volume of Docker's own. */
export function listHostNeeds(definition: Definition): string[] {
  const { container } = definition.request;
  const cwd = getHostDirectory(definition.request);
  const devices = getParameterValues(container?.parameters, 'device');
  return [
    ...listMounts(definition.request)
      .filter(({ kind }) => kind !== 'sandbox')
      .map(({ kind, source }) => `the ${kind === 'host' ? 'path' : 'Docker volume'} ${source}`),
    ...(cwd === undefined ? [] : [`the path ${cwd}`]),
    ...devices.map((text) => `the device ${text.split(':')[0]}`),
    ...listHostAddresses(definition).map((address) => `the address ${address}`),
  ];
}

/** Returns the written addresses that not every host has. */
function listHostAddresses({ settings }: Definition): string[] {
  return (settings.hostPorts ?? [])
    .flatMap(({ address }) => address ?? [])
    .filter((address) => !isLoopback(address) && address !== '0.0.0.0' && address !== '::');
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
  const { serviceHost } = deps;
  const mayStay = currentId && findBinding(members) && !serviceHost.isAgentGone(currentId);
  const isCurrent = ({ agentId }: CandidateAgent) => agentId === currentId;
  // Without an alternative, the allocator says best what is missing.
  if (allowed.length === 1 && (!mayStay || isCurrent(allowed[0]!))) return allowed[0]!;
  const addresses = group.flatMap(({ definition }) => listHostAddresses(definition));
  const hasAddress = ({ agentId }: CandidateAgent) =>
    addresses.some((address) => address === serviceHost.getAgent(agentId)?.address);
  const best = allowed.toSorted(
    (a, b) =>
      Number(isCurrent(b)) - Number(isCurrent(a)) ||
      Number(hasAddress(b)) - Number(hasAddress(a)) ||
      b.free.cpus - a.free.cpus,
  );
  let obstacle = NO_GROUP_ROOM;
  for (const agent of best.values().filter(createRoomCheck(deps, group))) {
    if (!mayStay || isCurrent(agent)) return agent;
    // An application must not move to where it cannot start.
    const waits = members
      .filter(({ chart }) => chart.isActive)
      .flatMap((one) => provideImage(deps, one, getTargetVersion(one), agent.agentId) ?? []);
    const failure = waits.find(({ hasFailed }) => hasFailed);
    if (failure === undefined) return waits[0]?.message ?? agent;
    obstacle = failure.message;
  }
  return obstacle;
}
