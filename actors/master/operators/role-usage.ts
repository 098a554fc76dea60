/**
 * The current resource usage of each role including its descendants, in the terms of Mesos' quota.
 */

import { add, subtract, type Tally, toQuantities } from '#protocol/resources/quantities.ts';
import { listRolePath } from '#protocol/resources/role-names.ts';
import type { OfferManager } from '../offers/offer-manager.ts';
import type { Ledger } from '../scheduling/ledger/ledger.ts';

/** `consumed`: the role's reservations plus the unreserved resources allocated to its tasks. */
type Sums = Readonly<Record<'allocated' | 'offered' | 'reserved' | 'consumed', Tally>>;

export class RoleUsage {
  private readonly byRole = new Map<string, Sums>();

  /** Takes time linear in the number of roles, offers and reservations. */
  constructor({ ledger, offers }: { readonly ledger: Ledger; readonly offers: OfferManager }) {
    for (const { name, allocated: held } of ledger.roles.all()) {
      add(this.of(name).allocated, held.quantities);
      add(this.of(name).consumed, held.quantities);
    }
    for (const { allocations } of offers.all())
      for (const { account, pool, quantities } of allocations)
        for (const { name } of account.role.path) {
          const { allocated, offered, consumed } = this.of(name);
          add(offered, quantities);
          subtract(allocated, quantities);
          if (pool.reservation === undefined) subtract(consumed, quantities);
        }
    for (const { account, quantities } of [...offers.all()].flatMap(({ withheld }) => withheld))
      for (const { name } of account.role.path)
        for (const kind of ['allocated', 'consumed'] as const)
          subtract(this.of(name)[kind], quantities);
    for (const { allocations } of ledger.allReserved())
      for (const { account, quantities } of allocations)
        for (const { name } of account.role.path) subtract(this.of(name).consumed, quantities);
    for (const { reservation, resources } of ledger.reservations.all())
      for (const name of listRolePath(reservation.role)) {
        add(this.of(name).reserved, toQuantities(resources));
        add(this.of(name).consumed, toQuantities(resources));
      }
  }

  names() {
    return this.byRole.keys();
  }

  of(role: string): Sums {
    if (!this.byRole.has(role))
      this.byRole.set(role, { allocated: {}, offered: {}, reserved: {}, consumed: {} });
    return this.byRole.get(role)!;
  }
}
