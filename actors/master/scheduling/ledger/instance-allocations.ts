/**
 * The allocations of service instances. Unlike batch work they do not end by themselves, so nothing
 * may be planned on their release.
 */
import { add, type Quantities, tally } from '#protocol/resources/quantities.ts';
import { addResources, NOTHING, type Resources } from '#protocol/resources/resources.ts';
import type { Role } from '../roles/role.ts';
import type { Allocation, MutableAllocation, ResourcePool } from './allocation.ts';

/** What some allocations count toward a role's quota. */
export interface QuotaUse {
  readonly quantities: Quantities;
  readonly tasks: number;
}

export class InstanceAllocations {
  /** Change counter, for cache invalidation. */
  changes = 0;
  private readonly byPool = new Map<ResourcePool, Set<Allocation>>();

  add(allocation: Allocation): void {
    const { pool } = allocation;
    (allocation as MutableAllocation).isInstance = true;
    this.byPool.getOrInsertComputed(pool, () => new Set()).add(allocation);
    this.changes += 1;
  }

  delete(allocation: Allocation): void {
    const inPool = this.byPool.get(allocation.pool)!;
    inPool.delete(allocation);
    if (inPool.size === 0) this.byPool.delete(allocation.pool);
    this.changes += 1;
  }

  listIn(pool: ResourcePool): Allocation[] {
    return [...(this.byPool.get(pool) ?? [])];
  }

  listAll(): Allocation[] {
    return [...this.byPool.values().flatMap((inPool) => inPool.values())];
  }
}

export function sumResources(allocations: readonly Allocation[]): Resources {
  return allocations.reduce((sum, { resources }) => addResources(sum, resources), NOTHING);
}

/** Sums the allocations that belong to the role or one of its subroles. */
export function sumQuotaUse(allocations: readonly Allocation[], role: Role): QuotaUse {
  const use = { quantities: tally(), tasks: 0 };
  for (const { account, quantities, attempts } of allocations) {
    if (!account.role.path.includes(role)) continue;
    add(use.quantities, quantities);
    use.tasks += attempts;
  }
  return use;
}
