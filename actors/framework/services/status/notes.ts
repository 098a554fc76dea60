/** What a user should know about a version, although nothing is wrong. `apply` and `status` print it. */

import {
  ENGINE_ATTRIBUTE,
  ENGINE_SERVICES_ATTRIBUTE,
  formatLimitNames,
  getEngineLimitAttribute,
  listAskedLimits,
  PODMAN_GAPS,
  ROOTLESS_DOCKER,
} from '#protocol/agents/engines.ts';
import { findImageHealthCheck } from '#protocol/services/spec/image-health-check.ts';
import {
  findOverlapField,
  listImageVolumes,
  listMountTargets,
  listUnmountedPaths,
  withImageVolumes,
} from '#protocol/services/spec/image-volumes.ts';
import { isWithin } from '#protocol/services/spec/mounts.ts';
import { getNetwork } from '#protocol/tasks/spec/container-request.ts';
import { explainEntrypoint } from '../instances/ends.ts';
import { explainUser } from '../instances/user.ts';
import { listInstances, type Service, type Version } from '../model/records.ts';
import { listSandboxMounts } from '../needs/mounts.ts';
import type { Deps } from '../store/deps.ts';
import { listPortNotes } from './port-notes.ts';

const WARNINGS_SHOWN = 3;

/** Returns clauses without a final period. The version may not have its image yet. */
type NoteSource = (version: Version, service: Service, deps: Deps) => readonly string[];

const sources: readonly NoteSource[] = [
  listHealthCheckNotes,
  listImageSourceNotes,
  listEngineNotes,
  listDeclarationNotes,
  listAgentWarnings,
  (_, service, deps) => [...listPortNotes(deps, service)],
];

export function listNotes(deps: Deps, service: Service, version: Version): string[] {
  return sources.flatMap((list) => list(version, service, deps));
}

function listImageSourceNotes({ image, request, isUnresolved }: Version): string[] {
  if (request.image === undefined || isUnresolved) return [];
  // A version from before release 1.2 has stored only its tag, and not the image that it named.
  if (image === undefined)
    return [`each start looks up ${request.image} again, until you apply the file once more`];
  if (image.digest !== undefined) return [];
  return [`the image ${request.image} is from no registry, so it runs only on agents that have it`];
}

/** Says what the engines of the instances do differently from root's Docker. */
function listEngineNotes({ request }: Version, service: Service, { serviceHost }: Deps): string[] {
  if (request.image === undefined) return [];
  const used = new Set(listInstances(service).map(({ location }) => location?.agentId));
  const agents = serviceHost.listAgents([]).filter(({ agentId }) => used.has(agentId));
  const someHave = (name: string, value: string) =>
    agents.some((agent) => agent.getAttribute(name) === value);
  const limits = listAskedLimits(request).filter((name) =>
    someHave(getEngineLimitAttribute(name), 'no'),
  );
  const notes: string[] = [];
  if (limits.length > 0)
    notes.push(
      `its engine enforces no ${formatLimitNames(limits)} limit: "mesozoo doctor" on its host has the remedy`,
    );
  if (someHave(ENGINE_SERVICES_ATTRIBUTE, 'no'))
    notes.push(`it runs on Podman, but ${PODMAN_GAPS}: move it to Docker`);
  if (getNetwork(request) === 'host' && someHave(ENGINE_ATTRIBUTE, ROOTLESS_DOCKER))
    notes.push(
      "rootless Docker does not share the host's network, so only allocated ports such as $PORT0 are reachable, if the server listens on 0.0.0.0",
    );
  return notes;
}

function listHealthCheckNotes(version: Version): string[] {
  const isWritten = Boolean(version.settings.imageHealthCheck);
  const isUsed = findImageHealthCheck(version) !== undefined;
  if (version.image === undefined || version.isUnresolved || isWritten === isUsed) return [];
  return isUsed
    ? ["an instance is ready only while it passes its image's HEALTHCHECK"]
    : ['imageHealthCheck has no effect, because the image has no HEALTHCHECK'];
}

/** Says where a version differs from what its image declares, and where its data is. */
function listDeclarationNotes(version: Version, service: Service, deps: Deps) {
  const notes = listSandboxMounts(version)
    .filter(({ readOnly }) => !readOnly)
    .map(
      ({ target }) =>
        `${target} is mounted from the sandbox, so what is written there is lost at each restart: use a volume, or set readOnly`,
    );
  // Only a version from before release 1.2 has an image, but no `containerUser`.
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

/** Only an instance's agent knows its mounts and its engine. A task's history outlasts its end. */
function listAgentWarnings({ number }: Version, service: Service, { tasks }: Deps): string[] {
  const notes = listInstances(service).flatMap(({ version, taskId }) => {
    const task = version === number && taskId !== undefined ? tasks.get(taskId) : undefined;
    const { reason, message } = task?.history.find(({ state }) => state === 'TASK_RUNNING') ?? {};
    // With a reason, the message is that of a check or of the master.
    return message && !reason && task?.attempt ? `on ${task.attempt.hostname}, ${message}` : [];
  });
  const shown = [...new Set(notes)];
  const rest = shown.splice(WARNINGS_SHOWN);
  return rest.length > 0 ? [...shown, `its tasks have ${rest.length} more such warnings`] : shown;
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

function listFormerVolumeNotes(version: Version, service: Service, { serviceHost }: Deps) {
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
  // A StopTimeout of -1 tells Docker to wait without a limit, which exceeds any grace period.
  if (stopTimeoutSeconds < 0 || stopTimeoutSeconds > request.killGraceSeconds)
    yield `the image's StopTimeout of ${stopTimeoutSeconds} s is not used: set killGraceSeconds`;
  if (exposedPorts !== undefined && getNetwork(request) === 'host')
    yield `the container has the host's network, so the image's ports (${exposedPorts.join(', ')}) are not private: give a port a containerPort, or use networks`;
}
