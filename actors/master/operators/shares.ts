/** Changes of roles that do not wait for open offers to be answered: those that stand in the way are taken back. */

import type { SetRole } from '../../../protocol/cluster/role-api.ts';
import { type Quantities, subtract } from '../../../protocol/resources/quantities.ts';
import type { Kernel } from '../leadership/kernel.ts';
import type { Role } from '../scheduling/roles/role.ts';

type Deps = Pick<Kernel, 'operators' | 'roles' | 'offers' | 'log'>;

/** All or none. Throws BAD_REQUEST. */
export function setWeights({ operators, roles, offers, log }: Deps, all: readonly SetRole[]): void {
  operators.roles.setAll(all);
  const { policy } = operators.policy.present;
  log.info('operator sets weights', { roles: all.length, policy });
  if (all.some(({ role }) => roles.find(role)!.accounts.size > 0))
    for (const offer of [...offers.all()]) offers.rescind(offer);
}

/** Guarantees and maxima, all or none. A role of which nothing is left is forgotten. Throws BAD_REQUEST. */
export function setQuotas(deps: Deps, all: readonly SetRole[]): void {
  const { operators, roles, log } = deps;
  operators.roles.setAll(all);
  log.info('operator sets quotas', { roles: all.length, policy: operators.policy.present.policy });
  for (const role of new Set(all.map(({ role }) => roles.find(role)!)))
    if (role.hasDefaults) operators.roles.remove(role.name);
    else rescindFor(deps, role);
}

/** Its own while it is above its maximum, and those of others until they make up for its guarantee. */
function rescindFor({ roles, offers }: Deps, role: Role): void {
  const { quantities: held } = role.held;
  const maximum = Object.entries(roles.maximumOf(role) ?? {});
  const missing: Quantities = { ...(role.settings.guarantee && roles.guaranteeOf(role)) };
  subtract(missing, held);
  for (const offer of [...offers.all()]) {
    const isAbove = maximum.some(([name, most]) => (held[name] ?? 0) > most);
    const isBelow = Object.values(missing).some((amount) => amount > 0);
    if (!isAbove && !isBelow) return;
    const isOwn = `${offer.role}/`.startsWith(`${role.name}/`);
    if (!(isOwn ? isAbove : isBelow)) continue;
    if (!isOwn) for (const { quantities } of offer.holdings) subtract(missing, quantities);
    offers.rescind(offer);
  }
}
