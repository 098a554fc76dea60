/** Relates the volumes that exist to the services and instance indexes that they belong to. */

import type { VolumeClaim } from '#actors/client/system/service-host.ts';
import { listVolumes, PER_AGENT } from '#protocol/services/service-spec.ts';
import type { ServiceDeps } from '../model/contract.ts';
import { type Definition, listLiveVersions, type Service } from '../model/records.ts';

/** A volume as one instance has it. */
export interface InstanceVolume {
  /** The full name, such as `db-data-0`. */
  readonly name: string;
  readonly path: string;
  /** As in the service's file; undefined for a shared volume. */
  readonly sizeMiB: number | undefined;
  readonly existing: { readonly agentId: string; readonly sizeMiB: number } | undefined;
}

export function listInstanceVolumes(
  { serviceHost }: Pick<ServiceDeps, 'serviceHost'>,
  { settings }: Definition,
  owner: string,
  index: number,
): InstanceVolume[] {
  return (listVolumes(settings, index) ?? []).map(({ name, path }, at) => ({
    name,
    path: path!,
    sizeMiB: settings.volumes![at]!.sizeMiB,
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
  const sizes = new Map(volumes.map((one) => [one.name, one.existing ? 0 : (one.sizeMiB ?? 0)]));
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
  const index = Number(/-(\d+)$/.exec(volume)?.[1] ?? 0);
  return [...services].flatMap((service) => {
    if (service.owner !== owner) return [];
    const [claim] = listLiveVersions(service).flatMap(({ settings, number }) => {
      const at = listVolumes(settings, index)?.findIndex(({ name }) => name === volume) ?? -1;
      return at < 0 ? [] : { number, isShared: settings.volumes![at]!.sizeMiB === undefined };
    });
    if (claim === undefined) return [];
    const { isShared, number } = claim;
    const { name, chart, stableVersion } = service;
    const isWanted =
      chart.value !== 'removing' && (isShared || listWantedIndexes(service).includes(index));
    const hasRun = number === stableVersion;
    return { service: name, isShared, isWanted, isActive: chart.isActive, hasRun };
  });
}
