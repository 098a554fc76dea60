/**
 * The container label with which an instance starts its last container again, instead of a new one.
 * Compose files get it. To a release that does not know it, it is a label like any other.
 */
import { type DockerParameters, getParameterValues } from '../../tasks/spec/docker-parameters.ts';

export const KEEP_CONTAINER_LABEL = 'io.mesozoo.keep-container=true';

export function keepsContainer(
  container: { readonly parameters?: DockerParameters } | undefined,
): boolean {
  return getParameterValues(container?.parameters, 'label').includes(KEEP_CONTAINER_LABEL);
}
