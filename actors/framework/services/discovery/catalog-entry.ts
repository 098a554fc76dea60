/** Decides what discovery and the proxies know about a service. */

import { CRASH_LOOP_THRESHOLD } from '#machines/services/instance.ts';
import { resolveAuto } from '#protocol/services/auto-values.ts';
import type {
  CatalogEntry,
  Endpoint,
  Listener,
  StopSettings,
  UnlistedEndpoint,
} from '#protocol/services/catalog.ts';
import { findSamePort, listProxiedPorts } from '#protocol/services/ports.ts';
import {
  getTargetVersion,
  getVersion,
  hasCanaries,
  hasEnded,
  type Instance,
  isReady,
  isRetired,
  isServing,
  listInstances,
  listListeningVersions,
  listPlacedVersions,
  type Service,
  type Version,
} from '../model/records.ts';
import { listBridgedLinks, listImageLinks } from '../needs/links.ts';
import { listNetworks } from '../needs/networks.ts';

export function buildCatalogEntry(service: Service): CatalogEntry {
  const instances = listInstances(service).filter(({ location }) => location !== undefined);
  // If the master reaches no ready instance, the fault may be on its own side, and instances whose
  // checks time out may only be busy. Those that were ready last are then a better answer than none.
  const listed = instances.some(isReady)
    ? instances.filter(isReady)
    : instances.filter(
        ({ chart: { value }, volatile }) =>
          value === 'unreachable' || (value === 'unready' && volatile.isBusy),
      );
  const unready = [
    ...listUnready(instances, listed).map(toEndpoint),
    ...listAbsent(service, instances),
  ];
  const versions = listPlacedVersions(service);
  const portNames = versions.flatMap(({ number, settings: { ports } }) =>
    ports ? [[number, ports.map(({ name }) => name!)] as const] : [],
  );
  const bridgedLinks = [...new Set(versions.flatMap(listBridgedLinks))];
  const hostNetworkLinks = [...new Set(versions.flatMap(listImageLinks))].filter(
    (name) => !bridgedLinks.includes(name),
  );
  const networks = versions.flatMap((one) => listNetworks(service, one)).map(({ key }) => key);
  const localImages = listLocalImages(service);
  return {
    name: service.name,
    listeners: isServing(service) ? buildListeners(service, versions) : [],
    endpoints: listed.map(toEndpoint),
    ...(unready.length > 0 && { unreadyPeers: unready }),
    ...(portNames.length > 0 && { portNames: Object.fromEntries(portNames) }),
    ...(bridgedLinks.length > 0 && { bridgedLinks }),
    ...(hostNetworkLinks.length > 0 && { hostNetworkLinks }),
    ...(networks.length > 0 && { networks: [...new Set(networks)] }),
    ...(localImages.length > 0 && { localImages }),
    unlisted: instances.flatMap(toUnlisted),
    ...(expectsInstance(service) && { expectsInstance: true }),
    countsRequests: hasCanaries(service),
    stop: toStopSettings(service),
  };
}

/**
 * Returns the images from no registry that the service uses, or would after a rollback. Agents keep
 * them, because they could not pull them again.
 */
function listLocalImages(service: Service): string[] {
  const previous = service.volatile.versions.get(service.previousVersion ?? 0);
  const ids = listPlacedVersions(service)
    .concat(previous ?? [])
    .flatMap(({ image }) => (image && image.digest === undefined ? image.id : []));
  return [...new Set(ids)];
}

function toUnlisted({ taskId, chart: { value } }: Instance): UnlistedEndpoint[] {
  if (value === 'draining') return [{ id: taskId!, state: value }];
  return value === 'unready' || value === 'unreachable' ? [{ id: taskId!, state: 'unready' }] : [];
}

/**
 * Whether the proxies should let clients wait while no instance is ready, as during a restart. They
 * refuse them at once if the service has never worked, fails its checks or keeps crashing.
 */
function expectsInstance(service: Service): boolean {
  if (service.stableVersion === undefined || service.volatile.indexes.length === 0) return false;
  const isPromising = ({ chart }: Instance) =>
    chart.value !== 'unready' && chart.context.crashes < CRASH_LOOP_THRESHOLD;
  return listInstances(service).some((one) => isPromising(one) && !hasEnded(one));
}

/** An instance that is shutting down keeps the name of its index until it has a successor. */
function listUnready(placed: readonly Instance[], listed: readonly Instance[]): Instance[] {
  const succeeded = new Set(placed.filter((one) => !isRetired(one)).map(({ index }) => index));
  return [...new Set(placed).difference(new Set(listed))].filter(
    (one) => !(isRetired(one) && succeeded.has(one.index)),
  );
}

/** An index with a volume keeps its name between its tasks, because it returns to the same ports. */
function listAbsent(service: Service, placed: readonly Instance[]): Endpoint[] {
  const { name, stableLocations, volatile } = service;
  // Only a service with volumes or kept containers has these, once one of its instances has had ports.
  if (stableLocations === undefined) return [];
  const absent = new Set(volatile.indexes).difference(new Set(placed.map(({ index }) => index)));
  const version = getTargetVersion(service).number;
  return stableLocations
    .filter(({ index }) => absent.has(index))
    .map(({ index, address, ports }) => ({
      id: `${name}[${index}]`,
      index,
      version,
      address,
      ports,
    }));
}

function toEndpoint({ taskId, index, version, location }: Instance): Endpoint {
  return { id: taskId!, index, version, address: location!.address, ports: location!.ports };
}

/** Until a deployment succeeds, each `listen` of the last good version keeps its meaning. */
function buildListeners(service: Service, versions: readonly Version[]): Listener[] {
  const hasNames = versions.some(({ settings }) => settings.ports !== undefined);
  return listListeningVersions(service)
    .flatMap(({ settings }) => listProxiedPorts(settings))
    .filter((port, at, all) => all.findIndex(({ listen }) => listen === port.listen) === at)
    .map((port) => {
      const indexes = versions.flatMap(({ number, settings }) => {
        const same = findSamePort(port, settings);
        // An update may add or remove a port, so a version that still runs may not have this one.
        return same ? [[number, same.index] as const] : [];
      });
      const listener = { port: port.listen, protocol: port.protocol };
      return hasNames ? { ...listener, portIndexes: Object.fromEntries(indexes) } : listener;
    });
}

function toStopSettings(service: Service): StopSettings {
  const version = getTargetVersion(service);
  const { dependsOn = [] } = version.settings;
  const { delaySeconds } = resolveAuto(version).shutdown;
  // An instance drains for the timeout of its own version, and the proxies hold clients for as long.
  const drainingVersions = listInstances(service)
    .filter(({ chart }) => chart.value === 'draining')
    .map((one) => getVersion(service, one.version));
  const timeoutSeconds = Math.max(
    ...[version, ...drainingVersions].map(({ settings }) => settings.shutdown.timeoutSeconds),
  );
  const graceSeconds = version.request.killGraceSeconds;
  return { owner: service.owner, dependsOn, delaySeconds, timeoutSeconds, graceSeconds };
}
