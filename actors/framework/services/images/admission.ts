import { isFeatureEnabled } from '#protocol/core/cluster-version.ts';
import type { ServiceDeps } from '../model/contract.ts';
import { type Definition, listLiveVersions, type Service } from '../model/records.ts';
import { listVersionsOfTask } from '../store/versions-v1-1.ts';

/**
 * Marks a file's definition for the resolution of its tag. Until then it has the image that the tag
 * last named, so that an unchanged file equals its version.
 */
export function markUnresolved(
  { serviceHost }: ServiceDeps,
  service: Service | undefined,
  definition: Definition,
): Definition {
  const tag = definition.request.image;
  if (tag === undefined || !isFeatureEnabled('applications', serviceHost.clusterVersion()))
    return definition;
  const live = service ? listLiveVersions(service) : [];
  // Nobody knows which image a version of release 1.1 runs, and a guess must not restart it.
  const isKept = live
    .filter(({ image, isUnresolved }) => image === undefined && !isUnresolved)
    .some(({ number }) => listVersionsOfTask(service!, definition).includes(number));
  if (isKept) return definition;
  const image = live.findLast(({ request }) => request.image === tag)?.image;
  return { ...definition, image, isUnresolved: true };
}
