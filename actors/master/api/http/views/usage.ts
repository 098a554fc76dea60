/** Sums of what a framework has, or what is held of an agent, as Mesos lists them: by role and reservation. */
import type { Mesos } from '../../../../../protocol/mesos/messages.ts';
import { resourcesInForm } from '../../../../../protocol/mesos/resource-forms.ts';
import {
  type MesosResource,
  type Reservation,
  toMesos,
} from '../../../../../protocol/resources/entries.ts';
import { add, amountsOf, type Tally, tally } from '../../../../../protocol/resources/quantities.ts';
import { NOTHING, orderedPorts } from '../../../../../protocol/resources/resources.ts';
import { keyOf } from '../../../frameworks/calls/reserving.ts';
import type { Holding } from '../../../scheduling/ledger/ledger.ts';

interface Part {
  readonly role: string;
  readonly reservation: Reservation | undefined;
  readonly quantities: Tally;
  /** The last port of a range by its first. Put in order once: at each addition it would cost the square. */
  readonly ports: Map<number, number>;
}

class Sum {
  private readonly parts = new Map<string, Part>();

  add({ account, books, quantities, resources }: Holding): void {
    const [role, { reservation }] = [account.role.name, books];
    const key = reservation === undefined ? role : `${role} ${keyOf(books)}`;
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
      const sum = { ...NOTHING, ...amountsOf(quantities), ports: orderedPorts([...ports]) };
      return inBothForms(order(toMesos(sum, reservation)), role);
    });
  }
}

export class Usage {
  readonly used = new Sum();
  readonly offered = new Sum();
}

/** Nobody knows whether an operator's tool reads `role` or `reservations`. */
export function inBothForms(entries: readonly MesosResource[], allocatedTo?: string) {
  return resourcesInForm(entries, { allocatedTo, isRefined: false }).map((entry, index) => ({
    ...entry,
    reservations: entries[index]!.reservations,
  })) as Mesos<'Resource'>[];
}
