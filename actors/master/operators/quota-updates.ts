/**
 * Weight and quota updates that take effect immediately, as in Mesos: conflicting outstanding
 * offers are rescinded.
 */

import type { SetRole } from '#protocol/cluster/role-api.ts';
import { type Quantities, subtract } from '#protocol/resources/quantities.ts';
import type { Logger } from '../../ports/actor.ts';
import type { OfferManager } from '../offers/offer-manager.ts';
import type { Role } from '../scheduling/roles/role.ts';
import type { Roles } from '../scheduling/roles/roles.ts';
import type { Operators } from './operators.ts';

interface Deps {
  readonly operators: Operators;
  readonly roles: Roles;
  readonly offers: OfferManager;
  readonly log: Logger;
}

/** Applies all changes or none. Throws BAD_REQUEST. */
export function setWeights({ operators, roles, offers, log }: Deps, all: readonly SetRole[]): void {
  operators.roles.setAll(all);
  const { policy } = operators.policy.current;
  log.info('operator set weights', { roles: all.length, policy });
  if (all.some(({ role }) => roles.find(role)!.accounts.size > 0))
    for (const offer of [...offers.all()]) offers.rescind(offer);
}

/**
 * Sets guarantees and maxima, all or none. A role that is left with only defaults is removed.
 * Throws BAD_REQUEST.
 */
export function setQuotas(deps: Deps, all: readonly SetRole[]): void {
  const { operators, roles, log } = deps;
  operators.roles.setAll(all);
  log.info('operator set quotas', { roles: all.length, policy: operators.policy.current.policy });
  for (const role of new Set(all.map(({ role }) => roles.find(role)!)))
    if (role.hasDefaults) operators.roles.remove(role.name);
    else rescindFor(deps, role);
}

/**
 * Rescinds the role's own offers while it exceeds its maximum, and other roles' offers until they
 * cover its guarantee.
 */
function rescindFor({ roles, offers }: Deps, role: Role): void {
  const { quantities: allocated } = role.allocated;
  const maximum = Object.entries(roles.getMaximum(role) ?? {});
  const missing: Quantities = { ...(role.settings.guarantee && roles.getGuarantee(role)) };
  subtract(missing, allocated);
  for (const offer of [...offers.all()]) {
    const isAbove = maximum.some(([name, max]) => (allocated[name] ?? 0) > max);
    const isBelow = Object.values(missing).some((amount) => amount > 0);
    if (!isAbove && !isBelow) return;
    const isOwn = `${offer.role}/`.startsWith(`${role.name}/`);
    if (!(isOwn ? isAbove : isBelow)) continue;
    if (!isOwn) for (const { quantities } of offer.allocations) subtract(missing, quantities);
    offers.rescind(offer);
  }
}
