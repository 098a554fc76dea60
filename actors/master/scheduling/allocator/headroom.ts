/**
 * Quota headroom. Without task preemption, a guarantee holds only if its unused part stays free
 * somewhere in the cluster. As in Mesos (its page "Quota"), this applies to top-level roles.
 */
import {
  add,
  findExceeded,
  type Quantities,
  subtract,
  type Tally,
  toQuantities,
} from '#protocol/resources/quantities.ts';
import { sumQuotaUse } from '../ledger/instance-allocations.ts';
import type { Allocation, ResourcePool } from '../ledger/ledger.ts';
import type { Role } from '../roles/role.ts';
import type { Roles } from '../roles/roles.ts';

export class Headroom {
  /** What an instance of a service waits for. Other work must leave it free too. */
  awaited: Quantities | undefined;
  private readonly roles: Roles;
  private readonly isEnabled: () => boolean;
  /** Closed pools that still have allocations, which are not part of the cluster's total. */
  private readonly closedAgents = new Set<ResourcePool>();
  private guaranteed: readonly Role[] = [];
  private version = -1;

  constructor(roles: Roles, isEnabled: () => boolean) {
    this.roles = roles;
    this.isEnabled = isEnabled;
  }

  get isEnforced(): boolean {
    if (!this.isEnabled()) return false;
    const { root, version } = this.roles;
    if (this.version !== version)
      this.guaranteed = [...root.children.values()].filter(({ settings }) => settings.guarantee);
    this.version = version;
    return this.guaranteed.length > 0;
  }

  /** Call when the pool was opened or closed, or an allocation in it was released. */
  onPoolChanged(pool: ResourcePool): void {
    if (pool.agent === undefined && pool.allocations.size > 0) this.closedAgents.add(pool);
    else this.closedAgents.delete(pool);
  }

  /** Returns the other roles that are below their guarantee of this resource. */
  findUnmetRoles({ path }: Role, name: string): readonly Role[] {
    return this.guaranteed.filter((role) => role !== path[0] && this.getShortfall(role, name) > 0);
  }

  /**
   * Returns how much more the role may allocate of the resources that have headroom; undefined if
   * none has.
   */
  getAvailableTo(role: Role, isInstance = false): Quantities | undefined {
    if (!this.isEnforced) return undefined;
    const left: Tally = {};
    let free: Quantities | undefined;
    for (const name in this.roles.clusterTotal) {
      const reserved = this.findUnmetRoles(role, name).reduce(
        (sum, other) => sum + this.getShortfall(other, name),
        isInstance ? 0 : (this.awaited?.[name] ?? 0),
      );
      if (reserved === 0) continue;
      free ??= this.free();
      // If the cluster cannot meet all guarantees, a role may still fill its own.
      left[name] = Math.max(free[name]! - reserved, this.getShortfall(role.path[0]!, name));
    }
    return free && left;
  }

  /** Whether `needed` would be available to the role if only these allocations remained. */
  allowsBeside({ path }: Role, needed: Quantities, remaining: readonly Allocation[]): boolean {
    const left: Tally = { ...this.roles.clusterTotal };
    const others = this.guaranteed.filter((role) => role !== path[0]);
    for (const { quantities } of remaining) subtract(left, quantities);
    for (const role of others) {
      const used = sumQuotaUse(remaining, role).quantities;
      for (const [name, amount] of Object.entries(this.roles.getGuarantee(role)))
        subtract(left, { [name]: Math.max(0, Math.floor(amount) - (used[name] ?? 0)) });
    }
    return findExceeded({}, needed, left) === undefined;
  }

  private getShortfall(role: Role, name: string): number {
    if (role.settings.guarantee === undefined) return 0;
    const guarantee = Math.floor(this.roles.getGuarantee(role)[name] ?? 0);
    return Math.max(0, guarantee - (role.allocated.quantities[name] ?? 0));
  }

  private free(): Quantities {
    const free: Tally = { ...this.roles.clusterTotal };
    for (const { allocated } of this.roles.root.children.values())
      subtract(free, allocated.quantities);
    for (const { allocated } of this.closedAgents) add(free, toQuantities(allocated));
    return free;
  }
}
