/** A domain belongs to one service, from the first version that lists it until none does. */

import {
  type Holder,
  OwnerCounts,
  SharedLimit,
  toHolder,
} from '#actors/shared/auth/shared-limit.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { listDomains } from '#protocol/services/ports.ts';
import type { ServiceSettings } from '#protocol/services/service-spec.ts';
import { type DomainRoute, mapDomains } from '../ingress/routes.ts';
import type { Deps } from '../store/deps.ts';
import type { ServiceStore } from '../store/service-store.ts';

const domainLimit = new SharedLimit({
  what: 'domains',
  limit: limits.domains,
  code: 'QUOTA_EXCEEDED',
  remedy: 'remove one from a service first',
});

/** Throws DOMAIN_IN_USE or QUOTA_EXCEEDED unless these services may have their domains. */
export function checkDomains(
  deps: Deps,
  owner: string,
  proposed: readonly ServiceSettings[],
): void {
  const wanted = proposed.flatMap((one) =>
    listDomains(one).map((entry) => ({ ...entry, name: one.name })),
  );
  if (wanted.length === 0) return;
  const routes = mapDomains(deps.store);
  const added = new Map<string, string>();
  for (const { domain, field, name } of wanted) {
    const { service } = routes.get(domain) ?? {};
    const holder = service?.name ?? added.get(domain);
    if (holder === undefined) added.set(domain, name);
    else if (holder !== name)
      throw new MesozooError(
        'DOMAIN_IN_USE',
        `${field}: ${domain} belongs to the service ${holder} of ${service?.owner ?? owner}: choose another domain, or remove it there first`,
      );
  }
  domainLimit.require(countDomains(routes), toHolder(deps.getCaller(owner)), added.size);
}

export function listDomainShareProblems(store: ServiceStore, getHolder: (owner: string) => Holder) {
  return domainLimit.listProblems('domains', countDomains(mapDomains(store)), getHolder);
}

function countDomains(routes: ReadonlyMap<string, DomainRoute>): OwnerCounts {
  const counts = new OwnerCounts();
  for (const { service } of routes.values()) counts.add(service.owner, 1);
  return counts;
}
