/**
 * Index of reserved resource pools by role. A role tries its reservations before unreserved
 * resources.
 */

import { DEFAULT_ROLE } from '#protocol/resources/role-names.ts';
import type { ResourcePool } from '../ledger/ledger.ts';
import type { Role } from '../roles/role.ts';

export class ReservedPoolIndex {
  private readonly byRole = new Map<string, Set<ResourcePool>>();

  get isEmpty(): boolean {
    return this.byRole.size === 0;
  }

  add(pool: ResourcePool): void {
    const { role } = pool.reservation!;
    // Named volumes that users have created are never offered.
    if (role === DEFAULT_ROLE) return;
    this.byRole.getOrInsertComputed(role, () => new Set()).add(pool);
  }

  remove(pool: ResourcePool): void {
    const { role } = pool.reservation!;
    const candidates = this.byRole.get(role);
    if (candidates?.delete(pool) === true && candidates.size === 0) this.byRole.delete(role);
  }

  /** Returns the first acceptable pool that is reserved for the role or one of its ancestors. */
  find(role: Role, accepts: (pool: ResourcePool) => boolean): ResourcePool | undefined {
    if (this.byRole.size === 0) return undefined;
    for (const { name } of role.path)
      for (const pool of this.byRole.get(name) ?? []) if (accepts(pool)) return pool;
    return undefined;
  }
}

/** Whether the pool is reserved for the role or one of its ancestors. */
export function isReservedFor({ path }: Role, { reservation }: ResourcePool): boolean {
  return path.some(({ name }) => name === reservation?.role);
}
