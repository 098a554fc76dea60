/** What a retired instance waits for before its signal. The proxies decide which work counts. */

import type { ServiceCatalog } from '#actors/client/system/service-host.ts';
import { resolveAuto } from '#protocol/services/auto-values.ts';
import { formatConnectionWait } from '#protocol/services/catalog.ts';
import {
  getVersion,
  type Instance,
  isReady,
  isRetired,
  listInstances,
  type Service,
  type Version,
} from '../model/records.ts';
import type { Deps } from '../store/deps.ts';

/** An instance that no client holds up has ended this long after its delay. */
const LINGERING_AFTER_MS = 1000;

/** The delay lets clients that bypass the proxy turn to another instance. */
export function getShutdownDelayMs(service: Service, instance: Instance): number {
  const { shutdown, outageDelaySeconds } = resolveAuto(getVersion(service, instance.version));
  const isOutage = service.volatile.indexes.length > 0 && !listInstances(service).some(isReady);
  return (isOutage ? outageDelaySeconds : shutdown.delaySeconds) * 1000;
}

/**
 * Whether a rollout to `next` goes on beside this retired instance. Long polls take the whole drain,
 * and streams may take the grace period, so these waits must overlap. A `maxSurge` in the file is a
 * promise, and the default of 0 protects volumes and singletons.
 */
export function isLingering(
  { ports, timers }: Deps,
  service: Service,
  instance: Instance,
  next: Version,
): boolean {
  const { volatile, location, version } = instance;
  if (!isRetired(instance) || !location?.ports.length) return false;
  if (!resolveAuto(next).mayOverlapDrains) return false;
  volatile.retiredAtMs ??= ports.clock.monotonicMs();
  const { delaySeconds } = resolveAuto(getVersion(service, version)).shutdown;
  return timers.isDue(service, volatile.retiredAtMs + delaySeconds * 1000 + LINGERING_AFTER_MS);
}

/** Returns the busy connections of all proxies, by the task id of the unlisted instance. */
export function countAwaitedConnections(catalog: ServiceCatalog): Map<string, number> {
  // Each of the agents that share a proxy reports all of its connections.
  const byProxy = new Map(catalog.listReports().map((one) => [one.proxyId || one.hostname, one]));
  const counts = new Map<string, number>();
  for (const { awaited = [] } of byProxy.values())
    for (const { id, count } of awaited) counts.set(id, (counts.get(id) ?? 0) + count);
  return counts;
}

/** Returns undefined unless the instance drains, and connections postpone its signal. */
export function explainDrain(
  connectionCounts: ReadonlyMap<string, number>,
  service: Service,
  { chart, taskId, version }: Instance,
): { awaitedConnections: number; message: string } | undefined {
  const count = chart.value === 'draining' ? connectionCounts.get(taskId!) : undefined;
  if (count === undefined) return undefined;
  const { timeoutSeconds } = getVersion(service, version).settings.shutdown;
  return {
    awaitedConnections: count,
    message: `it ${formatConnectionWait(count, timeoutSeconds)}`,
  };
}
