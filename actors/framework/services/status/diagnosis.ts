/** Finds why a service lacks instances, so that services with one cause can share one alert. */
import { collectDependencies } from '#protocol/services/dependency-order.ts';
import type { Blocker, ServiceSummary } from '#protocol/services/service-views.ts';
import {
  awaitsImage,
  getDeployment,
  getPlaceId,
  getTargetVersion,
  hasEnded,
  type Instance,
  isReady,
  isRetired,
  listInstances,
  type Service,
} from '../model/records.ts';
import { getDependencies, listUnmet } from '../needs/dependencies.ts';
import { toPlaceDemand } from '../placement/demands.ts';
import { collectAllowedIds, findRejection, toNextTask } from '../placement/rules.ts';
import { findBlocker } from '../placement/waits.ts';
import type { Deps } from '../store/deps.ts';

/** Clients poll the list of all services. */
const EXAMINED_MAX = 5;

export function diagnose(
  deps: Deps,
  service: Service,
): Pick<ServiceSummary, 'blockedBy' | 'isUnschedulable'> {
  // The absence of an agent means nothing until it has had time to register.
  if (!service.chart.isActive || !deps.serviceHost.isSettled()) return {};
  const instances = listInstances(service);
  const served = new Set(
    instances.filter((one) => isReady(one) || hasEnded(one)).map(({ index }) => index),
  );
  const missing = instances.filter(({ index }) => !served.has(index)).slice(0, EXAMINED_MAX);
  const blockers = missing.flatMap((one) => findBlocker(deps, service, one) ?? []);
  const blockedBy =
    blockers.find(({ kind }) => kind === 'volume') ??
    blockers.find(({ kind }) => kind !== 'move') ??
    blockers[0] ??
    findMovingDependency(deps, service) ??
    service.volatile.wait?.blocker ??
    findDependency(deps, service, missing);
  if (blockedBy !== undefined) return { blockedBy };
  const task = { owner: service.owner, definition: getTargetVersion(service) };
  const needsAgent = awaitsImage(service) || missing.some(({ location }) => !location);
  if (needsAgent && task.definition.request.image && collectAllowedIds(deps, task).size === 0) {
    const found = findRejection(deps, task);
    if (found?.rule === 'engine') return { blockedBy: { kind: 'engine', name: found.agentId } };
  }
  const unplaced = missing.find(
    (one) => !one.location && !isRetired(one) && one.chart.context.crashes === 0,
  );
  if (unplaced === undefined) return {};
  const demand = toPlaceDemand(deps, toNextTask(service, unplaced));
  const obstacle = deps.serviceHost.places.findObstacle(getPlaceId(service, unplaced), demand);
  return obstacle === 'size' ? { isUnschedulable: true } : {};
}

/** An instance may fail its checks, or crash, while its database is stopped for a move. */
function findMovingDependency(deps: Deps, service: Service): Blocker | undefined {
  const { store, serviceHost } = deps;
  if (!serviceHost.volumes.hasMoves()) return undefined;
  for (const name of collectDependencies(service.name, (one) => getDependencies(store, one))) {
    const dependency = store.services.get(name);
    if (dependency === undefined || dependency === service) continue;
    const blockers = listInstances(dependency).map((one) => findBlocker(deps, dependency, one));
    const move = blockers.find((blocker) => blocker?.kind === 'move');
    if (move !== undefined) return move;
  }
  return undefined;
}

/** For a service that has not got far enough to wait for its dependency, or has given up. */
function findDependency(
  deps: Deps,
  service: Service,
  missing: readonly Instance[],
): Blocker | undefined {
  const { chart, preparation, failure } = getDeployment(service);
  const hasFailedItself = failure?.isBeforeDeploy || failure?.isImage;
  const isWaiting =
    missing.some(({ volatile }) => volatile.wait?.kind === 'network') ||
    (service.volatile.instances.size === 0 &&
      service.volatile.indexes.length > 0 &&
      !hasFailedItself);
  const [unmet] = isWaiting ? listUnmet(deps, getTargetVersion(service)) : [];
  if (unmet !== undefined) return { kind: 'service', name: unmet.name };
  if (!chart.isFinal || chart.value === 'succeeded' || failure || missing.length > 0)
    return undefined;
  const name = preparation?.after.find((one) => {
    const dependency = deps.store.services.get(one);
    const other = dependency && getDeployment(dependency).chart;
    return other && !other.isActive && other.value !== 'succeeded';
  });
  return name === undefined ? undefined : { kind: 'service', name };
}
