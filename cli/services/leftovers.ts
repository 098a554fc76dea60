/** Checks what `apply` would leave behind: it removes no service, and moves no data. */

import type { VolumeView } from '#protocol/cluster/volume-api.ts';
import { formatVolumeList } from '#protocol/cluster/volume-usage.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import { getRepository, normalizeImageName } from '#protocol/services/spec/images.ts';
import { type ScopedName, toFullName, toShortName } from '#protocol/services/spec/names.ts';
import { findMounts, getScope } from '#protocol/services/spec/volumes.ts';
import type { Context } from '../core/context.ts';
import type { ComposeOptions } from './compose/compose-file.ts';
import type { OwnerOptions } from './owner.ts';
import { send } from './requests.ts';
import { type EmptyVolumesOptions, listOwnVolumes, START_EMPTY } from './volumes.ts';

/** The end of a name from `toPathVolumeName`, with an instance's index. */
const IMAGE_VOLUME = /-at(\.[a-z0-9.]*)(_[a-z0-9]+)?-\d+$/;

/**
 * `specs` are all services of one file. Call it before they are applied. Warns of the services that
 * stay, and throws BAD_ARGUMENT if a new one would start without the data of its predecessor.
 */
export async function checkLeftovers(
  context: Context,
  specs: readonly ServiceInput[],
  options: OwnerOptions & EmptyVolumesOptions & Pick<ComposeOptions, 'projectName'>,
): Promise<void> {
  const { application } = specs[0]!;
  if (application === undefined) return;
  const { services } = await send(context, 'service.list', {});
  const members = services.filter((one) => one.application === application);
  const added = specs.filter(({ name }) => !members.some((one) => one.name === name));
  if (!options.emptyVolumes && added.some(({ volumes, image }) => volumes?.length || image)) {
    const volumes = await listOwnVolumes(context, options.owner);
    // A name on the command line asks for a copy of its own.
    if (members.length === 0 && options.projectName === undefined)
      await requireNotRenamed(context, specs, services, volumes);
    const formerApplications = members.length === 0 ? [application, undefined] : [application];
    const unmounted = volumes.filter(
      (one) =>
        formerApplications.includes(one.application) &&
        !specs.some((spec) => findMounts(spec, one.name).length > 0 || isOfImage(spec, one.name)),
    );
    for (const spec of added) {
      requireDataKept(spec, volumes, unmounted);
      requireImageDataKept(spec, volumes, unmounted);
    }
  }
  for (const { name, state } of members)
    if (state !== 'removing' && !specs.some((spec) => spec.name === name))
      context.report(
        `mesozoo: warning: ${name} is no longer in the file, and stays as it is; to remove it, run: mesozoo service rm ${name}`,
      );
  if (members.length > 0) return;
  const user = await send(context, 'user.get', {});
  const unnamed = services.filter((one) => one.owner === user.name && !one.application);
  for (const spec of specs)
    if (unnamed.some(({ name }) => name === toShortName(spec)))
      context.report(
        `mesozoo: warning: ${spec.name} is a new service, and ${toShortName(spec)} stays as it is; to update that one, use a file without a name`,
      );
}

/**
 * Looks for an application of which the file is a copy under another name, as after the renaming of
 * a Compose file's directory. The file has all its services, or once those are removed, all its volumes.
 */
async function requireNotRenamed(
  context: Context,
  specs: readonly ServiceInput[],
  services: readonly ScopedName[],
  volumes: readonly VolumeView[],
): Promise<void> {
  const { application } = specs[0]!;
  const byApplication = Map.groupBy(volumes, (one) => one.application);
  if (byApplication.has(application)) return;
  const rename = (one: ScopedName) => toFullName(application, toShortName(one));
  const isMounted = (name: string) => specs.some((spec) => findMounts(spec, name).length > 0);
  const findSpec = (one: ScopedName) => specs.find(({ name }) => name === rename(one));
  for (const [former, all] of byApplication) {
    const members = services.filter((one) => one.application === former);
    if (former === undefined || !members.every(findSpec)) continue;
    // Many applications have a service `web`, so that name alone says nothing while the other exists.
    const heirs = members.length === 0 ? [...specs] : [];
    for (const member of members) {
      const spec = findSpec(member)!;
      const hasData = all.some((one) => isOfImage(spec, rename(one)));
      if (hasData && (await hasSameRepository(context, member.name, spec.image!))) heirs.push(spec);
    }
    const mayUse = (name: string) => isMounted(name) || heirs.some((spec) => isOfImage(spec, name));
    const left = all.filter((one) => !isMounted(one.name) && mayUse(rename(one)));
    if (members.length > 0 ? left.length > 0 : left.length === all.length)
      throw new MesozooError(
        'BAD_ARGUMENT',
        `${application} would start without the data of the application ${former}, in ${formatVolumeList(left.map(({ name }) => name))}. To keep the data, write "name: ${former}" in the file. ${START_EMPTY}`,
      );
  }
}

async function hasSameRepository(context: Context, name: string, image: string): Promise<boolean> {
  const status = await send(context, 'service.status', { name });
  const toRepository = (one: string) => getRepository(normalizeImageName(one));
  // A deployment that has not found its image yet may have any.
  return status.image === undefined || toRepository(status.image.name) === toRepository(image);
}

/** What an image declares is not known here, but the volume of a VOLUME is named for its service. */
function isOfImage({ name, image }: ServiceInput, volumeName: string): boolean {
  return image !== undefined && volumeName.startsWith(`${name}-at.`);
}

/** Looks for the volumes that the service had before the file got its name, or before it was renamed. */
function requireDataKept(
  spec: ServiceInput,
  volumes: readonly VolumeView[],
  unmounted: readonly VolumeView[],
): void {
  for (const mount of spec.volumes ?? []) {
    const own = { ...spec, volumes: [mount] };
    // The owner has prepared the new volume, or the service has had it before.
    if (getScope(mount) === 'external' || volumes.some(({ name }) => findMounts(own, name)[0]))
      continue;
    const left = unmounted.filter(({ name, application }) => {
      const withoutIndex = /^(.+)-\d+$/.exec(name)?.[1];
      if (application !== undefined) return withoutIndex?.endsWith(`-${mount.name}`);
      return name === mount.name || withoutIndex === `${toShortName(spec)}-${mount.name}`;
    });
    if (left.length > 0) throw refuseEmptyStart(spec, left, mount.path ?? mount.name);
  }
}

/**
 * Like `requireDataKept`, for the volumes that an image has declared. No agent may have the new image
 * yet, so each that a service has left in the application counts.
 */
function requireImageDataKept(
  spec: ServiceInput,
  volumes: readonly VolumeView[],
  unmounted: readonly VolumeView[],
): void {
  const hasData = ({ name }: VolumeView) =>
    isOfImage(spec, name) || (IMAGE_VOLUME.test(name) && findMounts(spec, name).length > 0);
  if (spec.image === undefined || volumes.some(hasData)) return;
  const left = unmounted.filter(
    ({ name, application }) =>
      IMAGE_VOLUME.test(name) &&
      (application !== undefined || name.startsWith(`${toShortName(spec)}-at.`)),
  );
  if (left.length === 0) return;
  const [, dottedPath, hash] = IMAGE_VOLUME.exec(left[0]!.name)!;
  throw refuseEmptyStart(spec, left, hash ? '…' : dottedPath!.replaceAll('.', '/'));
}

function refuseEmptyStart(
  spec: ServiceInput,
  left: readonly VolumeView[],
  path: string,
): MesozooError {
  return new MesozooError(
    'BAD_ARGUMENT',
    `${spec.name} would start without the data in ${formatVolumeList(left.map(({ name }) => name))}. To keep the data, keep the former name, or remove the former service and mount {name: ${left[0]!.name}, path: ${path}, scope: external}. ${START_EMPTY}`,
  );
}
