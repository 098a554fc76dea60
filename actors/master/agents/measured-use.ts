/** What tasks use, as the agents measure it: the sum of all, kept up with each message, and that of each role. */
import {
  add,
  isNothing,
  type Quantities,
  subtract,
  type Tally,
  tally,
} from '../../../protocol/resources/quantities.ts';
import type { Role } from '../scheduling/roles/role.ts';

/** Of one agent, and of all. Each role for itself, without those below it. */
export interface MeasuredUse {
  readonly all: Quantities;
  readonly byRole: ReadonlyMap<Role, Quantities>;
}

export const NOTHING_USED: MeasuredUse = { all: {}, byRole: new Map() };

export function quantitiesUsed(cpus: number, memMiB: number): Quantities {
  return { cpus: Math.round(cpus * 1000), mem: Math.round(memMiB * 1000) };
}

export class MeasuredSum implements MeasuredUse {
  readonly all = tally();
  readonly byRole = new Map<Role, Tally>();

  add({ all, byRole }: MeasuredUse): void {
    add(this.all, all);
    for (const [role, used] of byRole) {
      // So that a role is there as long as somebody uses something of it.
      if (isNothing(used)) continue;
      const sum = this.byRole.get(role) ?? tally();
      add(sum, used);
      this.byRole.set(role, sum);
    }
  }

  subtract({ all, byRole }: MeasuredUse): void {
    subtract(this.all, all);
    for (const [role, used] of byRole) {
      if (isNothing(used)) continue;
      const sum = this.byRole.get(role)!;
      subtract(sum, used);
      if (isNothing(sum)) this.byRole.delete(role);
    }
  }
}
