/** What the services contribute to the restore of a lost volume: its place, and the task that fills it. */

import type { Caller } from '#actors/shared/auth/caller.ts';
import { parseQualifiedName } from '#protocol/auth/owned-names.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { toVolumeVariable } from '#protocol/resources/volumes.ts';
import { parseVolumeIndex } from '#protocol/services/spec/volumes.ts';
import { buildPayload } from '../instances/payload.ts';
import { listLiveVersions } from '../model/records.ts';
import { findBoundAgent } from '../needs/networks.ts';
import { listInstanceVolumes } from '../needs/volumes.ts';
import { collectAllowedIds } from '../placement/rules.ts';
import { findWait } from '../placement/waits.ts';
import type { Deps } from '../store/deps.ts';
import { buildCommandRequest } from './preparation.ts';

/** tar needs little, and the agent may already keep the room of the instance that waits. */
const FILL_RESOURCES = { cpus: 0.1, mem: 128, gpus: 0 };

/** Returns the services that mount the volume, each with its last good version that does. */
function listMounts(deps: Deps, name: string, owner: string) {
  const index = parseVolumeIndex(name);
  const services = [...deps.store.services.values()].filter((one) => one.owner === owner);
  return services.flatMap((service) =>
    listLiveVersions(service)
      .flatMap((definition) =>
        listInstanceVolumes(deps, definition, owner, index)
          .filter((volume) => volume.name === name)
          .map((volume) => ({ service, volume, task: { owner, definition, index } })),
      )
      .slice(0, 1),
  );
}

/**
 * A volume binds its services to its agent. On the agent with the most free disk, it might be apart
 * from their other volumes or their application's networks, and they could never start.
 */
export function createVolumeFilter(deps: Deps, name: string, owner: string) {
  const allowed = listMounts(deps, name, owner).map(({ service, volume, task }) => {
    // An application that is still bound to the lost agent will follow the new volume.
    const boundTo = findBoundAgent(deps.store, task.definition);
    const isUnbound = boundTo !== undefined && deps.serviceHost.isAgentGone(boundTo);
    const agentIds = collectAllowedIds(deps, task, isUnbound ? ['network'] : []);
    // An agent runs only one index of a `per-agent` service.
    if (volume.scope === 'instance')
      for (const [agentId, index] of service.agentIndexes)
        if (index !== task.index) agentIds.delete(agentId);
    return agentIds;
  });
  return (agentId: string) => allowed.every((agentIds) => agentIds.has(agentId));
}

/**
 * Submits a task that unpacks its stdin into the volume, and returns the task's id. It runs as the
 * service does, whoever asks, so the files get an owner that the service can use. Throws NOT_ALLOWED,
 * NO_VOLUME, BAD_REQUEST, or as the admission does.
 */
export function submitFill(deps: Deps, qualifiedName: string, caller: Caller): string {
  const { name, owner } = parseQualifiedName(qualifiedName, caller.name);
  if (owner !== caller.name && !caller.may('operate'))
    throw new MesozooError(
      'NOT_ALLOWED',
      `the volume ${name} belongs to ${owner}: ask ${owner} or an operator`,
    );
  const mounts = listMounts(deps, name, owner);
  const mount = mounts.find(({ volume }) => !volume.readOnly) ?? mounts[0];
  const loss = deps.serviceHost.volumes.explainLoss(name, owner);
  // No instance starts on a lost volume. On any other, the task would be a second writer.
  if (mount === undefined || loss === undefined)
    throw new MesozooError(
      'BAD_REQUEST',
      `no service waits for a lost volume "${qualifiedName}": "mesozoo status" names those that are lost`,
    );
  const { service, volume, task } = mount;
  if (volume.existing === undefined) throw new MesozooError('NO_VOLUME', loss);
  const { definition } = task;
  deps.tasks.admit('service', { request: definition.request, owner }, caller);
  const wait = findWait(deps, task, ['network', 'link']);
  if (wait !== undefined)
    throw new MesozooError(
      'BAD_REQUEST',
      `no task of ${service.name} can start: ${wait.explain()}`,
    );
  const directory = `"$${toVolumeVariable(name)}"`;
  // The archive's entry "." would open the volume to the host's other accounts. An image chooses
  // the mode of its volumes, which those accounts cannot reach.
  const keepPrivate = definition.request.image ? '' : `trap 'chmod 700 ${directory}' EXIT; `;
  const { container, ...base } = buildCommandRequest(deps, service, definition, 'run', {
    command: `${keepPrivate}tar --numeric-owner -xpf - -C ${directory}`,
    resources: FILL_RESOURCES,
    timeoutSeconds: deps.getTimeLimits(definition.request.queue).longest?.seconds,
  });
  // An entrypoint would get the command as its arguments, and might initialize the volume.
  const parameters = container?.parameters?.filter(({ key }) => key !== 'entrypoint');
  const request = {
    ...base,
    ...(container && { container: { ...container, parameters, entrypoint: undefined } }),
    volumes: [{ name, path: volume.path }],
    // Unpacking needs no code, so a failing install must not prevent it.
    ...(base.source !== undefined && { source: undefined, install: undefined, cwd: undefined }),
    stdin: 'stream' as const,
  };
  return deps.tasks.submit({ request, payload: buildPayload(deps, definition) }, owner, false);
}
