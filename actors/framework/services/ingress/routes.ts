/** Derives from the services where the ingress sends the requests for each domain. */

import type { RoutingTable } from '#protocol/services/ingress.ts';
import { listDomains } from '#protocol/services/ports.ts';
import { isServing, listInstances, listLiveVersions, type Service } from '../model/records.ts';
import type { ServiceStore } from '../store/service-store.ts';

export interface DomainRoute {
  readonly service: Service;
  readonly listen: number;
}

/**
 * While a deployment changes a domain's `listen`, the proxies serve both ports. The old one closes
 * with the deployment's success, so the domain moves to the new one at its start.
 */
export function mapDomains({ services }: ServiceStore): Map<string, DomainRoute> {
  const routes = new Map<string, DomainRoute>();
  for (const service of services.values())
    for (const { settings } of listLiveVersions(service))
      for (const { domain, listen } of listDomains(settings))
        routes.set(domain, { service, listen });
  return routes;
}

/** Sorted, so that equal tables have equal texts. */
export function buildRoutingTable(store: ServiceStore, ingress: Service | undefined): RoutingTable {
  // The port of a stopped service is closed, and any account on the host could listen on it.
  const domains = Array.from(
    mapDomains(store),
    ([domain, { service, listen }]) => [domain, isServing(service) ? listen : null] as const,
  );
  const peers = (ingress ? listInstances(ingress) : []).flatMap(
    ({ location }) => location?.address ?? [],
  );
  return {
    domains: Object.fromEntries(domains.sort(([a], [b]) => (a < b ? -1 : 1))),
    peers: [...new Set(peers)].sort(),
  };
}
