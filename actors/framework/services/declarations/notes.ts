/** Says where a version differs from what its image declares, and where its data is. */
import {
  findOverlapField,
  listImageVolumes,
  listMountTargets,
  listUnmountedPaths,
  withImageVolumes,
} from '#protocol/services/application/image-volumes.ts';
import { isWithin } from '#protocol/services/application/mounts.ts';
import { getNetwork } from '#protocol/tasks/spec/container-request.ts';
import { getParameterValues } from '#protocol/tasks/spec/docker-parameters.ts';
import type { InstanceTask, ServiceDeps } from '../model/contract.ts';
import type { Service, Version } from '../model/records.ts';
import { listSandboxMounts } from './mounts.ts';
import { explainUser } from './user.ts';

export function listDeclarationNotes(version: Version, service: Service, deps: ServiceDeps) {
  const notes = listSandboxMounts(version)
    .filter(({ readOnly }) => !readOnly)
    .map(
      ({ target }) =>
        `${target} is mounted from the sandbox, so what is written there is lost at each restart: use a volume, or set readOnly`,
    );
  if (version.request.image !== undefined && version.containerUser === undefined)
    notes.push(
      "the image's USER is ignored, and a VOLUME without a mount loses its data at each restart: apply the file again, with runAs: image",
    );
  if (version.image === undefined || version.isUnresolved) return notes;
  return notes.concat(
    explainUser(deps, version, service.owner) ?? [],
    listUnmountedPaths(version).map((path) => explainVolume(version, path)),
    listFormerVolumeNotes(version, service, deps),
    [...listSettingNotes(version)],
  );
}

/** Returns likely causes of a task's own failure. */
export function listFailureHints(
  deps: ServiceDeps,
  { owner }: Service,
  version: Version,
  { reason, state }: InstanceTask,
): string[] {
  if (reason !== 'REASON_COMMAND_EXITED' && state !== 'TASK_FINISHED') return [];
  return [explainEntrypoint(version) ?? [], explainUser(deps, version, owner) ?? []].flat();
}

function explainEntrypoint({ request: { command, container }, image }: Version) {
  if (command === undefined || !image?.declarations.hasEntrypoint) return undefined;
  const [written = container?.entrypoint] = getParameterValues(container?.parameters, 'entrypoint');
  if (written !== undefined) return undefined;
  return "command replaces the image's entry point with /bin/sh: use argv to pass arguments to it";
}

function explainVolume(version: Version, path: string): string {
  const { settings } = version;
  const parent = listMountTargets(version).find((target) => isWithin(path, target));
  const subject = `the image's VOLUME ${path}${parent ? ` is not part of the mount at ${parent}, and` : ''}`;
  const volume = listImageVolumes(version).find((one) => one.path === path);
  if (volume !== undefined)
    return `${subject} is kept in the volume ${settings.name}-${volume.name}-<index>, so an instance stays on its agent, and stops before its successor starts`;
  const field = version.containerUser && findOverlapField(settings);
  return `${subject} loses its data at each restart: mount a volume at exactly that path${field ? `, or remove ${field}` : ''}`;
}

function listFormerVolumeNotes(version: Version, service: Service, { serviceHost }: ServiceDeps) {
  const { volumes = [] } = withImageVolumes(version);
  const notes = [...service.volatile.versions.values()]
    .flatMap(listImageVolumes)
    .filter(({ name }) => !volumes.some((one) => one.name === name))
    .filter(({ name }) => serviceHost.volumes.find(`${service.name}-${name}-0`, service.owner))
    .map(
      ({ name, path }) =>
        `what another version wrote to ${path} is in the volume ${service.name}-${name}-<index>, which this one does not mount`,
    );
  return [...new Set(notes)];
}

function* listSettingNotes(version: Version) {
  const { request, image } = version;
  const { stopTimeoutSeconds = 0, exposedPorts, shell } = image!.declarations;
  const entrypoint = explainEntrypoint(version);
  if (entrypoint !== undefined) yield entrypoint;
  if (request.command !== undefined && shell !== undefined && shell.join(' ') !== '/bin/sh -c')
    yield `command runs in /bin/sh, not in the image's SHELL ${shell[0]}: use argv for another shell`;
  if (stopTimeoutSeconds < 0 || stopTimeoutSeconds > request.killGraceSeconds)
    yield `the image's StopTimeout of ${stopTimeoutSeconds} s is not used: set killGraceSeconds`;
  if (exposedPorts !== undefined && getNetwork(request) === 'host')
    yield `the container has the host's network, so the image's ports (${exposedPorts.join(', ')}) are not private: give a port a containerPort, or use networks`;
}
