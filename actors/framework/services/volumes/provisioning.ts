/** Prepares the volumes of an instance, and says why it must wait for them. */
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { ServiceDeps } from '../model/contract.ts';
import type { Obstacle } from '../model/records.ts';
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
