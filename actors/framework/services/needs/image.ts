/**
 * The one image that all tasks of a version run (docs/design/services.md#one-image-for-a-version).
 */

import { getImageReference } from '#protocol/services/spec/images.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';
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

/** Returns the version's request with its image in place of the tag. */
export function pinImage({ request, image }: Definition): TaskRequest {
  if (image === undefined) return request;
  return {
    ...request,
    image: getImageReference(image),
    container: request.container && { ...request.container, pull: undefined },
  };
}

/** Returns the agents that have the version's image, if that is from no registry. */
export function getImageHolders({ image, isUnresolved }: Definition) {
  return image?.digest === undefined && !isUnresolved ? image?.holders : undefined;
}

export function explainMissingImage({ request, image }: Definition, where: string): string {
  return `the local image ${request.image} (${image!.id}) is missing on ${where}: copy it there with "docker save" and "docker load", or use a registry`;
}
