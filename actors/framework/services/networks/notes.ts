/** Says where the published ports of a service on a private network can be reached. */
import { isLoopback } from '#actors/shared/http/server.ts';
import { joinsNetworks } from '#protocol/services/application/networks.ts';
import {
  DEFAULT_PROXY_HOST,
  formatHostPort,
  PROXY_HOST_ATTRIBUTE,
} from '#protocol/services/catalog.ts';
import { listProxiedPorts } from '#protocol/services/ports.ts';
import type { ServiceDeps } from '../model/contract.ts';
import type { Service, Version } from '../model/records.ts';

export function listPortNotes(
  { settings }: Version,
  { binding }: Service,
  { serviceHost }: ServiceDeps,
): string[] {
  if (!joinsNetworks(settings)) return [];
  const agents = serviceHost.listAgents([]);
  const own = agents.filter(({ agentId }) => agentId === (binding?.agentId ?? agentId));
  const hosts = new Set(
    own.map((agent) => agent.getAttribute(PROXY_HOST_ATTRIBUTE) ?? DEFAULT_PROXY_HOST),
  );
  // Until the agent is chosen, the address is known only if all agents have the same.
  if (hosts.size !== 1) return [];
  const [host] = [...hosts] as [string];
  const proxied = listProxiedPorts(settings).map(({ listen }) => formatHostPort(host, listen));
  const following = [...proxied];
  const written: string[] = [];
  for (const { address, port, protocol } of settings.hostPorts ?? []) {
    const place = port
      ? formatHostPort(address ?? host, port)
      : `a port of ${address ?? host} that "docker ps" shows`;
    (address ? written : following).push(protocol === 'udp' ? `${place} (UDP)` : place);
  }
  const advice = isLoopback(host)
    ? 'start the host with --proxy-host 0.0.0.0 to admit other hosts'
    : 'other hosts can connect, unless the host is started with --proxy-host 127.0.0.1';
  const notes: string[] = [];
  if (following.length > 0) notes.push(`it is published at ${following.join(', ')}: ${advice}`);
  if (written.length > 0) notes.push(`it is published at ${written.join(', ')}, as its file says`);
  const address = binding && serviceHost.getAgent(binding.agentId)?.address;
  if (proxied.length > 0 && isLoopback(host) && address && !isLoopback(address))
    notes.push(
      `the proxies forward to its ports on ${address}, which other hosts can reach too: hostPorts with an address avoids that`,
    );
  return notes;
}
