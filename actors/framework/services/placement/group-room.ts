/** Finds room for a group: services that must run on one agent, for their networks or volumes. */

import type { CandidateAgent } from '#actors/client/system/service-host.ts';
import { resolveDefaults } from '#protocol/resources/defaults.ts';
import { type InstanceCount, PER_AGENT } from '#protocol/services/service-spec.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import {
  type Definition,
  getTargetVersion,
  listInstances,
  type Service,
} from '../model/records.ts';
import { type InstanceVolume, listInstanceVolumes, sumNewVolumesMiB } from '../needs/volumes.ts';
import type { Deps } from '../store/deps.ts';
import { listAllowedAgents } from './rules.ts';

export const RESOURCE_NAMES = ['cpus', 'mem', 'disk', 'gpus'] as const;
/** Amounts have three decimals. */
export const ROUNDING = 0.0005;

export const NO_GROUP_ROOM =
  'none has room for all its instances beside other services: request less, or add a larger agent';

/** A service as it should run, by its records or by a file. */
export interface Proposal {
  readonly definition: Definition;
  readonly owner: string;
  readonly count: InstanceCount;
  /** It needs only its volumes. */
  readonly isStopped?: boolean;
}

export function toProposal(service: Service): Proposal {
  const { owner, count, chart } = service;
  return { definition: getTargetVersion(service), owner, count, isStopped: !chart.isActive };
}

/** Returns the agents that may run the whole group, or why there is none. */
export function listGroupAgents(
  deps: Deps,
  group: readonly Proposal[],
): readonly CandidateAgent[] | string {
  const volumes = listGroupVolumes(deps, group);
  const volumeAgents = [...new Set(volumes.flatMap(({ existing }) => existing?.agentId ?? []))];
  if (volumeAgents.length > 1)
    return `its volumes are on ${volumeAgents.join(' and ')}: move their data to one agent, or remove networks and shared volumes`;
  const tasks = group.map((member) => ({ ...member, agentId: volumeAgents[0] }));
  const allowed = listAllowedAgents(deps, tasks, ['network']);
  if (allowed.length > 0) return allowed;
  return 'no open agent has the Docker engine, volumes, local images and accounts that its services need, and satisfies all their constraints: start one, or change the constraints';
}

/**
 * Batch work does not count, since it ends. Applications with networks count even before they start.
 * A shared volume counts once.
 */
export function createRoomCheck(
  deps: Deps,
  group: readonly Proposal[],
): (agent: CandidateAgent) => boolean {
  const names = new Set(group.map(({ definition }) => definition.settings.name));
  const others = [...deps.store.services.values()].filter(({ name }) => !names.has(name));
  const bound = Map.groupBy(others, ({ binding }) => binding?.agentId);
  // Only a service with networks has a binding to an agent. The others count where they run now.
  const attempts = (bound.get(undefined) ?? [])
    .flatMap((one) => listLiveTasks(deps, one))
    .flatMap(({ attempt }) => attempt ?? []);
  const running = Map.groupBy(attempts, ({ agentId }): string => agentId);
  const toDemand = (member: Proposal) => ({
    demand: deps.tasks.getDemand(member.definition.request),
    count: member.isStopped ? 0 : countOnAgent(member),
  });
  const own = group.map(toDemand);
  const newVolumesMiB = sumNewVolumesMiB(listGroupVolumes(deps, group));
  return ({ agentId, total }) => {
    const wanted = [...own, ...(bound.get(agentId) ?? []).map(toProposal).map(toDemand)];
    const needed = [
      ...wanted.map(({ demand, count }) => ({ each: resolveDefaults(total, demand), count })),
      ...(running.get(agentId) ?? []).map(({ resources }) => ({ each: resources, count: 1 })),
    ];
    const room = { ...total, disk: total.disk - newVolumesMiB };
    return RESOURCE_NAMES.every(
      (name) =>
        needed.reduce((sum, { each, count }) => sum + count * each[name], 0) <=
        room[name] + ROUNDING,
    );
  };
}

export function listLiveTasks({ tasks }: Deps, service: Service) {
  return [...listInstances(service), service.beforeDeploy]
    .flatMap((one) => (one?.taskId && tasks.get(one.taskId)) || [])
    .filter(({ state }) => !isFinal(state));
}

export function listGroupVolumes(deps: Deps, group: readonly Proposal[]): InstanceVolume[] {
  return group.flatMap((member) => {
    // A service that is scaled to 0 will need its data again.
    const first = listInstanceVolumes(deps, member.definition, member.owner, 0);
    if (countOnAgent(member) <= 1 || first.every(({ scope }) => scope !== 'instance')) return first;
    const indexes = [...Array(countOnAgent(member)).keys()];
    return indexes.flatMap((at) => listInstanceVolumes(deps, member.definition, member.owner, at));
  });
}

function countOnAgent({ count }: Proposal): number {
  return count === PER_AGENT ? 1 : count;
}
