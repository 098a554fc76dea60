/**
 * Decides when waiting cannot give a deployment the room that it lacks
 * (docs/design/services.md#updates-on-a-full-cluster).
 */
import type { Obstacle } from '#actors/client/system/service-host.ts';
import {
  getDeployment,
  getTargetVersion,
  type Instance,
  isRetired,
  listInstances,
  type Service,
} from '../model/records.ts';
import { hasStaleLinks } from '../needs/links.ts';
import type { Deps } from '../store/deps.ts';

/** Each service is reconciled every second, so by then the others have shown what they release. */
const BLOCKED_MS = 3000;
/** A new leader does not know of the agents without tasks until they register. */
export const AGENTS_REGISTER_MS = 15_000;

/** Whether the obstacle remains when all batch work has ended. */
export function isLasting(obstacle: Obstacle | undefined): boolean {
  return obstacle === 'instances' || obstacle === 'size';
}

/** Whether a deployment is in progress that has running instances to replace. */
export function isReplacing({ store }: Deps, service: Service): boolean {
  const { chart, cause } = getDeployment(service);
  if (chart.isFinal || chart.value === 'awaitingPromotion' || cause === 'scale') return false;
  const { number } = getTargetVersion(service);
  const isOutdated = (one: Instance) => one.version !== number || hasStaleLinks(store, one);
  return listInstances(service).some((one) => one.location !== undefined && isOutdated(one));
}

/** Returns the other services that may release room without waiting for the named one. */
export function listReleasingServices(deps: Deps, name: string): Service[] {
  return [...deps.store.services.values()].filter((service) => {
    const { chart, preparation } = getDeployment(service);
    const instances = listInstances(service);
    if (service.name === name) return false;
    if (instances.some(isRetired) || (!service.chart.isActive && instances.length > 0)) return true;
    if (chart.value === 'waiting' && preparation!.after.includes(name)) return false;
    if (service.volatile.blockedSinceMs !== undefined) return false;
    const hasSurplus = chart.isActive && instances.length > Number(service.count);
    return hasSurplus || service.beforeDeploy !== undefined || isReplacing(deps, service);
  });
}

/** Call in each pass. Whether the deployment is blocked, and no agent or service can change that. */
export function isBlockedForGood(deps: Deps, { name, volatile }: Service): boolean {
  const { serviceHost, ports } = deps;
  if (volatile.blockedSinceMs === undefined) return false;
  const nowMs = ports.clock.monotonicMs();
  const mayGetAgent =
    !serviceHost.areAllAgentsOpen() || serviceHost.servingForMs() < AGENTS_REGISTER_MS;
  if (mayGetAgent || listReleasingServices(deps, name).length > 0) volatile.blockedSinceMs = nowMs;
  return nowMs - volatile.blockedSinceMs >= BLOCKED_MS;
}
