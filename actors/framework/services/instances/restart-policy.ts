/** Decides which instances stay ended (`restart`), and what that means for a deployment. */
import { deploymentChart } from '../model/charts.ts';
import {
  getDeployment,
  getTargetVersion,
  getVersion,
  hasEnded,
  hasFailed,
  type Instance,
  isDueForRetry,
  isPreparing,
  listInstances,
  type Service,
} from '../model/records.ts';
import type { ServiceStore } from '../store/service-store.ts';

/** Call once for each failure of the program. Returns whether the instance is restarted. */
export function takeRestart(service: Service, instance: Instance): boolean {
  const { restart, maxRestarts } = getVersion(service, instance.version).settings;
  if (maxRestarts === undefined) return restart !== 'never';
  instance.failures = (instance.failures ?? 0) + 1;
  return instance.failures <= maxRestarts;
}

/** Returns an instance because of which the deployment cannot reach its goal. */
export function findFailedInstance(service: Service): Instance | undefined {
  if (isPreparing(service)) return undefined;
  const { number } = getTargetVersion(service);
  return listInstances(service).find(
    (one) => one.version === number && hasFailed(one) && !isDueForRetry(service, one),
  );
}

/**
 * A version that replaces an ended one is deployed like a first version. A rollback would restore
 * no server, and would run an old migration on data that the new one has changed.
 */
export function releaseEndedVersion(store: ServiceStore, service: Service): void {
  const deployment = getDeployment(service);
  const { stableVersion = deployment.version } = service;
  if (deployment.chart.value !== 'rolling' || stableVersion === deployment.version) return;
  if (!hasVersionEnded(service, stableVersion)) return;
  if (deployment.cause !== 'restart' || service.previousVersion === undefined)
    service.previousVersion = stableVersion;
  service.stableVersion = undefined;
  deployment.chart = deploymentChart.restore({ value: 'rolling', context: { mayRollBack: false } });
  store.saveService(service);
}

function hasVersionEnded(service: Service, number: number): boolean {
  const { restart } = getVersion(service, number).settings;
  if (restart === undefined) return false;
  const instances = listInstances(service);
  if (instances.length > 0)
    return instances.every((one) => one.version === number && hasEnded(one));
  // A stop removes the instances, but not their last ends.
  const ends = [...service.volatile.lastEnds.values()];
  return (
    ends.length > 0 &&
    ends.every(
      ({ version, cause, exitCode }) =>
        version === number && cause === 'exit' && (exitCode === 0 || restart === 'never'),
    )
  );
}
