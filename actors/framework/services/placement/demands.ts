/** Describes the room that the next task of an index needs, for its place (rollout/places.ts). */

import type { PlaceDemand } from '#actors/client/system/service-host.ts';
import type { Instance, Version } from '../model/records.ts';
import { listInstanceVolumes, sumNewVolumesMiB } from '../needs/volumes.ts';
import type { Deps } from '../store/deps.ts';
import { getRulesKey, type NextTask, toRequest } from './rules.ts';
import { findUnsuitableAgents } from './shared-volumes.ts';

export type IndexTask = NextTask & { index: number; definition: Pick<Version, 'taskHash'> };

export interface DemandOptions {
  /** The instance that stops first. */
  readonly predecessor?: Instance | undefined;
  /** The agents on which the version keeps crashing. */
  readonly avoided?: readonly string[];
  /** Excludes the agents that have this many of the service's instances. */
  readonly perAgentMax?: number | undefined;
  /** Another instance has been charged for the application's new volumes. */
  readonly omitsSharedDisk?: boolean;
}

/** Adds to the task's rules where it should not go now, and the disk for its new volumes. */
export function toPlaceDemand(
  deps: Deps,
  task: IndexTask,
  { predecessor, avoided = [], perAgentMax, omitsSharedDisk }: DemandOptions = {},
): PlaceDemand {
  const { tasks } = deps;
  const { owner, definition, index } = task;
  const volumes = listInstanceVolumes(deps, definition, owner, index);
  const volumeAgents = volumes.map(({ existing }) => existing?.agentId);
  const charged = omitsSharedDisk ? volumes.filter(({ scope }) => scope === 'instance') : volumes;
  const newVolumesMiB = sumNewVolumesMiB(charged);
  const unsuitable = findUnsuitableAgents(deps, task);
  const excluded = [...avoided, ...unsuitable.keys()];
  const getRequest = () => {
    const request = toRequest(deps, task);
    const constraints = request.constraints.concat(
      excluded.map((not) => ({ attribute: 'agentId', not, because: unsuitable.get(not) })),
      perAgentMax === undefined ? [] : { attribute: 'agentId', atMost: perAgentMax },
    );
    const resources = { ...request.resources, disk: (request.resources.disk ?? 0) + newVolumesMiB };
    return tasks.toResourceRequest({ ...request, resources, constraints }, owner);
  };
  return {
    key: `${definition.taskHash} ${getRulesKey(deps, task)} ${volumeAgents} ${newVolumesMiB} ${excluded} ${perAgentMax}`,
    getRequest,
    newVolumesMiB,
    predecessor: predecessor?.taskId && tasks.get(predecessor.taskId)?.attempt?.attemptId,
  };
}
