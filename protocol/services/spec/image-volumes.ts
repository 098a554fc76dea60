/**
 * The volumes that a service gets because its image declares them
 * (docs/design/services.md#an-image-runs-as-it-declares).
 */

import { AUTO, type OrAuto } from '../../core/auto.ts';
import { limits } from '../../core/limits.ts';
import { volumePath } from '../../resources/volumes.ts';
import { getParameterValues } from '../../tasks/spec/docker-parameters.ts';
import type { TaskRequest } from '../../tasks/task-request.ts';
import type { ContainerUser } from './container-user.ts';
import { listMounts, normalizePath } from './mounts.ts';
import type { ServiceVolume } from './volumes.ts';

const READABLE_LENGTH_MAX = 40;

/** The parts of a version that determine its volumes. */
interface ImageService {
  readonly request: TaskRequest;
  readonly settings: {
    readonly volumes?: readonly ServiceVolume[] | undefined;
    readonly update: Record<'maxSurge' | 'maxUnavailable', OrAuto> & { readonly canary: number };
  };
  readonly image?: { readonly declarations: { readonly volumes?: readonly string[] } };
  readonly containerUser?: ContainerUser;
}

/** Returns the name of the volume for an absolute path: `/var/lib/db` gives `at.var.lib.db`. */
export function toPathVolumeName(path: string): string {
  const readable = `at${path.replace(/[^a-z0-9]+/g, '.').slice(0, READABLE_LENGTH_MAX)}`;
  if (readable.replaceAll('.', '/') === `at${path}`) return readable;
  // FNV-1a tells paths apart that have the same readable part.
  let hash = 0x811c9dc5;
  for (const byte of new TextEncoder().encode(path)) hash = Math.imul(hash ^ byte, 0x01000193);
  return `${readable}_${(hash >>> 0).toString(36)}`;
}

/** Returns the settings with the image's volumes after the file's. Never store or compare the result. */
export function withImageVolumes<Service extends ImageService>(
  service: Service,
): Service['settings'] {
  const { settings } = service;
  const added = listImageVolumes(service);
  if (added.length === 0) return settings;
  return { ...settings, volumes: [...(settings.volumes ?? []), ...added] };
}

export function hasVolumes(service: ImageService): boolean {
  return Boolean(withImageVolumes(service).volumes?.length);
}

/** Returns a volume for each path of `listUnmountedPaths` that can have one. */
export function listImageVolumes(service: ImageService): ServiceVolume[] {
  const { settings, containerUser } = service;
  if (containerUser === undefined || findOverlapField(settings) !== undefined) return [];
  return listUnmountedPaths(service)
    .filter((path) => volumePath.safeParse(path).success)
    .slice(0, limits.volumesPerTask - (settings.volumes?.length ?? 0))
    .map((path) => ({ name: toPathVolumeName(path), path, scope: 'instance' }));
}

/** Returns each VOLUME without a mount at exactly its path. The engine covers a mount of its parent. */
export function listUnmountedPaths(service: ImageService): string[] {
  const declared = service.image?.declarations.volumes;
  if (declared === undefined) return [];
  const mounted = listMountTargets(service);
  const paths = new Set(declared.map((path) => normalizePath(`/${path}`)));
  return [...paths].filter((path) => !mounted.includes(path));
}

/** Returns the paths at which the file mounts something. */
export function listMountTargets({ request, settings }: ImageService): string[] {
  const inMemory = getParameterValues(request.container?.parameters, 'tmpfs');
  return [
    ...(settings.volumes ?? []).map(({ name, path = name }) => path),
    ...listMounts(request).map(({ target }) => target),
    ...inMemory.map((text) => text.split(':')[0]!),
    ...(request.cwd?.startsWith('/') ? [request.cwd] : []),
  ].map(normalizePath);
}

/** Returns the written field that makes two versions of an instance run at once, if one does. */
export function findOverlapField({ update }: ImageService['settings']): string | undefined {
  if (update.canary > 0) return 'update.canary';
  if (update.maxSurge !== AUTO && update.maxSurge > 0) return 'update.maxSurge';
  return update.maxUnavailable === 0 ? 'update.maxUnavailable' : undefined;
}
