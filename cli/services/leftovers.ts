/** Checks what `apply` would leave behind: it removes no service, and moves no data. */

import type { VolumeView } from '#protocol/cluster/volume-api.ts';
import { formatVolumeList } from '#protocol/cluster/volume-usage.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import { type ScopedName, toFullName, toShortName } from '#protocol/services/spec/names.ts';
import { findMounts, getScope } from '#protocol/services/spec/volumes.ts';
import type { Context } from '../core/context.ts';
import type { ComposeOptions } from './compose/compose-file.ts';
import type { OwnerOptions } from './owner.ts';
import { send } from './requests.ts';
import { type EmptyVolumesOptions, listOwnVolumes, START_EMPTY } from './volumes.ts';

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
      requireNotRenamed(specs, services, volumes);
    const formerApplications = members.length === 0 ? [application, undefined] : [application];
    const unmounted = volumes.filter(
      (one) =>
        formerApplications.includes(one.application) &&
        !specs.some((spec) => findMounts(spec, one.name).length > 0),
    );
    for (const spec of added) requireDataKept(spec, volumes, unmounted);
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
function requireNotRenamed(
  specs: readonly ServiceInput[],
  services: readonly ScopedName[],
  volumes: readonly VolumeView[],
): void {
  const { application } = specs[0]!;
  const byApplication = Map.groupBy(volumes, (one) => one.application);
  if (byApplication.has(application)) return;
  const rename = (one: ScopedName) => toFullName(application, toShortName(one));
  const isMounted = (name: string) => specs.some((spec) => findMounts(spec, name).length > 0);
  // What an image declares is not known here, but the volume of a VOLUME is named for its service.
  const isOfImage = (name: string) =>
    specs.some((spec) => spec.image !== undefined && name.startsWith(`${spec.name}-at.`));
  for (const [former, all] of byApplication) {
    const members = services.filter((one) => one.application === former);
    // Many applications have a service `web`, so that name alone says nothing while the other exists.
    const mayUse = (name: string) => isMounted(name) || (members.length === 0 && isOfImage(name));
    const left = all.filter((one) => !isMounted(one.name) && mayUse(rename(one)));
    if (former === undefined || left.length === 0) continue;
    const isCopy =
      members.length > 0
        ? members.every((one) => specs.some(({ name }) => name === rename(one)))
        : left.length === all.length;
    if (isCopy)
      throw new MesozooError(
        'BAD_ARGUMENT',
        `${application} would start without the data of the application ${former}, in ${formatVolumeList(left.map(({ name }) => name))}. To keep the data, write "name: ${former}" in the file. ${START_EMPTY}`,
      );
  }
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
    if (left.length === 0) continue;
    throw new MesozooError(
      'BAD_ARGUMENT',
      `${spec.name} would start without the data in ${formatVolumeList(left.map(({ name }) => name))}. To keep the data, keep the former name, or remove the former service and mount {name: ${left[0]!.name}, path: ${mount.path ?? mount.name}, scope: external}. ${START_EMPTY}`,
    );
  }
}
