/** Totals of the ledger's allocations by role, by user and by task kind. */

import { omitGroup } from '#protocol/resources/constraints.ts';
import {
  add,
  isNothing,
  type Quantities,
  subtract,
  type Tally,
  tally,
} from '#protocol/resources/quantities.ts';
import type { FairShare } from '../fair-share/fair-share.ts';
import type { Role } from '../roles/role.ts';
import type { Allocation, ResourcePool } from './allocation.ts';

/** The number of tasks of one kind in each pool. */
export type Spread = ReadonlyMap<ResourcePool, number> & {
  /** Change counter, for cache invalidation. */
  readonly changes: number;
  /** The number of tasks of each group (`toGroupKind`) that has any. */
  readonly groups?: ReadonlyMap<string, number> | undefined;
};

/** Returns the spread without the tasks of these allocations. */
export function omitFromSpread(all: Spread, omitted: readonly Allocation[]): Spread {
  if (omitted.length === 0) return all;
  const others = Object.assign(new Map(all), { changes: all.changes });
  for (const { pool, attempts } of omitted)
    if (others.has(pool)) others.set(pool, others.get(pool)! - attempts);
  return others;
}

class MutableSpread extends Map<ResourcePool, number> {
  changes = 0;
  groups: Map<string, number> | undefined;
}

export class AllocationTotals {
  private readonly kinds = new Map<string, MutableSpread>();
  /** Maintained only for roles for which it has been requested. */
  private readonly byUser = new Map<Role, Map<string, Tally>>();
  private readonly all: () => Iterable<Allocation>;
  private readonly fairShare: FairShare;

  constructor(all: () => Iterable<Allocation>, fairShare: FairShare) {
    this.fairShare = fairShare;
    this.all = all;
  }

  /** Returns where tasks of this kind run; undefined if none does. */
  getSpread(kind: string): Spread | undefined {
    return this.kinds.get(omitGroup(kind));
  }

  /**
   * Returns each user's total in a role and its subroles. The first call for a role scans all
   * allocations.
   */
  getTotalsByUser(role: Role): ReadonlyMap<string, Quantities> {
    let users = this.byUser.get(role);
    if (users === undefined) {
      users = new Map();
      for (const { account, user, quantities } of this.all()) {
        if (!account.role.path.includes(role)) continue;
        const allocated = users.get(user) ?? tally();
        add(allocated, quantities);
        users.set(user, allocated);
      }
      this.byUser.set(role, users);
    }
    return users;
  }

  count(allocation: Allocation, sign: 1 | -1): void {
    const { account, quantities, attempts, user } = allocation;
    const { role } = account;
    account.allocated.change(quantities, sign);
    role.own.change(quantities, sign);
    this.fairShare.count(role.name, user, quantities, sign);
    for (const above of role.path) above.allocated.change(quantities, sign);
    if (this.byUser.size > 0) this.countForUser(role, user, quantities, sign);
    this.countTasks(allocation, sign * attempts);
  }

  private countForUser(of: Role, user: string, quantities: Quantities, sign: 1 | -1): void {
    for (const role of of.path) {
      const users = this.byUser.get(role);
      if (users === undefined) continue;
      const allocated = users.get(user) ?? tally();
      if (sign === 1) add(allocated, quantities);
      else subtract(allocated, quantities);
      if (isNothing(allocated)) users.delete(user);
      else users.set(user, allocated);
      // The role has no user limit any more, so stop maintaining its totals.
      if ((role.settings.userLimit ?? role.settings.maximumPerUser) === undefined)
        this.byUser.delete(role);
    }
  }

  countTasks(allocation: Allocation, change: number): void {
    const { account, user } = allocation;
    // Tasks on unsolicited offers have no user, and the limits on tasks do not apply to them.
    if (change === 0 || user === '') return;
    for (const role of account.role.path) role.countTasks(change, user);
    this.countKind(allocation, change);
  }

  countKind({ kind: group, pool }: Pick<Allocation, 'kind' | 'pool'>, change: number): void {
    if (group === undefined) return;
    const kind = omitGroup(group);
    const spread = this.kinds.getOrInsertComputed(kind, () => new MutableSpread());
    spread.changes += 1;
    if (group !== kind) {
      spread.groups ??= new Map();
      const members = (spread.groups.get(group) ?? 0) + change;
      if (members > 0) spread.groups.set(group, members);
      else spread.groups.delete(group);
    }
    const count = (spread.get(pool) ?? 0) + change;
    if (count > 0) spread.set(pool, count);
    else if (spread.delete(pool) && spread.size === 0) this.kinds.delete(kind);
  }

  /** Accounts for the merge of `other` into `into`, whose user and kind it takes. */
  merge(into: Allocation, other: Allocation): void {
    this.countTasks(other, -other.attempts);
    this.countTasks(into, other.attempts);
    const { role } = into.account;
    this.fairShare.count(role.name, other.user, other.quantities, -1);
    this.fairShare.count(role.name, into.user, other.quantities, 1);
    if (this.byUser.size === 0) return;
    this.countForUser(role, other.user, other.quantities, -1);
    this.countForUser(role, into.user, other.quantities, 1);
  }
}
