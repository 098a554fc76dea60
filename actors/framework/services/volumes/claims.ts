/** Relates the volumes that exist to the services and instance indexes that they belong to. */

import type { ServiceVolumes, VolumeClaim } from '#actors/client/system/service-host.ts';
import { UNLIMITED_SIZE } from '#protocol/cluster/volume-usage.ts';
import { withImageVolumes } from '#protocol/services/application/image-volumes.ts';
import {
  findMounts,
  getScope,
  listVolumes,
  parseVolumeIndex,
  type VolumeScope,
} from '#protocol/services/application/volumes.ts';
import { PER_AGENT } from '#protocol/services/service-spec.ts';
import type { ServiceDeps } from '../model/contract.ts';
import { type Definition, listLiveVersions, type Service } from '../model/records.ts';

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
  readonly existing: ReturnType<ServiceVolumes['find']>;
}

export function listInstanceVolumes(
  { serviceHost }: Pick<ServiceDeps, 'serviceHost'>,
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
    const isWanted =
      chart.value !== 'removing' &&
      (scope !== 'instance' || listWantedIndexes(service).includes(index));
    const hasRun = number === stableVersion;
    return { service: name, application, scope, isWanted, isActive: chart.isActive, hasRun };
  });
}
