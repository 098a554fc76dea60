/** Resource usage of tasks as measured by the agents, in total and by role. */
import {
  add,
  isNothing,
  type Quantities,
  subtract,
  type Tally,
  tally,
} from '#protocol/resources/quantities.ts';
import type { Role } from '../scheduling/roles/role.ts';

/** The usage of one agent or of the cluster. A role's entry excludes its subroles. */
export interface MeasuredUsage {
  readonly all: Quantities;
  readonly byRole: ReadonlyMap<Role, Quantities>;
}

export const NO_USAGE: MeasuredUsage = { all: {}, byRole: new Map() };

export function toUsageQuantities(cpus: number, memMiB: number): Quantities {
  return { cpus: Math.round(cpus * 1000), mem: Math.round(memMiB * 1000) };
}

export class MeasuredSum implements MeasuredUsage {
  readonly all = tally();
  readonly byRole = new Map<Role, Tally>();

  add({ all, byRole }: MeasuredUsage): void {
    add(this.all, all);
    for (const [role, used] of byRole) {
      // A role has an entry only while its usage is not zero.
      if (isNothing(used)) continue;
      const sum = this.byRole.get(role) ?? tally();
      add(sum, used);
      this.byRole.set(role, sum);
    }
  }

  subtract({ all, byRole }: MeasuredUsage): void {
    subtract(this.all, all);
    for (const [role, used] of byRole) {
      if (isNothing(used)) continue;
      const sum = this.byRole.get(role)!;
      subtract(sum, used);
      if (isNothing(sum)) this.byRole.delete(role);
    }
  }
}
