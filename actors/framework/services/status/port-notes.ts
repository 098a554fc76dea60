/**
 * Says where the published ports of a service on a private network can be reached. Each address
 * comes with its hosts, because the reader may be on any host, or on one without an agent.
 */

import { isLoopback } from '#actors/shared/http/server.ts';
import { formatList } from '#protocol/core/format.ts';
import { formatHostPort } from '#protocol/services/catalog.ts';
import { listProxiedPorts } from '#protocol/services/ports.ts';
import { joinsNetworks } from '#protocol/services/spec/networks.ts';
import {
  getDeployment,
  getTargetVersion,
  isReady,
  listInstances,
  type Service,
} from '../model/records.ts';
import type { Deps } from '../store/deps.ts';

const HOSTS_LISTED = 5;

export function* listPortNotes({ serviceHost }: Deps, service: Service): Generator<string> {
  const { settings } = getTargetVersion(service);
  // Until a deployment has ended, neither the agent is known nor whether the ports are free.
  if (!joinsNetworks(settings) || !getDeployment(service).chart.isFinal) return;
  const location = listInstances(service).find(isReady)?.location;
  const reports = serviceHost.catalog.listReports();
  const own = reports.find(({ agentId }) => agentId === location?.agentId);
  if (location === undefined || own === undefined) return;

  const proxied = listProxiedPorts(settings);
  const byPlaces = Map.groupBy(reports, ({ proxyHost, errors }) =>
    proxied
      .filter(({ listen }) => !errors.some(({ port }) => port === listen))
      .map(({ listen }) => formatHostPort(proxyHost, listen))
      .join(', '),
  );
  byPlaces.delete('');
  for (const [places, group] of byPlaces.entries().take(HOSTS_LISTED))
    yield `it is published at ${places} on ${formatHosts(group)}: ${explainAccess(group[0]!.proxyHost)}`;

  for (const [isWritten, ports] of Map.groupBy(settings.hostPorts ?? [], (one) =>
    Boolean(one.address),
  )) {
    const places = ports.map(({ address = own.proxyHost, port, protocol }) => {
      const place = port
        ? formatHostPort(address, port)
        : `a port of ${address} that "docker ps" shows`;
      return protocol === 'udp' ? `${place} (UDP)` : place;
    });
    const access = isWritten ? '' : `: ${explainAccess(own.proxyHost)}`;
    yield `it is published at ${places.join(', ')} only on ${own.hostname}, where it runs${access}`;
  }
  if (proxied.length > 0 && isLoopback(own.proxyHost) && !isLoopback(location.address))
    yield `the proxies forward to its ports on ${location.address}, which other hosts can reach too: hostPorts with an address avoids that`;
}

function formatHosts(agents: readonly { readonly hostname: string }[]): string {
  return formatList([...new Set(agents.map(({ hostname }) => hostname))].sort(), HOSTS_LISTED);
}

function explainAccess(proxyHost: string): string {
  return isLoopback(proxyHost)
    ? 'use --proxy-host 0.0.0.0 there to admit other hosts'
    : 'other hosts can connect, unless you use --proxy-host 127.0.0.1 there';
}
