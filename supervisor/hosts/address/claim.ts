/**
 * A join server's checks before the registry gets a host's new address
 * (docs/design/hosts.md#addresses).
 */
import { isIPv6, SocketAddress } from 'node:net';
import type { AgentEntry } from '#protocol/cluster/agent-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { resolveAddresses } from '#runtime/net/local-address.ts';
import { type Host, updateHost } from '../model/registry.ts';
import { filterOnHost, isReachable } from '../registry/decommission.ts';
import type { HostRegistryStore, VersionedRegistry } from '../registry/store.ts';

export interface AddressClaim {
  readonly host: Host;
  readonly address: string;
  readonly agentIp: string;
  /** The IP address from which the request came. */
  readonly source: string;
}

/** Rejects with BAD_REQUEST, and with the errors of the store. */
export async function claimAddress(
  store: Pick<HostRegistryStore, 'read' | 'update'>,
  agents: readonly AgentEntry[],
  { host, address, agentIp, source }: AddressClaim,
): Promise<VersionedRegistry> {
  // A copy of a disk has the host's key too, but the leader accepts only one of their agents.
  const isAccepted = (agent: AgentEntry) => isReachable(agent) && agent.ip === agentIp;
  if (host.agents > 0 && !filterOnHost(host, agents).some(isAccepted))
    throw refuse(`its agent is not registered from ${agentIp}: see "mesozoo status"`);
  const moved = { address, hasMoved: undefined };
  if (host.isTrusted) return store.update((registry) => updateHost(registry, host.id, moved));

  const claimed = await listAliases(address);
  if (!claimed.includes(normalize(source)))
    throw refuse(`its requests come from ${source}: use that address, or a name for it`);
  const { hosts } = await store.read();
  const aliases = new Map(
    await Promise.all(
      hosts.map(async (each) => [each.address, await listAliases(each.address)] as const),
    ),
  );
  const isHolder = (other: Host) => {
    const held = other.hasMoved ? [] : (aliases.get(other.address) ?? [normalize(other.address)]);
    return other.id !== host.id && [other.name, ...held].some((each) => claimed.includes(each));
  };
  // A refused host gives up its old address, so that two hosts can exchange theirs.
  const updated = await store.update((registry) =>
    updateHost(registry, host.id, registry.hosts.some(isHolder) ? { hasMoved: true } : moved),
  );
  const holder = updated.hosts.find(isHolder);
  if (holder === undefined) return updated;
  throw refuse(
    `it belongs to the host ${holder.name}: start that host with another address, or remove it with "mesozoo leave ${holder.name}"`,
  );
}

async function listAliases(address: string): Promise<string[]> {
  return [address, ...(await resolveAddresses(address))].map(normalize);
}

function normalize(address: string): string {
  if (!isIPv6(address)) return address.toLowerCase().replace(/\.$/, '');
  return new SocketAddress({ address, family: 'ipv6' }).address.replace(/^::ffff:(?=.*\.)/, '');
}

function refuse(reason: string): MesozooError {
  return new MesozooError('BAD_REQUEST', reason);
}
