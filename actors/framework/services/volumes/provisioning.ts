/** Prepares the volumes of an instance, and says why it must wait for them. */
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { ServiceDeps } from '../model/contract.ts';
import type { Definition, Obstacle } from '../model/records.ts';
import { findVolumeAgent, type InstanceVolume } from './claims.ts';

/** Returns why an instance with these volumes must not be submitted now, if it must not. */
export function findVolumeObstacle(
  { serviceHost, injectedBugs }: ServiceDeps,
  volumes: readonly InstanceVolume[],
  owner: string,
): Obstacle | undefined {
  for (const { name, existing } of volumes) {
    const loss = serviceHost.volumes.explainLoss(name, owner);
    if (loss !== undefined && !injectedBugs.has('lost-volume-replaced')) return { message: loss };
    const agentId = existing?.agentId;
    if (agentId !== undefined && serviceHost.getAgent(agentId) === undefined)
      return {
        agentId,
        message: `the volume ${name} is on ${agentId}, which is not connected: start that agent, or if it or its data will not return, run "mesozoo agent gone" for it`,
      };
  }
  return undefined;
}

/**
 * Returns the agents with enough free disk for the volumes of an index that has none yet. Returns
 * undefined if the disk rules out no agent.
 */
export function listAgentsWithDisk(
  { tasks, serviceHost }: ServiceDeps,
  { request }: Definition,
  volumes: readonly InstanceVolume[],
): string[] | undefined {
  if (volumes.length === 0 || findVolumeAgent(volumes) !== undefined) return undefined;
  const agents = serviceHost.listAgents(tasks.getDemand(request).constraints);
  const enough = agents.filter(({ free }) => free.disk >= sumSizesMiB(volumes));
  return enough.length < agents.length ? enough.map(({ agentId }) => agentId) : undefined;
}

export function findDiskObstacle(
  deps: ServiceDeps,
  definition: Definition,
  volumes: readonly InstanceVolume[],
): Obstacle | undefined {
  if (listAgentsWithDisk(deps, definition, volumes)?.length !== 0) return undefined;
  const names = volumes.map(({ name }) => name).join(' and ');
  return {
    message: `no agent has ${sumSizesMiB(volumes)} MiB of free disk for ${names}: lower sizeMiB, remove another volume, or add an agent`,
  };
}

function sumSizesMiB(volumes: readonly InstanceVolume[]): number {
  return volumes.reduce((sum, { sizeMiB = 0 }) => sum + sizeMiB, 0);
}

/**
 * Creates the missing volumes beside those that exist, and grows those that are too small. Returns
 * their agent. Throws MesozooError.
 */
export function provideVolumes(
  { serviceHost }: ServiceDeps,
  volumes: readonly InstanceVolume[],
  owner: string,
  chosenAgent: string | undefined,
): string | undefined {
  const agentId = findVolumeAgent(volumes) ?? chosenAgent;
  for (const { name, sizeMiB, existing } of volumes) {
    if (sizeMiB === undefined || sizeMiB <= (existing?.sizeMiB ?? 0)) continue;
    if (existing !== undefined) serviceHost.volumes.grow([{ name, sizeMiB }], owner);
    else if (agentId !== undefined) serviceHost.volumes.create({ name, sizeMiB, agentId }, owner);
    // A volume binds the instance to its agent for good, so it is not created just anywhere.
    else
      throw new MesozooError(
        'NO_AGENT',
        `no agent has room for the instance and its volume ${name}: free resources, or add an agent`,
      );
  }
  return volumes.length > 0 ? agentId : undefined;
}
