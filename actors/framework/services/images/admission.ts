import { type Definition, listLiveVersions, type Service } from '../model/records.ts';

/**
 * Marks a file's definition for the resolution of its tag. Until then it has the image that the tag
 * last named, so that an unchanged file equals its version.
 */
export function markUnresolved(service: Service | undefined, definition: Definition): Definition {
  const tag = definition.request.image;
  if (tag === undefined) return definition;
  const live = service ? listLiveVersions(service) : [];
  const image = live.findLast(({ request }) => request.image === tag)?.image;
  return { ...definition, image, isUnresolved: true };
}
