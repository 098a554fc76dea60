/** Submits the task of an instance, with its index, volumes and configuration. */
import { MesozooError } from '../../../../protocol/core/errors.ts';
import { getHealthCheck } from '../../../../protocol/services/health-defaults.ts';
import { listVolumes } from '../../../../protocol/services/service-spec.ts';
import { getGraceSeconds } from '../../../../protocol/services/stop-policy.ts';
import type { ServiceDeps, TaskTemplate } from '../model/contract.ts';
import { getVersion, type Instance, type Service, type Version } from '../model/records.ts';
import type { ConfigStore } from '../store/config-store.ts';
import { chooseSpreadAgent } from './placement.ts';

/** Returns the task's id. Throws MesozooError if a volume cannot be created or the task is rejected. */
export function submitInstanceTask(
  deps: ServiceDeps,
  config: ConfigStore,
  service: Service,
  instance: Instance,
): string {
  const { name, owner, agentIndexes } = service;
  const { index } = instance;
  const version = getVersion(service, instance.version);
  const { request: base, settings } = version;
  const assigned = agentIndexes.find((entry) => entry[1] === index)?.[0];
  const chosen = assigned ?? chooseSpreadAgent(deps, service, instance);
  const volumeAgent = createVolumes(deps, owner, version, index, chosen);
  const because = 'this instance belongs to another agent';
  const request = {
    ...base,
    killGraceSeconds: getGraceSeconds(version),
    env: { ...base.env, MESOZOO_SERVICE: name, MESOZOO_INSTANCE: String(index) },
    labels: { ...base.labels, service: name, instance: String(index) },
    healthCheck: getHealthCheck(version),
    volumes: listVolumes(settings, index),
    constraints: base.constraints.concat(
      assigned === undefined ? [] : { attribute: 'agentId', equals: assigned, because },
    ),
  };
  const taskId = deps.tasks.submit({ request, payload: addConfig(deps, config, version) }, owner);
  instance.volatile.preferredAgent = volumeAgent ?? (base.placement ? undefined : chosen);
  deps.tasks.restrictTo(taskId, instance.volatile.preferredAgent);
  return taskId;
}

/** Creates the instance's missing volumes, beside those that exist. Returns their agent. */
function createVolumes(
  { serviceHost }: ServiceDeps,
  owner: string,
  { settings }: Version,
  index: number,
  chosenAgent: string | undefined,
): string | undefined {
  const volumes = listVolumes(settings, index) ?? [];
  const agents = volumes.map(({ name }) => serviceHost.getVolumeAgent(name, owner));
  const agentId = agents.find(Boolean) ?? chosenAgent;
  for (const [at, { name }] of volumes.entries()) {
    const { sizeMiB } = settings.volumes![at]!;
    if (sizeMiB === undefined || agents[at] !== undefined) continue;
    // A volume binds the instance to its agent for good, so it is not created just anywhere.
    if (agentId === undefined)
      throw new MesozooError(
        'NO_AGENT',
        `no agent has room for the instance and its volume ${name}: free resources, or add an agent`,
      );
    serviceHost.createVolume({ name, sizeMiB, agentId }, owner);
  }
  return volumes.length > 0 ? agentId : undefined;
}

/** Returns the version's payload with the configuration values added as variables and files. */
function addConfig(
  { seal, ports }: ServiceDeps,
  config: ConfigStore,
  { payload, settings, pins }: Version,
): TaskTemplate['payload'] {
  if (settings.config.length === 0) return payload;
  const own = payload?.sealed === undefined ? undefined : seal.unseal(payload.sealed);
  const variables = Object.entries(own?.variables ?? {});
  const files = [...(own?.files ?? [])];
  for (const { key, env, file } of settings.config) {
    const value = config.resolve(key, pins);
    if (file === undefined) variables.push([env!, value]);
    else
      files.push({
        path: file,
        dataBase64: Buffer.from(value).toString('base64'),
        executable: false,
      });
  }
  const sealed = seal.seal({ variables: Object.fromEntries(variables), files }, ports.random);
  return { files: [], ...payload, variables: variables.map(([name]) => name), sealed };
}
