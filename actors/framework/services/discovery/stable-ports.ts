/**
 * Remembers the ports of each index that has a volume, because a replicated store keeps the
 * addresses of its members in its data (docs/design/services.md#names-and-ports-of-members). So
 * does an index that keeps its container, whose port bindings cannot change.
 */

import type { PortClaim, ServiceHost } from '#actors/client/system/service-host.ts';
import { isExclusive } from '#protocol/services/service-spec.ts';
import { hasVolumes, withImageVolumes } from '#protocol/services/spec/image-volumes.ts';
import { keepsContainer } from '#protocol/services/spec/kept-container.ts';
import { listVolumes } from '#protocol/services/spec/volumes.ts';
import {
  getPlaceId,
  listInstances,
  listLiveVersions,
  type Service,
  type StableLocation,
} from '../model/records.ts';
import type { Deps } from '../store/deps.ts';

/** The allocator recognizes unchanged claims by their identity. */
const claimsByLocations = new WeakMap<readonly StableLocation[], PortClaim[]>();

/** Records the ports of new instances, and tells the allocator. An index loses them with its volume. */
export function updateStablePorts({ serviceHost, store }: Deps, service: Service): void {
  const locations = listStableLocations(serviceHost, service);
  if (JSON.stringify(locations) !== JSON.stringify(service.stableLocations ?? [])) {
    service.stableLocations = locations.length > 0 ? locations : undefined;
    store.saveService(service);
  }
  const { name, stableLocations: stored } = service;
  if (stored !== undefined && !claimsByLocations.has(stored))
    claimsByLocations.set(
      stored,
      stored.map((one) => ({ ...one, placeId: getPlaceId(service, one) })),
    );
  serviceHost.claimPorts(name, stored && claimsByLocations.get(stored));
}

/** Yields a warning for each instance that could not get its ports. */
export function* listPortWarnings(service: Service): Generator<string> {
  const byIndex = new Map(service.stableLocations?.map((one) => [one.index, one.ports]));
  for (const { index, location } of listInstances(service)) {
    const own = byIndex.get(index);
    if (own && location && !startsWith(own, location.ports))
      yield `instance ${index} has other ports than before, because one of ${own.join(', ')} was in use: if its peers need them, free them and restart the service`;
  }
}

function listStableLocations(host: ServiceHost, service: Service): StableLocation[] {
  const exclusive = listLiveVersions(service).filter(isExclusive);
  const versions = exclusive.filter(hasVolumes);
  const hasContainers = exclusive.some(({ request }) => keepsContainer(request.container));
  if (versions.length === 0 && !hasContainers) return [];
  const byIndex = new Map(service.stableLocations?.map((one) => [one.index, one]));
  for (const { index, location } of listInstances(service)) {
    if (location === undefined || location.ports.length === 0) continue;
    const { agentId, address, ports } = location;
    const known = byIndex.get(index);
    // An instance that has fewer ports, or had to take others, keeps its claim.
    const isKept = known?.agentId === agentId && !startsWith(ports, known.ports);
    byIndex.set(index, { index, agentId, address, ports: isKept ? known.ports : ports });
  }
  if (hasContainers) return [...byIndex.values()];
  return [...byIndex.values()].filter(({ index, agentId }) =>
    versions
      .flatMap((version) => listVolumes(withImageVolumes(version), index)!)
      .some(({ name }) => host.volumes.find(name, service.owner)?.agentId === agentId),
  );
}

function startsWith(ports: readonly number[], first: readonly number[]): boolean {
  return first.every((port, at) => port === ports[at]);
}
