/** Refuses the changes that a service's volumes would make impossible, or that would abandon its data. */

import type { VolumeSize } from '#actors/client/system/service-host.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { resolveDefaults } from '#protocol/resources/defaults.ts';
import { fits } from '#protocol/resources/resources.ts';
import { PER_AGENT } from '#protocol/services/service-spec.ts';
import {
  findOverlapField,
  hasVolumes,
  listImageVolumes,
  listMountTargets,
} from '#protocol/services/spec/image-volumes.ts';
import {
  findMounts,
  getScope,
  listVolumes,
  listVolumesIn,
} from '#protocol/services/spec/volumes.ts';
import { hashTask } from '../model/definitions.ts';
import {
  type Definition,
  getTargetVersion,
  hasWorked,
  listLiveVersions,
  type Version,
} from '../model/records.ts';
import { explainForeignVolume, findVolumeAgent, listInstanceVolumes } from '../needs/volumes.ts';
import type { Proposal } from '../placement/group-room.ts';
import { BINDING_RULES, collectAllowedIds, findRejection } from '../placement/rules.ts';
import type { Deps } from '../store/deps.ts';
import { listIndexes } from './capacity.ts';

/** Throws VOLUME_EXISTS if an existing or lost volume of another application, or of none, would be taken over. */
export function checkVolumeOwnership(deps: Deps, proposal: Proposal): void {
  const { settings } = proposal.definition;
  const volumes = settings.volumes?.filter((one) => getScope(one) !== 'external');
  if (!volumes?.length) return;
  const names = [0, ...listIndexes(deps, proposal)].flatMap((index) =>
    listVolumes({ ...settings, volumes }, index)!.map(({ name }) => name),
  );
  for (const { name, application } of deps.serviceHost.volumes.list(names, proposal.owner))
    if (application !== settings.application)
      throw new MesozooError(
        'VOLUME_EXISTS',
        `volumes: ${explainForeignVolume(name, application)}`,
      );
}

/** Throws BAD_REQUEST if an instance could never run on the agent that has its volumes. */
export function checkVolumeAgents(deps: Deps, proposal: Proposal): void {
  const { definition, owner, count } = proposal;
  if (!hasVolumes(definition)) return;
  const { tasks, serviceHost } = deps;
  const demand = tasks.getDemand(definition.request);
  const agents = new Map(serviceHost.listAgents([]).map((agent) => [agent.agentId, agent]));
  // Where the local image is may have changed since a stopped or earlier version last asked.
  const except = [...BINDING_RULES, 'image'] as const;
  const allowed = collectAllowedIds(deps, proposal, except);
  for (const index of listIndexes(deps, proposal)) {
    const volumes = listInstanceVolumes(deps, definition, owner, index).filter(
      ({ existing }) => existing,
    );
    deps.checkVolumes(volumes, owner);
    const agent = agents.get(findVolumeAgent(volumes)!);
    // None of the index's volumes exists yet, or their agent is away, and nothing is known of it.
    if (agent === undefined) continue;
    const { agentId, total } = agent;
    const bound = `instance ${index} must run on ${agentId}, which has the volume ${volumes[0]!.name}`;
    const found = allowed.has(agentId) ? undefined : findRejection(deps, proposal, except, [agent]);
    if (found?.rule === 'written')
      throw refuse(`constraints: ${bound}, but does not satisfy them: change them`);
    if (found !== undefined) throw refuse(`${bound}, but is ${found.reason}`);
    if (!fits(total, resolveDefaults(total, demand)))
      throw refuse(`resources: ${bound}, but not these resources: request less`);
    if (count === PER_AGENT && allowed.size > 1 && volumes.some((one) => one.scope !== 'instance'))
      throw refuse(`count: ${bound}: use a number, or give each instance a volume with sizeMiB`);
  }
}

/** Throws BAD_REQUEST if the instances would start without a volume that holds their data. */
export function checkVolumesKept(deps: Deps, proposal: Proposal): void {
  const { definition, owner } = proposal;
  const service = deps.store.services.get(definition.settings.name);
  if (service === undefined) return;
  // A first version that has never worked has no data worth keeping.
  if (!hasWorked(service)) return;
  const current = listLiveVersions(service)[0]!;
  if (!hasVolumes(current)) return;
  checkPathsKept(current, definition);
  checkImageVolumesKept(current, definition);
  // Even without instances, the next `scale` would start them.
  for (const index of new Set([0, ...listIndexes(deps, proposal)])) {
    const next = listInstanceVolumes(deps, definition, owner, index);
    for (const { name, path, readOnly, existing } of listInstanceVolumes(
      deps,
      current,
      owner,
      index,
    )) {
      if (readOnly) continue;
      // The volume was never created, or was deleted, so there are no data to leave behind.
      if (existing === undefined && !deps.serviceHost.volumes.explainLoss(name, owner)) continue;
      // A volume that the owner has prepared may take the place of another.
      if (next.some((one) => one.name === name || (one.path === path && one.existing))) continue;
      const successor = next.find((one) => one.path === path)?.name;
      // What the next image declares is not known yet. A note names a volume that it leaves out.
      if (!successor && listImageVolumes(current).some((one) => one.path === path)) continue;
      const { application } = definition.settings;
      const option = application ? ` with --application ${application}` : '';
      const copy = successor ? `, or create ${successor}${option} and copy the data` : '';
      throw refuse(
        `volumes: instance ${index} would start without its data in ${name}: keep that volume${copy}. To start afresh, run "mesozoo service rm ${service.name}" first, which deletes no volume`,
      );
    }
  }
}

/** A version whose instances overlap gets no volumes for its image, so its program would find no data. */
function checkImageVolumesKept(current: Version, next: Definition): void {
  const field = findOverlapField(next.settings);
  if (field === undefined || next.request.image === undefined) return;
  const mounted = listMountTargets(next);
  const volume = listImageVolumes(current).find(({ path }) => !mounted.includes(path!));
  if (volume !== undefined)
    throw refuse(
      `${field}: two versions cannot share the image's VOLUME ${volume.path}, so instances would start without its data: remove this field. To start afresh, run "mesozoo service rm ${next.settings.name}" first, which deletes no volume`,
    );
}

/** A program that is started as before would look for its data at the old path, and find none. */
function checkPathsKept(current: Version, next: Definition): void {
  const { volumes = [] } = current.settings;
  const unmoved = {
    ...next,
    restartedBy: current.restartedBy,
    settings: { ...next.settings, volumes },
  };
  if (hashTask(unmoved) !== current.taskHash) return;
  for (const { name, path = name } of volumes) {
    const paths = (next.settings.volumes ?? []).flatMap((one) =>
      one.name === name ? (one.path ?? name) : [],
    );
    if (paths.length > 0 && !paths.includes(path))
      throw refuse(
        `volumes: ${name} would move from ${path} to ${paths[0]}, but nothing tells the program: keep the path, or change the command or a variable too`,
      );
  }
}

/**
 * Throws VOLUME_EXISTS if two services would have the same names, as `a-b` with `c` and `a` with `b-c`
 * do. `proposed` are the other services of the same request.
 */
export function checkVolumeNames(
  { store }: Deps,
  { definition, owner }: Proposal,
  proposed: readonly Definition[] = [],
): void {
  if (!definition.settings.volumes?.length) return;
  const stored = [...store.services.values()].filter((one) => one.owner === owner);
  const others = [...stored.flatMap(listLiveVersions), ...proposed].filter(
    ({ settings }) => settings.name !== definition.settings.name,
  );
  for (const other of [...others, definition]) {
    const taken = findNameClash(definition, other) ?? findNameClash(other, definition);
    if (taken !== undefined)
      throw new MesozooError(
        'VOLUME_EXISTS',
        `volumes: the service ${other.settings.name} has a volume with the full name ${taken} too: choose another name`,
      );
  }
}

/** Returns a full name of the first service's volumes that stands for another volume in the second. */
function findNameClash({ settings: first }: Definition, { settings: second }: Definition) {
  const isSameHolder = {
    instance: first.name === second.name,
    application: first.application === second.application,
  };
  for (const scope of ['instance', 'application'] as const)
    for (const { name } of listVolumesIn(first, scope))
      for (const other of findMounts(second, name).map(getScope))
        if (other !== 'external' && !(other === scope && isSameHolder[scope])) return name;
  return undefined;
}

/** Throws what the volumes of one request's services violate only together: `last` with `earlier`. */
export function checkVolumesTogether(
  deps: Deps,
  earlier: readonly Proposal[],
  last: Proposal,
): void {
  const others = earlier.filter(({ owner }) => owner === last.owner);
  if (others.length === 0) return;
  checkVolumeNames(
    deps,
    last,
    others.map(({ definition }) => definition),
  );
  const resized = [...others, last].flatMap((one) => listResized(deps, one));
  const sizes = new Map<string, number>();
  for (const { definition, owner } of [...others, last])
    for (const { name, scope, sizeMiB } of listInstanceVolumes(deps, definition, owner, 0)) {
      if (scope !== 'application') continue;
      if ((sizes.get(name) ?? sizeMiB) !== sizeMiB)
        throw refuse(`volumes: another service gives ${name} another sizeMiB: use the same`);
      sizes.set(name, sizeMiB);
    }
  deps.serviceHost.volumes.checkGrowth(withoutRepeats(resized), last.owner);
}

/**
 * Returns the existing volumes whose size the definition changes. A volume may be larger than an
 * unchanged file says: after a rollback, or after `volume grow`.
 */
export function listResized(deps: Deps, proposal: Proposal): VolumeSize[] {
  const { definition, owner } = proposal;
  if (!definition.settings.volumes?.length) return [];
  const service = deps.store.services.get(definition.settings.name);
  const resized = listIndexes(deps, proposal).flatMap((index) => {
    const before = service
      ? listInstanceVolumes(deps, getTargetVersion(service), owner, index)
      : [];
    return listInstanceVolumes(deps, definition, owner, index).flatMap(
      ({ name, scope, sizeMiB, existing }) => {
        if (scope === 'external' || existing === undefined) return [];
        const isUnchanged = before.some((one) => one.name === name && one.sizeMiB === sizeMiB);
        return isUnchanged && sizeMiB <= existing.sizeMiB ? [] : { name, sizeMiB };
      },
    );
  });
  return withoutRepeats(resized);
}

/** One volume may be listed at two paths, and by several instances. */
function withoutRepeats(sizes: readonly VolumeSize[]): VolumeSize[] {
  return [...new Map(sizes.map((one) => [one.name, one])).values()];
}

function refuse(message: string): MesozooError {
  return new MesozooError('BAD_REQUEST', message);
}
