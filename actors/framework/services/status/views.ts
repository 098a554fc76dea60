/** Builds the public views of a service, as one caller may see them. */

import { type Caller, mayManage } from '#actors/shared/auth/caller.ts';
import { formatProblem } from '#protocol/cluster/problems.ts';
import { warnIfFilling } from '#protocol/cluster/volume-usage.ts';
import { limits } from '#protocol/core/limits.ts';
import { resolveAuto } from '#protocol/services/auto-values.ts';
import { listForwardedIndexes, listProxiedPorts } from '#protocol/services/ports.ts';
import { PER_AGENT } from '#protocol/services/service-spec.ts';
import type {
  DeploymentView,
  ImageView,
  InstanceView,
  ServiceStatus,
  ServiceSummary,
} from '#protocol/services/service-views.ts';
import { withImageVolumes } from '#protocol/services/spec/image-volumes.ts';
import { getImageReference } from '#protocol/services/spec/images.ts';
import { joinsNetworks } from '#protocol/services/spec/networks.ts';
import type { ServiceRegistry } from '../discovery/registry.ts';
import { listPortWarnings } from '../discovery/stable-ports.ts';
import { countAwaitedConnections, explainDrain } from '../instances/draining.ts';
import {
  countUpdated,
  type Deployment,
  getDeployment,
  getPlaceId,
  getTargetVersion,
  getVersion,
  hasCanaries,
  hasCompleted,
  type Instance,
  isReady,
  isResolvingImage,
  listInstances,
  type Service,
  type Version,
} from '../model/records.ts';
import { explainBrokenLink } from '../needs/links.ts';
import { listSecretProblems } from '../needs/secrets.ts';
import { listVolumeViews } from '../needs/volumes.ts';
import { toProposal } from '../placement/group-room.ts';
import { BINDING_RULES, explainRejection } from '../placement/rules.ts';
import { listSingletonWarnings } from '../placement/singleton.ts';
import { listPlacementWarnings } from '../placement/spreading.ts';
import { explainInstance } from '../placement/waits.ts';
import type { Deps } from '../store/deps.ts';
import { diagnose } from './diagnosis.ts';
import { listNotes } from './notes.ts';

const WARNINGS_MAX = 10;
/** Explaining a queued task examines every agent. */
const EXPLAINED_MAX = 20;

export function toSummary(deps: Deps, service: Service): ServiceSummary {
  const { name, owner, count, stableVersion, chart, volatile } = service;
  const { number, request, settings } = getTargetVersion(service);
  const deployment = getDeployment(service);
  return {
    name,
    application: settings.application,
    owner,
    queue: request.queue,
    dependsOn: settings.dependsOn,
    state: chart.value,
    version: number,
    stableVersion,
    count,
    desired: volatile.indexes.length,
    ready: listInstances(service).filter(isReady).length,
    completed: listInstances(service).filter(hasCompleted).length || undefined,
    updated: countUpdated(service),
    listen: settings.listen,
    protocol: settings.protocol,
    ports: settings.ports,
    deploymentState: deployment.chart.value,
    deploymentEndedAtMs: deployment.chart.isFinal ? deployment.sinceMs : undefined,
    ...diagnose(deps, service),
  };
}

export function toDeploymentView(
  service: Service,
  { chart, sinceMs, idempotencyKey, preparation, crashes, failure, changes, ...view }: Deployment,
  caller: Caller,
): DeploymentView {
  return {
    ...view,
    state: chart.value,
    endedAtMs: chart.isFinal ? sinceMs : undefined,
    ...(mayInspect(service, caller)
      ? { changes, failure, image: toImageView(getVersion(service, view.version)) }
      : { changes: changes.map(({ field }) => ({ field: field.split('.')[0]! })) }),
  };
}

export function toStatus(
  deps: Deps,
  registry: ServiceRegistry,
  service: Service,
  deployment: Deployment,
  caller: Caller,
): ServiceStatus {
  const instances = listInstances(service)
    .sort((a, b) => a.index - b.index)
    .slice(0, 3 * limits.instancesPerService);
  const target = getTargetVersion(service);
  const isInspected = mayInspect(service, caller);
  let explanationsLeft = isInspected ? EXPLAINED_MAX : 0;
  const explain = (instance: Instance) => {
    if (explanationsLeft === 0) return undefined;
    const message = explainInstance(deps, instance) ?? instance.volatile.filesError;
    if (message !== undefined) explanationsLeft -= 1;
    return message;
  };
  const connectionCounts = countAwaitedConnections(deps.serviceHost.catalog);
  const volumes = listVolumeViews(deps, service);
  const warnings = [
    ...listSingletonWarnings(deps, service),
    ...registry.listErrors(service.name),
    ...listSecretProblems(deps.store.config, service).map(formatProblem),
    ...listWarnings(deps, service, isInspected),
    ...listPlacementWarnings(deps, service),
    ...(volumes ?? []).flatMap(warnIfFilling).map(formatProblem),
  ];
  return {
    ...toSummary(deps, service),
    usage: sumUsage(deps, instances),
    update: resolveAuto(target).update,
    deployment: toDeploymentView(service, deployment, caller),
    image: isInspected ? toImageView(target) : undefined,
    notes: isInspected ? listNotes(deps, service, getVersion(service, deployment.version)) : [],
    imageCheck: isInspected ? toImageCheck(service) : undefined,
    waitingFor: isInspected ? explainServiceWait(service) : undefined,
    instances: instances.map((one) => ({
      ...toInstanceView(service, one),
      reservedOn: findReservedAgent(deps, service, one),
      message: explain(one),
      ...(isInspected && explainDrain(connectionCounts, service, one)),
    })),
    lastEnds: [...service.volatile.lastEnds.values()]
      .sort((a, b) => a.index - b.index)
      .map((end) => (isInspected ? end : { ...end, message: undefined })),
    canary: hasCanaries(service) ? countRequests(deps, service) : undefined,
    volumes,
    warnings: [...new Set(warnings)].slice(0, WARNINGS_MAX),
  };
}

export function toImageCheck(service: Service): ServiceStatus['imageCheck'] {
  if (isResolvingImage(service)) return { state: 'pending' };
  return service.imageCheck && { state: 'failed', message: service.imageCheck.error };
}

function toImageView({ image, request, isUnresolved }: Version): ImageView | undefined {
  // No agent has said yet which image the tag names now, so `image` may be an earlier version's.
  if (isUnresolved) return undefined;
  return image && { name: request.image!, reference: getImageReference(image) };
}

function explainServiceWait(service: Service): string | undefined {
  const { stopsAfter = [] } = service.volatile;
  if (stopsAfter.length === 0) return service.volatile.wait?.explain();
  return `it stops after the services that depend on it: ${stopsAfter.slice(0, WARNINGS_MAX).join(', ')}`;
}

function mayInspect(service: Service, caller: Caller): boolean {
  return mayManage(caller, service.owner, getTargetVersion(service).request.queue);
}

function toInstanceView(service: Service, instance: Instance): InstanceView {
  const { id, index, version, chart, sinceMs, restarts, taskId, location } = instance;
  const { settings } = getVersion(service, version);
  // On a private network, the other allocated ports are not bound on the host.
  const bound = joinsNetworks(settings) ? listForwardedIndexes(settings) : undefined;
  const ports = location?.ports.filter((_, at) => bound?.includes(at) ?? true);
  return { id, index, version, state: chart.value, sinceMs, restarts, taskId, ...location, ports };
}

function findReservedAgent({ serviceHost }: Deps, service: Service, instance: Instance) {
  if (instance.location !== undefined) return undefined;
  return serviceHost.places.getKept(getPlaceId(service, instance))?.agentId;
}

function sumUsage(
  { serviceHost, tasks }: Deps,
  instances: readonly Instance[],
): ServiceStatus['usage'] {
  const samples = instances.flatMap(({ location, taskId }) => {
    const attempt = location && tasks.get(taskId!)?.attempt;
    // An attempt has no usage before its first sample, and while its agent is unreachable.
    return (attempt && serviceHost.getUsage(attempt.agentId, attempt.attemptId)) ?? [];
  });
  const sum = (kind: 'allocated' | 'used') => ({
    cpus: Math.round(samples.reduce((total, one) => total + 1000 * one[kind].cpus, 0)) / 1000,
    mem: samples.reduce((total, one) => total + one[kind].mem, 0),
  });
  return samples.length === 0 ? undefined : { allocated: sum('allocated'), used: sum('used') };
}

function countRequests({ serviceHost }: Deps, service: Service): ServiceStatus['canary'] {
  const sums = { requests: 0, totalRequests: 0 };
  for (const report of serviceHost.catalog.listReports())
    for (const counted of report.requests) {
      if (counted.service !== service.name) continue;
      sums.totalRequests += counted.count;
      if (counted.version === getDeployment(service).version) sums.requests += counted.count;
    }
  return sums;
}

function* listWarnings(deps: Deps, service: Service, isInspected: boolean) {
  const { serviceHost, store } = deps;
  const definition = getTargetVersion(service);
  yield* listPortWarnings(service);
  const brokenLink = explainBrokenLink(store, definition);
  if (brokenLink !== undefined) yield brokenLink;
  if (service.volatile.roomWarning !== undefined) yield service.volatile.roomWarning;
  for (const { hostname, errors } of serviceHost.catalog.listReports())
    for (const { port, message } of errors)
      if (listProxiedPorts(definition.settings).some(({ listen }) => listen === port))
        yield `the proxy on ${hostname} cannot listen on port ${port}: ${message}`;
  if (
    service.count === PER_AGENT &&
    service.chart.isActive &&
    service.volatile.indexes.length === 0
  )
    yield (isInspected && explainRejection(deps, toProposal(service), BINDING_RULES)) ||
      'no agent may run it';
  for (const { index, location, chart } of listInstances(service)) {
    const state = location && serviceHost.getAgent(location.agentId)?.state;
    if (!chart.isActive || (state !== 'draining' && state !== 'pastDrainDeadline')) continue;
    if (service.count === PER_AGENT && serviceHost.isDrainingWithWork(location!.agentId)) continue;
    const condition = explainDrainDelay(definition, state === 'draining');
    yield `instance ${index} delays the drain of ${location!.agentId}: ${condition}`;
  }
}

function explainDrainDelay(version: Version, isBeforeDeadline: boolean): string {
  const { singleton, volumes = [] } = withImageVolumes(version);
  if (isBeforeDeadline && volumes.length > 0)
    return 'it cannot leave its volume, and stops only if the drain has a deadline';
  if (version.settings.networks)
    return 'its application has private networks, and moves only as a whole: stop it, and apply it again';
  const room = 'another agent has room for it';
  if (singleton) return `it stops once ${room}`;
  const needsRoom = isBeforeDeadline && resolveAuto(version).update.maxSurge === 0;
  return `it stops once enough other instances are available${needsRoom ? `, and ${room}` : ''}`;
}
