/** Finds why a service lacks instances, so that services with one cause can share one alert. */
import { formatVolumeName, UNLIMITED_SIZE } from '#protocol/cluster/volume-usage.ts';
import type { Blocker, EndCause, ServiceSummary } from '#protocol/services/service-views.ts';
import { listUnmet } from '../application/dependencies.ts';
import { listEngineAgents } from '../images/placement.ts';
import {
  awaitsImage,
  getDeployment,
  getPlaceId,
  getTargetVersion,
  getVersion,
  hasEnded,
  type Instance,
  isReady,
  isRetired,
  listInstances,
  type Service,
} from '../model/records.ts';
import { toIndexDemand } from '../placement/demands.ts';
import { listOwnVolumes } from '../rollout/obstacles.ts';
import type { Deps } from '../store/deps.ts';

/** Clients poll the list of all services. */
const EXAMINED_MAX = 5;
const AGENT_CAUSES: readonly EndCause[] = ['agentLost', 'kill', 'drain', 'launch'];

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
  // The loss of one agent must not hide that the program crashes on the others.
  const finders = service.chart.value === 'crashLoop' ? [findVolume] : [findVolume, findAgent];
  const [own] = finders.flatMap((find) => missing.flatMap((one) => find(deps, service, one) ?? []));
  const blockedBy =
    own ?? findDependency(deps, service, missing) ?? findEngine(deps, service, missing);
  if (blockedBy !== undefined) return { blockedBy };
  const unplaced = missing.find(
    (one) => !one.location && !isRetired(one) && one.chart.context.crashes === 0,
  );
  if (unplaced === undefined) return {};
  const demand = toIndexDemand(
    deps,
    service,
    unplaced.index,
    getVersion(service, unplaced.version),
  );
  const obstacle = deps.serviceHost.places.findObstacle(getPlaceId(service, unplaced), demand);
  return obstacle === 'size' ? { isUnschedulable: true } : {};
}

function findVolume(deps: Deps, service: Service, instance: Instance): Blocker | undefined {
  const names = listOwnVolumes(deps, service, instance).map(({ name }) => name);
  if (names.length === 0) return undefined;
  const volume = deps.serviceHost.volumes
    .list(names, service.owner)
    .find(
      ({ state, usedMiB = 0, sizeMiB }) =>
        state === 'lost' || (sizeMiB !== UNLIMITED_SIZE && usedMiB >= sizeMiB),
    );
  return volume && { kind: 'volume', name: formatVolumeName(volume) };
}

function findAgent(deps: Deps, service: Service, instance: Instance): Blocker | undefined {
  const { serviceHost } = deps;
  const { location, volatile, index, version } = instance;
  const end = service.volatile.lastEnds.get(index);
  const candidates = location
    ? [location.agentId]
    : [
        volatile.obstacle?.agentId,
        service.binding?.agentId,
        ...listOwnVolumes(deps, service, instance).map(({ existing }) => existing?.agentId),
        end?.version === version && AGENT_CAUSES.includes(end.cause) ? end.agentId : undefined,
      ];
  const name = candidates.find(
    (id) => id && serviceHost.getAgent(id)?.state !== 'open' && !serviceHost.isAgentGone(id),
  );
  return name === undefined ? undefined : { kind: 'agent', name };
}

/** Names one of the service's possible agents, if it needs an engine and none of them has one. */
function findEngine(
  deps: Deps,
  service: Service,
  missing: readonly Instance[],
): Blocker | undefined {
  const version = getTargetVersion(service);
  if (version.request.image === undefined || !deps.serviceHost.isImageAllowed(service.owner))
    return undefined;
  if (!awaitsImage(service) && missing.every(({ location }) => location)) return undefined;
  const isPossible = (agentId: string) => agentId === (service.binding?.agentId ?? agentId);
  if (listEngineAgents(deps, version, service.owner).some(isPossible)) return undefined;
  const [name] = deps.serviceHost
    .listAgents(version.request.constraints)
    .filter((agent) => isPossible(agent.agentId) && agent.getAttribute('docker') !== 'yes')
    .map(({ agentId }) => agentId)
    .sort();
  return name === undefined ? undefined : { kind: 'engine', name };
}

function findDependency(
  deps: Deps,
  service: Service,
  missing: readonly Instance[],
): Blocker | undefined {
  const { chart, preparation, failure } = getDeployment(service);
  const hasFailedItself = failure?.isBeforeDeploy || failure?.isImage;
  const isWaiting =
    missing.some(({ volatile }) => volatile.waitingFor !== undefined) ||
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
