/** Finds the moves of volumes that keep a service's instances from running (decision 166). */

import { getAgentName } from '#protocol/agents/agent-ids.ts';
import { stopsInstances } from '#protocol/cluster/volume-usage.ts';
import {
  type Definition,
  getTargetVersion,
  getVersion,
  type Instance,
  listInstances,
  type Service,
  type StopReason,
} from '../model/records.ts';
import type { Deps } from '../store/deps.ts';
import { listMembers } from './membership.ts';
import { type InstanceVolume, listInstanceVolumes, listWantedIndexes } from './volumes.ts';

/** Returns the existing volumes of an application with networks. All its instances run beside them. */
export function listNetworkVolumes(deps: Deps, { settings }: Definition): InstanceVolume[] {
  if (settings.networks === undefined) return [];
  return listMembers(deps.store, settings.application)
    .filter((member) => getTargetVersion(member).settings.networks)
    .flatMap((member) =>
      [...new Set([0, ...listWantedIndexes(member)])].flatMap((index) =>
        listInstanceVolumes(deps, getTargetVersion(member), member.owner, index),
      ),
    )
    .filter(({ existing }) => existing);
}

/** Returns a volume whose move has stopped the instance, and may be about to start it again. */
export function findMovingVolume(
  deps: Deps,
  service: Service,
  { index, version }: Pick<Instance, 'index' | 'version'>,
): InstanceVolume | undefined {
  if (!deps.serviceHost.volumes.hasMoves()) return undefined;
  const definition = getVersion(service, version);
  return [
    ...listInstanceVolumes(deps, definition, service.owner, index),
    ...listNetworkVolumes(deps, definition),
  ].find(({ existing }) => stopsInstances(existing?.move) || existing?.move?.state === 'starting');
}

/** Returns the instances that must stop now, so that their volumes can be copied. */
export function listStoppedByMove(deps: Deps, service: Service): [Instance, StopReason][] {
  return listInstances(service).flatMap((instance) => {
    const volume = instance.chart.isActive ? findMovingVolume(deps, service, instance) : undefined;
    const message = volume && explainMove(volume);
    return message === undefined ? [] : [[instance, { cause: 'move', message }]];
  });
}

/** Returns a reason if no task may start beside the volume, because it is moving. */
export function explainMove({ name, existing }: InstanceVolume): string | undefined {
  if (!stopsInstances(existing?.move)) return undefined;
  return `the volume ${name} moves to ${getAgentName(existing!.agentId)}`;
}
