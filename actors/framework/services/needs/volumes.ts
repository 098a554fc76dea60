/** Relates volumes to the services and instance indexes that they belong to, and creates them. */

import type { ServiceVolumes, VolumeClaim } from '#actors/client/system/service-host.ts';
import type { VolumeView } from '#protocol/cluster/volume-api.ts';
import { UNLIMITED_SIZE } from '#protocol/cluster/volume-usage.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { INGRESS_PROGRAM } from '#protocol/services/ingress.ts';
import { PER_AGENT } from '#protocol/services/service-spec.ts';
import {
  findOverlapField,
  listImageVolumes,
  listMountTargets,
  listUnmountedPaths,
  withImageVolumes,
} from '#protocol/services/spec/image-volumes.ts';
import { describeApplication } from '#protocol/services/spec/names.ts';
import {
  findMounts,
  getScope,
  listVolumes,
  parseVolumeIndex,
  type VolumeScope,
} from '#protocol/services/spec/volumes.ts';
import {
  type Definition,
  getTargetVersion,
  getVersion,
  listLiveVersions,
  type Service,
} from '../model/records.ts';
import type { Deps } from '../store/deps.ts';

/** A volume as one instance has it. */
export interface InstanceVolume {
  /** The full name, such as `db-data-0`. */
  readonly name: string;
  readonly path: string;
  readonly scope: VolumeScope;
  readonly readOnly?: boolean | undefined;
  /** That of the service. */
  readonly application: string | undefined;
  /** As in the service's file, or else UNLIMITED_SIZE. */
  readonly sizeMiB: number;
  /** Undefined until the volume is created, and after it was deleted or lost. */
  readonly existing: ReturnType<ServiceVolumes['find']>;
}

export function listInstanceVolumes(
  { serviceHost }: Deps,
  definition: Definition,
  owner: string,
  index: number,
): InstanceVolume[] {
  const settings = withImageVolumes(definition);
  return (listVolumes(settings, index) ?? []).map(({ name, path, readOnly }, at) => ({
    name,
    path: path!,
    scope: getScope(settings.volumes![at]!),
    readOnly,
    application: settings.application,
    sizeMiB: settings.volumes![at]!.sizeMiB ?? UNLIMITED_SIZE,
    existing: serviceHost.volumes.find(name, owner),
  }));
}

/** Returns the agent to which existing volumes bind the index, if any do. */
export function findVolumeAgent(volumes: readonly InstanceVolume[]): string | undefined {
  return volumes.find(({ existing }) => existing)?.existing?.agentId;
}

/** Returns the disk that the volumes need which are still to be created. */
export function sumNewVolumesMiB(volumes: readonly InstanceVolume[]): number {
  // One volume may be listed at two paths.
  const sizes = new Map(volumes.map((one) => [one.name, one.existing ? 0 : one.sizeMiB]));
  return sizes.values().reduce((sum, sizeMiB) => sum + sizeMiB, 0);
}

/** Returns the indexes that the service has while it runs, also if it is stopped now. */
export function listWantedIndexes({ count, agentIndexes }: Service): number[] {
  return count === PER_AGENT ? agentIndexes.map(([, index]) => index) : [...Array(count).keys()];
}

/** Returns the services of `owner` whose live versions name the volume. */
export function listClaims(
  services: Iterable<Service>,
  volume: string,
  owner: string,
): VolumeClaim[] {
  const index = parseVolumeIndex(volume);
  return [...services].flatMap((service) => {
    if (service.owner !== owner) return [];
    const [claim] = listLiveVersions(service).flatMap((version) =>
      findMounts(withImageVolumes(version), volume).map((mount) => ({
        number: version.number,
        application: version.settings.application,
        scope: getScope(mount),
      })),
    );
    if (claim === undefined) return [];
    const { application, scope, number } = claim;
    const { name, chart, stableVersion } = service;
    const { isActive } = chart;
    const isPerAgent = scope === 'instance' && service.count === PER_AGENT;
    // A drained or absent agent keeps its index, but has no instance.
    const indexes = isPerAgent && isActive ? service.volatile.indexes : listWantedIndexes(service);
    const isWanted =
      chart.value !== 'removing' && (scope !== 'instance' || indexes.includes(index));
    const hasRun = number === stableVersion;
    const isCache = isPerAgent && hasCacheVolumes(getTargetVersion(service));
    return { service: name, application, scope, isWanted, isActive, hasRun, isPerAgent, isCache };
  });
}

/** The ingress keeps only certificates, which it can order again. */
export function hasCacheVolumes({ request }: Definition): boolean {
  return request.argv?.[0] === INGRESS_PROGRAM;
}

/** Returns an error if the next version's image no longer declares a VOLUME that has data. */
export function explainAbandonedVolume(
  { serviceHost }: Deps,
  service: Service,
  next: Definition,
): string | undefined {
  if (service.stableVersion === undefined) return undefined;
  const { volumes = [] } = withImageVolumes(next);
  const mounted = listMountTargets(next);
  const abandoned = listImageVolumes(getVersion(service, service.stableVersion)).find(
    ({ name, path }) =>
      !mounted.includes(path!) &&
      !volumes.some((one) => one.name === name) &&
      listWantedIndexes(service).some((index) =>
        serviceHost.volumes.find(`${service.name}-${name}-${index}`, service.owner),
      ),
  );
  if (abandoned === undefined) return undefined;
  const { name, path } = abandoned;
  return `the new image has no VOLUME ${path}, so it would start without that data: mount {name: ${name}, path: …, scope: instance} where it expects it. To start afresh, run "mesozoo service rm ${service.name}" first`;
}

/** Returns an error if the image declares a VOLUME whose data each new container would lose. */
export function explainUnkeptVolume(next: Definition): string | undefined {
  const kept = listImageVolumes(next).map(({ path }) => path);
  const path = listUnmountedPaths(next).find((one) => !kept.includes(one));
  if (path === undefined) return undefined;
  const field = findOverlapField(next.settings);
  const remedy = field
    ? `two versions cannot share it: remove ${field}, or mount a shared volume`
    : `its path is not valid for a volume, or an instance would have over ${limits.volumesPerTask}: mount a directory of the host`;
  return `the image's VOLUME ${path} would lose its data at each restart, because ${remedy} there. If the data may be lost, make that path a tmpfs`;
}

export function explainForeignVolume(name: string, holder: string | undefined): string {
  return `the volume ${name} exists, and belongs to ${describeApplication(holder)}: choose another name, or to use its data, mount it as {name: ${name}, scope: external}`;
}

/** Returns a reason if one of the volumes is on an agent that takes no task because of a drain. */
export function explainDrainedVolume(
  { serviceHost }: Deps,
  volumes: readonly InstanceVolume[],
): string | undefined {
  const { name, existing } = volumes.find((one) => one.existing) ?? {};
  const state = existing && serviceHost.getAgent(existing.agentId)?.state;
  if (state !== 'draining' && state !== 'pastDrainDeadline') return undefined;
  return `the volume ${name} is on ${existing!.agentId}, which is drained and starts no task: run "mesozoo agent undrain ${existing!.agentId}"`;
}

/**
 * Creates the missing volumes, and grows those that are too small.
 * `prepareAgent` returns an agent with room for the instance and the missing volumes, if one has it.
 * Throws MesozooError.
 */
export function provideVolumes(
  { serviceHost }: Deps,
  volumes: readonly InstanceVolume[],
  owner: string,
  prepareAgent: () => string | undefined,
): void {
  const own = volumes.filter(({ scope }) => scope !== 'external');
  const agentId = own.some(({ existing }) => !existing) ? prepareAgent() : undefined;
  for (const { name, sizeMiB, application, existing } of own) {
    // Like a larger size, a lifted limit outlasts a rollback.
    if (existing && (sizeMiB <= existing.sizeMiB || existing.sizeMiB === UNLIMITED_SIZE)) continue;
    if (existing !== undefined) serviceHost.volumes.grow([{ name, sizeMiB }], owner);
    else if (agentId !== undefined)
      serviceHost.volumes.create({ name, sizeMiB, agentId, application }, owner);
    // A volume binds the instance to its agent for good, so it is not created just anywhere.
    else
      throw new MesozooError(
        'NO_AGENT',
        `no agent has room for the instance and its volume ${name}: free resources, or add an agent`,
      );
  }
}

/** Returns undefined for a service without volumes. */
export function listVolumeViews({ serviceHost }: Deps, service: Service): VolumeView[] | undefined {
  const settings = withImageVolumes(getTargetVersion(service));
  if (!settings.volumes?.length) return undefined;
  const names = listWantedIndexes(service).flatMap((index) =>
    listVolumes(settings, index)!.map(({ name }) => name),
  );
  const listed = [...new Set(names)].slice(0, limits.instancesPerService);
  return serviceHost.volumes.list(listed, service.owner);
}
