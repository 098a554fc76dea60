/** The volumes in a service's status. */

import type { VolumeView } from '#protocol/cluster/volume-api.ts';
import { limits } from '#protocol/core/limits.ts';
import { withImageVolumes } from '#protocol/services/application/image-volumes.ts';
import { listVolumes } from '#protocol/services/application/volumes.ts';
import type { ServiceDeps } from '../model/contract.ts';
import { getTargetVersion, type Service } from '../model/records.ts';
import { listWantedIndexes } from './claims.ts';

/** Returns undefined for a service without volumes. */
export function listVolumeViews(
  { serviceHost }: ServiceDeps,
  service: Service,
): VolumeView[] | undefined {
  const settings = withImageVolumes(getTargetVersion(service));
  if (!settings.volumes?.length) return undefined;
  const names = listWantedIndexes(service).flatMap((index) =>
    listVolumes(settings, index)!.map(({ name }) => name),
  );
  const listed = [...new Set(names)].slice(0, limits.instancesPerService);
  return serviceHost.volumes.list(listed, service.owner);
}
