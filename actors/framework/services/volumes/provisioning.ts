/** Prepares the volumes of an instance, and says why it must wait for them. */

import { UNLIMITED_SIZE } from '#protocol/cluster/volume-usage.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { describeApplication } from '#protocol/services/application/names.ts';
import type { ServiceDeps } from '../model/contract.ts';
import { getVersion, type Instance, type Obstacle, type Service } from '../model/records.ts';
import { type InstanceVolume, listInstanceVolumes, sumNewVolumesMiB } from './claims.ts';

/** Returns why an instance with these volumes must not be submitted now, if it must not. */
export function findVolumeObstacle(
  { serviceHost }: ServiceDeps,
  volumes: readonly InstanceVolume[],
  owner: string,
): Obstacle | undefined {
  for (const { name, scope, application, existing } of volumes) {
    if (scope !== 'external' && existing && existing.application !== application)
      return { message: explainForeignVolume(name, existing.application) };
    const loss = serviceHost.volumes.explainLoss(name, owner);
    if (loss !== undefined) return { message: loss };
    const agentId = existing?.agentId;
    if (agentId !== undefined && serviceHost.getAgent(agentId) === undefined)
      return {
        agentId,
        message: `the volume ${name} is on ${agentId}, which is not connected: start that agent, or if it or its data will not return, run "mesozoo agent gone" for it`,
      };
  }
  return undefined;
}

export function explainForeignVolume(name: string, holder: string | undefined): string {
  return `the volume ${name} exists, and belongs to ${describeApplication(holder)}: choose another name, or to use its data, mount it as {name: ${name}, scope: external}`;
}

/** Returns a reason if one of the volumes is on an agent that takes no task because of a drain. */
export function explainDrainedVolume(
  { serviceHost }: ServiceDeps,
  volumes: readonly InstanceVolume[],
): string | undefined {
  const { name, existing } = volumes.find((one) => one.existing) ?? {};
  const state = existing && serviceHost.getAgent(existing.agentId)?.state;
  if (state !== 'draining' && state !== 'pastDrainDeadline') return undefined;
  return `the volume ${name} is on ${existing!.agentId}, which is drained and starts no task: run "mesozoo agent undrain ${existing!.agentId}"`;
}

/** Returns a reason if the disk that volumes leave on each agent is too small for the new ones. */
export function explainMissingDisk(
  deps: ServiceDeps,
  service: Service,
  { version: number, index }: Instance,
): string | undefined {
  const version = getVersion(service, number);
  const volumes = listInstanceVolumes(deps, version, service.owner, index);
  const sizeMiB = sumNewVolumesMiB(volumes);
  const agents = deps.serviceHost.listAgents(deps.tasks.getDemand(version.request).constraints);
  if (agents.length === 0 || agents.some(({ total }) => total.disk >= sizeMiB)) return undefined;
  const names = volumes.map(({ name }) => name).join(' and ');
  return `no agent has ${sizeMiB} MiB of free disk for ${names}: lower sizeMiB, remove another volume, or add an agent`;
}

/**
 * Creates the missing volumes, and grows those that are too small.
 * `prepareAgent` returns an agent with room for the instance and the missing volumes, if one has it.
 * Throws MesozooError.
 */
export function provideVolumes(
  { serviceHost }: ServiceDeps,
  volumes: readonly InstanceVolume[],
  owner: string,
  prepareAgent: () => string | undefined,
): void {
  const own = volumes.filter(({ scope }) => scope !== 'external');
  const agentId = own.some(({ existing }) => !existing) ? prepareAgent() : undefined;
  for (const { name, sizeMiB, application, existing } of own) {
    // Like a larger size, a lifted limit outlasts a rollback.
    if (existing && (sizeMiB <= existing.sizeMiB || existing.sizeMiB === UNLIMITED_SIZE)) continue;
    if (existing !== undefined) serviceHost.volumes.grow([{ name, sizeMiB }], owner);
    else if (agentId !== undefined)
      serviceHost.volumes.create({ name, sizeMiB, agentId, application }, owner);
    // A volume binds the instance to its agent for good, so it is not created just anywhere.
    else
      throw new MesozooError(
        'NO_AGENT',
        `no agent has room for the instance and its volume ${name}: free resources, or add an agent`,
      );
  }
}
