/** The volumes that a service mounts, and the names that they have in the cluster. */
import { z } from 'zod';
import { limits } from '../../core/limits.ts';
import { type NamedVolumes, volumeMount, volumeName } from '../../resources/volumes.ts';
import { type ScopedName, toFullName } from './names.ts';

const sizeMiB = z.int().min(1).max(limits.memMiBMax).optional().describe('Default: no limit');

export const serviceVolume = volumeMount.extend({
  sizeMiB,
  scope: z
    .enum(['instance', 'application', 'external'])
    .optional()
    .describe(
      "`instance`: each instance gets `<service>-<name>-<index>`. `application`: its services share `<application>-<name>`. `external`: the existing volume `name`. Default: `application` if the file's `volumes` declare it, `instance` with `sizeMiB`, and otherwise `external`",
    ),
});
export type ServiceVolume = z.output<typeof serviceVolume>;
export type VolumeScope = NonNullable<ServiceVolume['scope']>;

/** The top-level `volumes` of a file. */
export const applicationVolumes = z
  .record(volumeName, z.strictObject({ sizeMiB }).nullable(), {
    error: (issue) =>
      issue.code === 'invalid_key' ? issue.issues[0]!.message : 'expected a map such as {data: {}}',
  })
  .describe('The volumes of a named application, which any of its services may mount');
export type ApplicationVolumes = z.output<typeof applicationVolumes>;

interface VolumeUser extends ScopedName {
  readonly volumes?: readonly ServiceVolume[] | undefined;
}

export function getScope({ scope, sizeMiB }: ServiceVolume): VolumeScope {
  return scope ?? (sizeMiB === undefined ? 'external' : 'instance');
}

/** Returns the volumes of the instance with this index, in the order of the service's `volumes`. */
export function listVolumes(service: VolumeUser, index: number): NamedVolumes | undefined {
  return service.volumes?.map((volume) => ({
    name: toFullVolumeName(service, volume, index),
    path: volume.path ?? volume.name,
    ...(volume.readOnly && { readOnly: true }),
  }));
}

/** Like `listVolumes`, for those with one of the scopes, as instance 0 has them. */
export function listVolumesIn(service: VolumeUser, ...scopes: VolumeScope[]): NamedVolumes {
  const volumes = service.volumes?.filter((one) => scopes.includes(getScope(one)));
  return listVolumes({ ...service, volumes }, 0) ?? [];
}

/** Returns the entries of the service's `volumes` that have this full name at any index. */
export function findMounts(service: VolumeUser, fullName: string): ServiceVolume[] {
  const index = parseVolumeIndex(fullName);
  return (service.volumes ?? []).filter(
    (volume) => toFullVolumeName(service, volume, index) === fullName,
  );
}

/** Returns the index to which an instance's volume of this name would belong. */
export function parseVolumeIndex(fullName: string): number {
  return Number(/-(\d+)$/.exec(fullName)?.[1] ?? 0);
}

export function* findVolumeErrors(service: VolumeUser) {
  for (const [index, volume] of (service.volumes ?? []).entries()) {
    const at = (field: string, message: string) => ({ path: ['volumes', index, field], message });
    // The service may be scaled later, so the names must be valid for the highest index.
    const name = toFullVolumeName(service, volume, limits.instancesPerService - 1);
    if (!volumeName.safeParse(name).success)
      yield at('name', `the full name ${name} would be too long: use a shorter one`);
    if (volume.scope === 'application' && service.application === undefined)
      yield at('scope', 'the service belongs to no application: add a name beside services');
    if (volume.scope === 'external' && volume.sizeMiB !== undefined)
      yield at('sizeMiB', 'an external volume has its own size: remove this one');
  }
}

function toFullVolumeName(service: ScopedName, volume: ServiceVolume, index: number): string {
  const scope = getScope(volume);
  if (scope === 'instance') return `${service.name}-${volume.name}-${index}`;
  return scope === 'application' ? toFullName(service.application, volume.name) : volume.name;
}
