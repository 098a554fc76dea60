/**
 * Finds the moves of volumes that keep a service's instances from running
 * (docs/design/services.md#moving-volumes).
 */

import { getAgentName } from '#protocol/agents/agent-ids.ts';
import { isMoveActive, stopsInstances } from '#protocol/cluster/volume-usage.ts';
import {
  type Definition,
  getTargetVersion,
  getVersion,
  type Instance,
  listInstances,
  listLiveVersions,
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

/** Returns a reason if the service's one-off commands must not be submitted until a move has ended. */
export function explainCommandMove(deps: Deps, service: Service): string | undefined {
  if (!deps.serviceHost.volumes.hasMoves()) return undefined;
  const definition = listLiveVersions(service)[0]!;
  const own = listInstanceVolumes(deps, definition, service.owner, 0);
  const moving = [
    ...own.filter(({ scope }) => scope !== 'instance'),
    ...listNetworkVolumes(deps, definition),
  ].find(({ existing }) => isMoveActive(existing?.move));
  return moving && `the volume ${moving.name} is moving: try again when the move has ended`;
}

/**
 * A one-off task that was queued before the move names the agent that its application now leaves, and
 * would wait for ever. The move cannot wait for it, because no new task gets a moving volume.
 */
export function endQueuedCommands(deps: Deps, service: Service): void {
  if (!deps.serviceHost.volumes.hasMoves()) return;
  const moving = listNetworkVolumes(deps, listLiveVersions(service)[0]!).find(explainMove);
  if (moving === undefined) return;
  const message = `it had not started, and ${explainMove(moving)}: run it again after the move`;
  deps.tasks.killQueuedOneOffs(service, message);
}

/** Returns a reason if no task may start beside the volume, because it is moving. */
export function explainMove({ name, existing }: InstanceVolume): string | undefined {
  if (!stopsInstances(existing?.move)) return undefined;
  return `the volume ${name} moves to ${getAgentName(existing!.agentId)}`;
}
