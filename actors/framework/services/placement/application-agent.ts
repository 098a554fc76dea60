/**
 * Chooses the one agent of an application with networks. The choice changes only while the
 * application is known to have no task, so it is never split (decision 127).
 */

import type { CandidateAgent } from '#actors/client/system/service-host.ts';
import { AUTO } from '#protocol/core/auto.ts';
import type { Constraint } from '#protocol/resources/constraints.ts';
import { resolveDefaults } from '#protocol/resources/defaults.ts';
import { listMounts } from '#protocol/services/application/mounts.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import { listLinkConstraints } from '../application/links.ts';
import { listMembers } from '../application/membership.ts';
import { listImageConstraints } from '../images/placement.ts';
import {
  type AgentBinding,
  awaitsImage,
  getTargetVersion,
  listInstances,
  listPlacedVersions,
  type Service,
} from '../model/records.ts';
import type { Deps } from '../store/deps.ts';
import { listInstanceVolumes, listWantedIndexes, sumNewVolumesMiB } from '../volumes/claims.ts';

const RESOURCE_NAMES = ['cpus', 'mem', 'disk', 'gpus'] as const;
/** Amounts have three decimals. */
const ROUNDING = 0.0005;

/** Call before the service submits any task in a pass. */
export function updateBinding(deps: Deps, service: Service): void {
  if (!hasNetworks(service)) {
    setBinding(deps, service, undefined);
    return;
  }
  const members = listBoundMembers(deps, service);
  // The previous leader may have committed a new choice in only some of the records.
  let [binding] = members
    .flatMap((one) => one.binding ?? [])
    .sort((a, b) => b.generation - a.generation);
  service.volatile.bindingObstacle = undefined;
  if (service.chart.isActive && mayChoose(deps, members, binding)) {
    const fetching = members.find(awaitsImage);
    // The pull of another service must not use up the deadline of this one.
    if (fetching && !awaitsImage(service)) service.volatile.progress = undefined;
    const choice = fetching
      ? `the image of ${fetching.name} is not known yet`
      : chooseAgent(deps, members, binding?.agentId ?? findUsedAgent(members));
    if (typeof choice === 'string') service.volatile.bindingObstacle = choice;
    else if (choice.agentId !== binding?.agentId)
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
  const members = listBoundMembers(deps, service);
  if (members.some(mountsHostPath) || !members.every(mayStopAll)) return false;
  return typeof chooseAgent(deps, members, agentId) !== 'string';
}

function mayStopAll(service: Service): boolean {
  const { maxUnavailable } = getTargetVersion(service).settings.update;
  if (maxUnavailable === AUTO || !service.chart.isActive) return true;
  return maxUnavailable >= listWantedIndexes(service).length;
}

function listBoundMembers({ store }: Deps, service: Service): Service[] {
  return listMembers(store, getTargetVersion(service).settings.application).filter(hasNetworks);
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

function listLiveTasks({ tasks }: Deps, service: Service) {
  return [...listInstances(service), service.beforeDeploy]
    .flatMap((one) => (one?.taskId && tasks.get(one.taskId)) || [])
    .filter(({ state }) => !isFinal(state));
}

/** The same path on another host would have other data. So would a volume of Docker's own. */
function mountsHostPath(service: Service): boolean {
  return listMounts(getTargetVersion(service).request).some(({ kind }) => kind !== 'sandbox');
}

/** Returns the agent, or why there is none. */
function chooseAgent(
  deps: Deps,
  members: readonly Service[],
  currentId: string | undefined,
): CandidateAgent | string {
  const volumes = members.flatMap((one) => listServiceVolumes(deps, one));
  const volumeAgents = [...new Set(volumes.flatMap(({ existing }) => existing?.agentId ?? []))];
  if (volumeAgents.length > 1)
    return `its volumes are on ${volumeAgents.join(' and ')}: move their data to one agent, or remove networks`;
  const allowed = deps.serviceHost.listAgents([
    ...members.flatMap((one) => listConstraints(deps, one)),
    ...volumeAgents.map((equals) => ({ attribute: 'agentId', equals })),
  ]);
  if (allowed.length === 0)
    return 'no open agent has Docker, its volumes and its local images, and satisfies the constraints of all its services: start one, or change the constraints';
  // Without an alternative, the allocator says best what is missing.
  if (allowed.length === 1) return allowed[0]!;
  const hasRoom = createRoomCheck(deps, members, sumNewVolumesMiB(volumes));
  const isCurrent = ({ agentId }: CandidateAgent) => Number(agentId === currentId);
  return (
    allowed
      .toSorted((a, b) => isCurrent(b) - isCurrent(a) || b.free.cpus - a.free.cpus)
      .find(hasRoom) ??
    'none has room for all its instances beside other services: request less, or add a larger agent'
  );
}

function listConstraints(deps: Deps, service: Service): Constraint[] {
  const version = getTargetVersion(service);
  return [
    ...deps.tasks.getDemand(version.request).constraints,
    ...listLinkConstraints(version),
    ...listImageConstraints(version),
    ...(version.request.image ? deps.serviceHost.listPermissionConstraints(service.owner) : []),
  ];
}

function listServiceVolumes(deps: Deps, service: Service) {
  // A service that is scaled to 0 will need its data again.
  return [...new Set([0, ...listWantedIndexes(service)])].flatMap((index) =>
    listInstanceVolumes(deps, getTargetVersion(service), service.owner, index),
  );
}

/** Batch work does not count, since it ends. Other applications count even before they start. */
function createRoomCheck(
  deps: Deps,
  members: readonly Service[],
  newVolumesMiB: number,
): (agent: CandidateAgent) => boolean {
  const others = [...deps.store.services.values()].filter((one) => !members.includes(one));
  const bound = Map.groupBy(others, ({ binding }) => binding?.agentId);
  const attempts = (bound.get(undefined) ?? [])
    .flatMap((one) => listLiveTasks(deps, one))
    .flatMap(({ attempt }) => attempt ?? []);
  const running = Map.groupBy(attempts, ({ agentId }): string => agentId);
  return ({ agentId, total }) => {
    const wanted = [...members, ...(bound.get(agentId) ?? [])]
      .filter(({ chart }) => chart.isActive)
      .flatMap((one) => {
        const demand = deps.tasks.getDemand(getTargetVersion(one).request);
        return listWantedIndexes(one).map(() => resolveDefaults(total, demand));
      });
    const needed = [...wanted, ...(running.get(agentId) ?? []).map(({ resources }) => resources)];
    const room = { ...total, disk: total.disk - newVolumesMiB };
    return RESOURCE_NAMES.every(
      (name) => needed.reduce((sum, one) => sum + one[name], 0) <= room[name] + ROUNDING,
    );
  };
}
