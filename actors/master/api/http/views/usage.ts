/** Sums the resources of a framework or an agent by role and reservation, as Mesos lists them. */
import type { Mesos } from '../../../../../protocol/mesos/messages.ts';
import { toWireResources } from '../../../../../protocol/mesos/resource-format.ts';
import {
  type MesosResource,
  type Reservation,
  toMesos,
} from '../../../../../protocol/resources/mesos-resources.ts';
import { add, type Tally, tally, toAmounts } from '../../../../../protocol/resources/quantities.ts';
import { NOTHING, orderedPorts } from '../../../../../protocol/resources/resources.ts';
import { getPoolKey } from '../../../scheduling/ledger/by-reservation.ts';
import type { Allocation } from '../../../scheduling/ledger/ledger.ts';

interface Part {
  readonly role: string;
  readonly reservation: Reservation | undefined;
  readonly quantities: Tally;
  /**
   * Maps the first port of a range to its last. Sorted once at the end, since sorting on each
   * addition would be quadratic.
   */
  readonly ports: Map<number, number>;
}

class Sum {
  private readonly parts = new Map<string, Part>();

  add({ account, pool, quantities, resources }: Allocation): void {
    const [role, { reservation }] = [account.role.name, pool];
    const key = reservation === undefined ? role : `${role} ${getPoolKey(pool)}`;
    let part = this.parts.get(key);
    if (part === undefined) {
      part = { role, reservation, quantities: tally(), ports: new Map() };
      this.parts.set(key, part);
    }
    add(part.quantities, quantities);
    for (const [first, last] of resources.ports)
      part.ports.set(first, Math.max(last, part.ports.get(first) ?? 0));
  }

  entries(order = (entries: readonly MesosResource[]) => entries): Mesos<'Resource'>[] {
    return [...this.parts.values()].flatMap(({ role, reservation, quantities, ports }) => {
      const sum = { ...NOTHING, ...toAmounts(quantities), ports: orderedPorts([...ports]) };
      return toBothFormats(order(toMesos(sum, reservation)), role);
    });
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
