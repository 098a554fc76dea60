/** What a retired instance waits for before its signal. The proxies decide which work counts. */
import type { ServiceCatalog } from '../../../client/system/service-host.ts';
import {
  getVersion,
  type Instance,
  isReady,
  listInstances,
  type Service,
} from '../model/records.ts';

const DEFAULT_DELAY_SECONDS = 1;

/**
 * The default delay lets clients that bypass the proxy turn to another instance. Where there is
 * none, it would only prolong the outage. A longer delay was chosen deliberately, and is kept.
 */
export function getShutdownDelayMs(service: Service, instance: Instance): number {
  const { delaySeconds } = getVersion(service, instance.version).settings.shutdown;
  const isOutage = service.volatile.indexes.length > 0 && !listInstances(service).some(isReady);
  return isOutage && delaySeconds <= DEFAULT_DELAY_SECONDS ? 0 : delaySeconds * 1000;
}

/** Returns undefined unless the instance drains, and a proxy has work in progress on it. */
export function explainDrain(
  catalog: ServiceCatalog,
  service: Service,
  { chart, taskId, version }: Instance,
): string | undefined {
  if (chart.value !== 'draining') return undefined;
  const count = catalog
    .listReports()
    .flatMap(({ awaited = [] }) => awaited)
    .reduce((sum, each) => sum + (each.id === taskId ? each.count : 0), 0);
  if (count === 0) return undefined;
  const { timeoutSeconds } = getVersion(service, version).settings.shutdown;
  const connections = count === 1 ? 'connection' : 'connections';
  return `it waits for ${count} busy ${connections}, for at most ${timeoutSeconds} s (shutdown.timeoutSeconds)`;
}
