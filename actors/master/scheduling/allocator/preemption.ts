/**
 * Preemption: selects the allocations to revoke so that a request of a role below its guarantee can
 * run. Outstanding offers are revoked first, then tasks of roles above their guarantee, ordered by
 * lowest role priority, largest excess, lowest request priority, newest framework and newest task.
 * No role is pushed below its guarantee, and only as much is revoked as lets the request run.
 *
 * Under DRF, as in Mesos, only offers are revoked, and only for explicit guarantees. `fcfs` and
 * `lrf` have no guarantees.
 */

import { resolveDefaults } from '../../../../protocol/resources/defaults.ts';
import {
  add,
  dominantShare,
  findExceeded,
  type Quantities,
  subtract,
  type Tally,
  toQuantities,
} from '../../../../protocol/resources/quantities.ts';
import type { Allocation, Ledger, ResourcePool } from '../ledger/ledger.ts';
import { SINGLE_RANK } from '../placement/gang.ts';
import type { PendingRequest } from '../placement/request.ts';
import { isLess, type PolicyName, type Rank } from '../policies/contract.ts';
import { type Guarantees, guaranteesByPolicy } from '../policies/guarantees.ts';
import type { Role } from '../roles/role.ts';

/** A demand that is blocked only by a lack of free resources. */
export interface BlockedDemand {
  readonly role: Role;
  /** Undefined for an offer-based framework, for which only offers are revoked. */
  readonly request: PendingRequest | undefined;
  /** The number of equivalent requests, including this one. */
  readonly count: number;
  /** Whether the request could run on the agent if enough were free. */
  readonly isFeasible: (pool: ResourcePool) => boolean;
}

export interface PreemptionInput {
  readonly ledger: Ledger;
  readonly policy: PolicyName;
  readonly demands: Iterable<BlockedDemand>;
  /** Allocations of tasks that are already being killed. They count as free. */
  readonly ending?: Iterable<Allocation>;
}

/**
 * Returns the allocations to revoke. Call again once they are released and reallocated, since there
 * may be more.
 */
export function selectVictims({
  ledger,
  policy,
  demands,
  ending = [],
}: PreemptionInput): readonly Allocation[] {
  const guarantees = guaranteesByPolicy[policy]?.(ledger.roles);
  if (guarantees === undefined) return [];
  const plan = new PreemptionPlan(ledger, guarantees);
  for (const allocation of ending) plan.confirmVictim(allocation);
  const found: Allocation[] = [];
  const waiting = [...demands]
    .filter(({ role }) => plan.isStarved(role.path))
    .map((demand) => ({ demand, left: demand.count }));
  while (plan.examined < EXAMINED_MAX) {
    const next = findMin(waiting, ({ demand, left }) =>
      left > 0 && plan.isStarved(demand.role.path) ? plan.rankDemand(demand) : undefined,
    );
    if (next === undefined) break;
    const victims = plan.serve(next.demand);
    if (victims === undefined) next.left = 0;
    else {
      next.left -= 1;
      found.push(...victims);
    }
  }
  return found;
}

/** The planned placement of one rank, and its victims. */
interface PlannedRank {
  readonly victims: readonly Allocation[];
  readonly pool: ResourcePool;
  readonly need: Quantities;
}

/** A simulation of the ledger after all planned preemptions and placements. */
class PreemptionPlan {
  /** Number of allocations examined, which bounds the cost of one call. */
  examined = 0;
  private readonly ledger: Ledger;
  private readonly guarantees: Guarantees;
  private readonly ended = new Set<Allocation>();
  /** Copy-on-write: only the roles and pools that the plan changes. */
  private readonly allocated = new Map<Role, Tally>();
  private readonly freeByPool = new Map<ResourcePool, Tally>();
  /** Pools with confirmed victims, which may free more than was needed. */
  private readonly changed = new Set<ResourcePool>();

  constructor(ledger: Ledger, guarantees: Guarantees) {
    this.ledger = ledger;
    this.guarantees = guarantees;
  }

  /**
   * Whether the role or an ancestor is below its guarantee, as are all roles with a guarantee
   * between the two.
   */
  isStarved(path: readonly Role[]): boolean {
    return path.some((_, index) => this.isStarvedFrom(path.slice(index)));
  }

  rankDemand({ role, request }: BlockedDemand): Rank {
    const levels = role.path.flatMap((above) => [
      -above.settings.priority,
      this.guarantees.getUsage(above, this.getAllocated(above)),
    ]);
    return [...levels, -(request?.priority ?? 0), request?.order ?? 0];
  }

  /**
   * Plans one request with all its ranks and returns the victims; undefined if it cannot be made to
   * fit.
   */
  serve(demand: BlockedDemand): readonly Allocation[] | undefined {
    const { ranks, perAgent } = demand.request?.gang ?? SINGLE_RANK;
    if (ranks === 1) return this.serveRank(demand)?.victims;
    const served: PlannedRank[] = [];
    const countOn = (pool: ResourcePool) => served.filter((one) => one.pool === pool).length;
    const rankDemand: BlockedDemand = {
      ...demand,
      isFeasible: (pool) => countOn(pool) < perAgent && demand.isFeasible(pool),
    };
    while (served.length < ranks) {
      const one = this.serveRank(rankDemand);
      if (one === undefined) {
        // Roll back: nothing is preempted for a gang that cannot start.
        for (const { victims, pool, need } of served) {
          this.place(pool, demand.role, need, -1);
          for (const allocation of victims) this.restore(allocation);
        }
        return undefined;
      }
      served.push(one);
    }
    return served.flatMap(({ victims }) => victims);
  }

  private serveRank(demand: BlockedDemand): PlannedRank | undefined {
    const { role, request } = demand;
    const needOn = ({ agent }: ResourcePool) =>
      request && toQuantities(resolveDefaults(agent!.total, request));
    for (const pool of this.changed) {
      const need = demand.isFeasible(pool) ? needOn(pool) : undefined;
      if (need === undefined || !this.fits(pool, role, need)) continue;
      this.place(pool, role, need, 1);
      return { victims: [], pool, need };
    }
    const found: { pool: ResourcePool; victims: readonly Allocation[]; rank: Rank }[] = [];
    for (const pool of this.ledger.all()) {
      if (this.examined >= EXAMINED_MAX || found.length === COMPARED_MAX) break;
      if (!demand.isFeasible(pool)) continue;
      const victims = this.findVictims(pool, role, needOn(pool));
      if (victims !== undefined) found.push({ pool, victims, rank: this.rankVictims(victims) });
    }
    const best = findMin(found, ({ rank }) => rank);
    if (best === undefined) return undefined;
    for (const allocation of best.victims) this.confirmVictim(allocation);
    const { pool, victims } = best;
    const placed = needOn(pool) ?? victims[0]!.quantities;
    this.place(pool, role, placed, 1);
    return { victims, pool, need: placed };
  }

  confirmVictim(allocation: Allocation): void {
    this.end(allocation);
    this.changed.add(allocation.pool);
  }

  private end(allocation: Allocation): void {
    this.ended.add(allocation);
    this.move(allocation, -1);
  }

  private restore(allocation: Allocation): void {
    this.ended.delete(allocation);
    this.move(allocation, 1);
  }

  /** Returns a minimal set of victims in the pool. */
  private findVictims(
    pool: ResourcePool,
    role: Role,
    need: Quantities | undefined,
  ): readonly Allocation[] | undefined {
    this.examined += 1 + pool.allocations.size;
    const { onlyOffers } = this.guarantees;
    const candidates = [...pool.allocations]
      .filter((allocation) => isOffer(allocation) || (!onlyOffers && need !== undefined))
      .filter((allocation) => !this.ended.has(allocation) && this.isPreemptible(allocation, role))
      .map((allocation) => ({ allocation, rank: this.rankVictim(allocation) }))
      .sort((a, b) => (isLess(a.rank, b.rank) ? -1 : 1));
    if (need === undefined)
      return candidates.length === 0 ? undefined : [candidates[0]!.allocation];
    const allocations = candidates.map(({ allocation }) => allocation);
    const found = this.findVictimsAmong(allocations, pool, role, need);
    if (found !== 'spared') return found;
    // Small victims can use up all that a role may lose, where one large victim would suffice.
    // Retry, largest first.
    const { clusterTotal } = this.ledger.roles;
    const getShare = ({ quantities }: Allocation) => dominantShare(quantities, clusterTotal);
    allocations.sort((a, b) => getShare(b) - getShare(a));
    for (; allocations.length > 0 && this.examined < EXAMINED_MAX; allocations.shift()) {
      this.examined += allocations.length;
      const others = this.findVictimsAmong(allocations, pool, role, need);
      if (others !== 'spared') return others;
    }
    return undefined;
  }

  /**
   * Returns `spared` if the victims do not suffice and some candidates became protected because of
   * earlier victims.
   */
  private findVictimsAmong(
    allocations: readonly Allocation[],
    pool: ResourcePool,
    role: Role,
    need: Quantities,
  ): readonly Allocation[] | 'spared' | undefined {
    const chosen: Allocation[] = [];
    let isSpared = false;
    for (const allocation of allocations) {
      if (this.fits(pool, role, need)) break;
      if (!this.isPreemptible(allocation, role)) {
        isSpared = true;
        continue;
      }
      this.end(allocation);
      chosen.push(allocation);
    }
    const isEnough = this.fits(pool, role, need);
    const needed: Allocation[] = [];
    for (const allocation of chosen.reverse()) {
      this.restore(allocation);
      if (!isEnough || this.fits(pool, role, need)) continue;
      this.end(allocation);
      needed.push(allocation);
    }
    for (const allocation of needed) this.restore(allocation);
    if (isEnough) return needed.reverse();
    return isSpared ? 'spared' : undefined;
  }

  /**
   * Whether the allocation may be revoked for `role`: below the two roles' common ancestor, `role`
   * must be under its guarantee and the victim's role must not fall under its own.
   */
  private isPreemptible({ account, quantities }: Allocation, role: Role): boolean {
    const { path } = account.role;
    let common = 0;
    while (common < path.length && path[common] === role.path[common]) common++;
    if (!this.isStarvedFrom(role.path.slice(common))) return false;
    return path.slice(common).every((above) => {
      const left = { ...this.getAllocated(above) };
      subtract(left, quantities);
      return !this.guarantees.isBelow(above, left);
    });
  }

  private isStarvedFrom(path: readonly Role[]): boolean {
    return (
      path.some((role) => this.isBelow(role)) &&
      path.every((role) => this.isBelow(role) || !this.guarantees.hasGuarantee(role))
    );
  }

  private isBelow(role: Role): boolean {
    return this.guarantees.isBelow(role, this.getAllocated(role));
  }

  /** The lowest rank is preempted first. */
  private rankVictim(allocation: Allocation): Rank {
    const { account, priority, order } = allocation;
    const { role } = account;
    const use = this.guarantees.getUsage(role, this.getAllocated(role));
    const ofRole = [isOffer(allocation) ? 0 : 1, role.settings.priority, -use];
    return [...ofRole, priority, -account.order, -order];
  }

  /** Prefers fewer tasks, and then those that are first in the victim order. */
  private rankVictims(victims: readonly Allocation[]): Rank {
    const tasks = victims.filter((allocation) => !isOffer(allocation));
    const priority = Math.max(...tasks.map(({ account }) => account.role.settings.priority));
    return [
      priority,
      tasks.length,
      victims.length,
      ...victims.flatMap((one) => this.rankVictim(one)),
    ];
  }

  private fits(pool: ResourcePool, role: Role, need: Quantities): boolean {
    const free = this.getFree(pool);
    for (const name in free) if (free[name]! < (need[name] ?? 0)) return false;
    for (const name in need) if (need[name]! > (free[name] ?? 0)) return false;
    return role.path.every((above) => {
      const maximum = this.ledger.roles.getMaximum(above);
      return (
        maximum === undefined || findExceeded(this.getAllocated(above), need, maximum) === undefined
      );
    });
  }

  private place(pool: ResourcePool, role: Role, need: Quantities, sign: 1 | -1): void {
    const [more, less] = sign === 1 ? [add, subtract] : [subtract, add];
    less(this.getFree(pool), need);
    for (const above of role.path) more(this.getMutableAllocated(above), need);
  }

  private move({ pool, account, quantities }: Allocation, sign: 1 | -1): void {
    const [more, less] = sign === 1 ? [add, subtract] : [subtract, add];
    less(this.getFree(pool), quantities);
    for (const role of account.role.path) more(this.getMutableAllocated(role), quantities);
  }

  private getAllocated(role: Role): Quantities {
    return this.allocated.get(role) ?? role.allocated.quantities;
  }

  private getMutableAllocated(role: Role): Tally {
    let allocated = this.allocated.get(role);
    if (allocated === undefined) {
      allocated = { ...role.allocated.quantities };
      this.allocated.set(role, allocated);
    }
    return allocated;
  }

  /** Negative if the pool is overcommitted. */
  private getFree(pool: ResourcePool): Tally {
    let free = this.freeByPool.get(pool);
    if (free === undefined) {
      free = pool.agent === undefined ? {} : { ...toQuantities(pool.agent.total) };
      subtract(free, toQuantities(pool.allocated));
      this.freeByPool.set(pool, free);
    }
    return free;
  }
}

/** Maximum number of feasible agents that are compared. */
const COMPARED_MAX = 64;
/** Maximum number of allocations that one call examines, which takes a few milliseconds. */
const EXAMINED_MAX = 20_000;

function isOffer({ attempts }: Allocation): boolean {
  return attempts === 0;
}

function findMin<Item>(
  items: Iterable<Item>,
  getRank: (item: Item) => Rank | undefined,
): Item | undefined {
  let first: { item: Item; rank: Rank } | undefined;
  for (const item of items) {
    const rank = getRank(item);
    if (rank !== undefined && (first === undefined || isLess(rank, first.rank)))
      first = { item, rank };
  }
  return first?.item;
}
