/** Decides which instances must wait although they are wanted, and records why. */

import { findImageObstacle } from '../images/placement.ts';
import {
  getPlaceId,
  getVersion,
  type Instance,
  listInstances,
  type Service,
} from '../model/records.ts';
import { findSingletonObstacle } from '../placement/singleton.ts';
import type { Deps } from '../store/deps.ts';
import { findVolumeObstacle, listInstanceVolumes } from '../volumes/claims.ts';

/** Returns the pending instances that need nothing but room. The others get a `volatile.obstacle`. */
export function selectSubmittable(
  deps: Deps,
  service: Service,
  pending: readonly Instance[],
): Instance[] {
  for (const { volatile } of service.volatile.instances) volatile.obstacle = undefined;
  for (const instance of pending)
    instance.volatile.obstacle =
      findSingletonObstacle(service, instance) ??
      findVolumeObstacle(deps, listOwnVolumes(deps, service, instance), service.owner) ??
      findImageObstacle(deps, getVersion(service, instance.version), service.owner);
  const withRoom = pending.filter((one) =>
    deps.serviceHost.places.getKept(getPlaceId(service, one)),
  );
  // The caller takes only the first few, and those without room may remain pending.
  return [...new Set([...withRoom, ...pending])].filter(({ volatile }) => !volatile.obstacle);
}

/**
 * Whether a queued task must be withdrawn, because one of its volumes has been lost since it was
 * submitted. It would wait for the old agent for ever, or start on a new volume of the same name.
 */
export function hasLostVolume(deps: Deps, service: Service, instance: Instance): boolean {
  const volumes = listOwnVolumes(deps, service, instance);
  return (
    volumes.some(({ existing }) => existing === undefined) ||
    // The agents' absence means nothing until they have had time to register.
    (deps.serviceHost.isSettled() && findVolumeObstacle(deps, volumes, service.owner) !== undefined)
  );
}

/** Returns the agents that must return, or be marked as gone, before the service can continue. */
export function listAwaitedAgents(service: Service): string[] {
  const waits = listInstances(service).map(({ volatile }) => volatile.obstacle);
  const binding = service.chart.isActive ? service.binding : undefined;
  return [...waits, binding, ...(service.unconfirmed ?? [])].flatMap((one) => one?.agentId ?? []);
}

export function listOwnVolumes(deps: Deps, service: Service, { version, index }: Instance) {
  return listInstanceVolumes(deps, getVersion(service, version), service.owner, index);
}
