/** Tells an agent how a task joins its application's private networks. */

import { listForwardedIndexes } from '#protocol/services/ports.ts';
import { toShortName } from '#protocol/services/spec/names.ts';
import {
  type AttachedNetwork,
  joinsNetworks,
  type NetworkAttachment,
} from '#protocol/services/spec/networks.ts';
import { type Definition, getTargetVersion, type Service } from '../model/records.ts';
import type { ServiceStore } from '../store/service-store.ts';
import { listMembers } from './membership.ts';

/** `index` is that of an instance. A one-off command has none, and gets no names and no ports. */
export function buildAttachment(
  store: ServiceStore,
  version: Definition,
  index: number | undefined,
): NetworkAttachment | undefined {
  const { settings } = version;
  if (!joinsNetworks(settings)) return undefined;
  const service = store.get(settings.name);
  const networks = listNetworks(service, version);
  if (index === undefined)
    return {
      networks: networks.map((network) => ({ ...network, aliases: [] })),
      boundPortIndexes: [],
      hostPorts: [],
    };
  return {
    networks,
    addressIndex: claimAddress(store, service, index),
    boundPortIndexes: listForwardedIndexes(settings),
    hostPorts: settings.hostPorts ?? [],
  };
}

export function listNetworks({ owner }: Service, { settings }: Definition): AttachedNetwork[] {
  const { application, networks = {} } = settings;
  return Object.entries(networks)
    .map(([name, { internal = false, aliases = [] }]) => ({
      // Docker cannot change whether a network is internal, so that makes another network.
      key: `${owner}/${application}/${name}${internal ? '/internal' : ''}`,
      label: `${application}-${name}`,
      isInternal: internal,
      aliases: [...new Set([toShortName(settings), ...aliases])],
    }))
    .sort((a, b) => Number(a.isInternal) - Number(b.isInternal));
}

/** An index keeps its address until the service is removed, because clients may resolve a name once. */
function claimAddress(store: ServiceStore, service: Service, index: number): number {
  const own = [...(service.addressIndexes ?? [])];
  if (index < own.length) return own[index]!;
  const members = listMembers(store, getTargetVersion(service).settings.application);
  const taken = new Set(members.flatMap((one) => one.addressIndexes ?? []));
  for (let next = 0; own.length <= index; next++) if (!taken.has(next)) own.push(next);
  service.addressIndexes = own;
  store.saveService(service);
  return own[index]!;
}

/** Returns undefined for a version without `networks`, and until an agent is chosen. */
export function findBoundAgent(store: ServiceStore, { settings }: Definition): string | undefined {
  return settings.networks && store.services.get(settings.name)?.binding?.agentId;
}
