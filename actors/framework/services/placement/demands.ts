/** Describes the room that the next task of an index needs, for its place (rollout/places.ts). */

import type { PlaceDemand } from '#actors/client/system/service-host.ts';
import type { Constraint } from '#protocol/resources/constraints.ts';
import { listLinkConstraints } from '../application/links.ts';
import { listNewVolumeConstraints } from '../application/shared-volumes.ts';
import { listImageConstraints } from '../images/placement.ts';
import type { Definition, Instance, Service, Version } from '../model/records.ts';
import { findBoundAgent, listBindingConstraints } from '../networks/binding.ts';
import type { Deps } from '../store/deps.ts';
import { listInstanceVolumes, sumNewVolumesMiB } from '../volumes/claims.ts';

/** The next task of one index. */
export interface NextTask {
  readonly owner: string;
  readonly definition: Definition & { readonly taskHash: string };
  readonly index: number;
  /** With `count: per-agent`. */
  readonly agentId: string | undefined;
  /** The instance that stops first. */
  readonly predecessor?: Instance | undefined;
  /** The agents on which the version keeps crashing. */
  readonly avoided?: readonly string[];
  /** Excludes the agents that have this many of the service's instances. */
  readonly perAgentMax?: number | undefined;
}

export type DemandOptions = Pick<NextTask, 'predecessor' | 'avoided' | 'perAgentMax'>;

export function toIndexDemand(
  deps: Deps,
  { owner, agentIndexes }: Service,
  index: number,
  definition: Version,
  options: DemandOptions = {},
): PlaceDemand {
  const agentId = agentIndexes.find((entry) => entry[1] === index)?.[0];
  return toPlaceDemand(deps, { owner, definition, index, agentId, ...options });
}

/** The demand includes the disk for the volumes that do not exist yet. */
export function toPlaceDemand(
  deps: Deps,
  { owner, definition, index, agentId, predecessor, avoided = [], perAgentMax }: NextTask,
): PlaceDemand {
  const { tasks } = deps;
  const { request, taskHash } = definition;
  const volumes = listInstanceVolumes(deps, definition, owner, index);
  const volumeAgents = volumes.map(({ existing }) => existing?.agentId);
  const newVolumesMiB = sumNewVolumesMiB(volumes);
  const exclusions = listNewVolumeConstraints(deps, definition, owner);
  const excluded = [...avoided, ...exclusions.map(({ not }) => not)];
  const limitedTo = request.image && deps.serviceHost.listPermissionConstraints(owner)[0]?.equals;
  const getRequest = () => {
    const because = 'this instance belongs to another agent';
    const constraints: Constraint[] = request.constraints.concat(
      listLinkConstraints(definition),
      listImageConstraints(definition),
      listBindingConstraints(deps.store, definition),
      agentId === undefined ? [] : { attribute: 'agentId', equals: agentId, because },
      exclusions,
      avoided.map((not) => ({ attribute: 'agentId', not })),
      perAgentMax === undefined ? [] : { attribute: 'agentId', atMost: perAgentMax },
    );
    const resources = { ...request.resources, disk: (request.resources.disk ?? 0) + newVolumesMiB };
    const named =
      volumes.length > 0 ? volumes.map(({ name, path }) => ({ name, path })) : undefined;
    return tasks.toResourceRequest({ ...request, resources, volumes: named, constraints }, owner);
  };
  return {
    key: `${taskHash} ${agentId ?? findBoundAgent(deps.store, definition)} ${volumeAgents} ${newVolumesMiB} ${excluded} ${perAgentMax} ${listImageConstraints(definition)[0]?.in} ${limitedTo}`,
    getRequest,
    newVolumesMiB,
    predecessor: predecessor?.taskId && tasks.get(predecessor.taskId)?.attempt?.attemptId,
  };
}
