/** Sums the resources of a framework or an agent by role and reservation, as Mesos lists them. */

import { getPoolKey } from '#actors/master/scheduling/ledger/by-reservation.ts';
import type { Allocation } from '#actors/master/scheduling/ledger/ledger.ts';
import type { Loan } from '#actors/master/scheduling/ledger/loans.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';
import { toWireResources } from '#protocol/mesos/resource-format.ts';
import {
  type MesosResource,
  type Reservation,
  toMesos,
  toRevocableCpus,
} from '#protocol/resources/mesos-resources.ts';
import { add, type Tally, tally, toAmounts } from '#protocol/resources/quantities.ts';
import { NOTHING, orderedPorts } from '#protocol/resources/resources.ts';

interface Part {
  readonly role: string;
  readonly reservation: Reservation | undefined;
  readonly quantities: Tally;
  revocableCpus: number;
  /**
   * Maps the first port of a range to its last. Sorted once at the end, since sorting on each
   * addition would be quadratic.
   */
  readonly ports: Map<number, number>;
}

class Sum {
  private readonly parts = new Map<string, Part>();

  add({ account, pool, quantities, resources }: Allocation | Loan): void {
    const part = this.getPart(account.role.name, pool.reservation);
    add(part.quantities, quantities);
    for (const [first, last] of resources.ports)
      part.ports.set(first, Math.max(last, part.ports.get(first) ?? 0));
  }

  /** Only the cpus of a loan are revocable. */
  addLoan(loan: Loan): void {
    this.add({ ...loan, quantities: { ...loan.quantities, cpus: 0 } });
    this.addRevocableCpus(loan.account.role.name, loan.resources.cpus);
  }

  addRevocableCpus(role: string, cpus: number): void {
    if (cpus === 0) return;
    const part = this.getPart(role, undefined);
    part.revocableCpus = Math.round((part.revocableCpus + cpus) * 1000) / 1000;
  }

  private getPart(role: string, reservation: Reservation | undefined): Part {
    const key = reservation === undefined ? role : `${role} ${getPoolKey({ reservation })}`;
    let part = this.parts.get(key);
    if (part === undefined) {
      part = { role, reservation, quantities: tally(), revocableCpus: 0, ports: new Map() };
      this.parts.set(key, part);
    }
    return part;
  }

  entries(order = (entries: readonly MesosResource[]) => entries): Mesos<'Resource'>[] {
    return [...this.parts.values()].flatMap(
      ({ role, reservation, quantities, revocableCpus, ports }) => {
        const sum = { ...NOTHING, ...toAmounts(quantities), ports: orderedPorts([...ports]) };
        return toBothFormats(
          order([...toMesos(sum, reservation), ...toRevocableCpus(revocableCpus)]),
          role,
        );
      },
    );
  }
}

export class Usage {
  readonly used = new Sum();
  readonly offered = new Sum();
}

/** Includes both `role` and `reservations`, because operator tools may read either. */
export function toBothFormats(entries: readonly MesosResource[], allocatedTo?: string) {
  return toWireResources(entries, { allocatedTo, isRefined: false }).map((entry, index) => ({
    ...entry,
    reservations: entries[index]!.reservations,
  })) as Mesos<'Resource'>[];
}
