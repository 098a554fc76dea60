/**
 * Plans preemptions. Normally a role loses only what leaves it its guarantee. That alone would let
 * one large task keep another role's guarantee forever. So as a last resort, a request that lies
 * wholly within an explicit guarantee is *entitled* to more: to any allocation of a role that holds
 * more than its guarantee, or that has no explicit one. The victim cannot retaliate, because what
 * lies within a guarantee is never revoked.
 *
 * Instances of services are victims only if batch work does not suffice in either way.
 */

import { resolveDefaults } from '#protocol/resources/defaults.ts';
import {
  add,
  dominantShare,
  findExceeded,
  type Quantities,
  subtract,
  type Tally,
  times,
  toQuantities,
} from '#protocol/resources/quantities.ts';
import type { Allocation, Ledger, ResourcePool } from '../ledger/ledger.ts';
import { SINGLE_RANK } from '../placement/gang.ts';
import type { PendingRequest } from '../placement/request.ts';
import { isLess, type Rank } from '../policies/contract.ts';
import { type Guarantees, isWithinGuarantee } from '../policies/guarantees.ts';
import type { AllocationTotal, Role } from '../roles/role.ts';

/** A demand that is blocked only by a lack of free resources. */
export interface BlockedDemand {
  readonly role: Role;
  /** Undefined for an offer-based framework, for which only offers are revoked. */
  readonly request: PendingRequest | undefined;
  /** The number of equivalent requests, including this one. */
  readonly count: number;
  /** Whether the request could run on the agent if enough were free. */
  readonly isFeasible: (pool: ResourcePool) => boolean;
  /** Returns what one rank lacks in the pool. Default: all that it requests. */
  readonly getNeed?: (pool: ResourcePool) => Quantities;
  /** Lets this many of the requests go before all others of their queue. */
  readonly nominate?: (count: number) => void;
}

export interface InstanceRules {
  /** Whether instances of services may be victims now. Default: true. */
  readonly mayTakeInstances?: boolean;
  /** Instances with a higher cost, which is 0 or more, are preempted later. */
  readonly getInstanceCost?: (allocation: Allocation) => number;
}

/** The planned placement of one rank, and its victims. */
interface PlannedRank {
  readonly victims: readonly Allocation[];
  readonly pool: ResourcePool;
  readonly need: Quantities;
}

/** A simulation of the ledger after all planned preemptions and placements. */
export class PreemptionPlan {
  /** See `Roles.reclaiming`. */
  readonly reclaiming = new Set<AllocationTotal>();
  /** Whether instances may still become victims. One demand at a time gets that far. */
  mayTakeInstances: boolean;
  /** Number of pools and allocations examined, which bounds the cost of one call. */
  private examined = 0;
  private examinedForPromotions = 0;
  private isLastResort = false;
  private takesInstances = false;
  private readonly ledger: Ledger;
  private readonly guarantees: Guarantees;
  private readonly getInstanceCost: (allocation: Allocation) => number;
  private readonly ended = new Set<Allocation>();
  /** Copy-on-write: only the roles and pools that the plan changes. */
  private readonly allocated = new Map<Role, Tally>();
  private readonly freeByPool = new Map<ResourcePool, Tally>();
  /** Pools with confirmed victims, which may free more than was needed. */
  private readonly changed = new Set<ResourcePool>();

  constructor(
    ledger: Ledger,
    guarantees: Guarantees,
    { mayTakeInstances = true, getInstanceCost = () => 0 }: InstanceRules = {},
  ) {
    this.ledger = ledger;
    this.guarantees = guarantees;
    this.mayTakeInstances = mayTakeInstances;
    this.getInstanceCost = getInstanceCost;
  }

  /** The last resort has a budget of its own, since the first search may use up all of its. */
  get isOverBudget(): boolean {
    return this.examined >= (this.isLastResort ? 2 : 1) * EXAMINED_MAX;
  }

  /**
   * Whether the demand is entitled, or its role or an ancestor is below its guarantee, as are all
   * roles with a guarantee between the two.
   */
  hasClaim(demand: BlockedDemand): boolean {
    const { path } = demand.role;
    return (
      path.some((_, index) => this.isStarvedFrom(path.slice(index))) || this.isEntitled(demand)
    );
  }

  isEntitled(demand: BlockedDemand): boolean {
    const { request } = demand;
    const { path } = demand.role;
    if (!path.some(hasExplicitGuarantee)) return false;
    const need = request && times(toQuantities(request.resources), request.gang?.ranks ?? 1);
    return path.some((_, index) => this.isEntitledFrom(path.slice(index), need));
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
    if (demand.request?.promotes === undefined) return this.serveDemand(demand);
    // A promotion is the request of a task on lent cpus for an allocation on its agent. Every agent
    // may have some that cannot be served, and they would use up the budget of the other requests.
    // So they have a budget of their own.
    if (this.examinedForPromotions >= EXAMINED_MAX) return undefined;
    const before = this.examined;
    const victims = this.serveDemand(demand);
    this.examinedForPromotions += this.examined - before;
    this.examined = before;
    return victims;
  }

  private serveDemand(demand: BlockedDemand): readonly Allocation[] | undefined {
    let victims = this.serveByEitherRule(demand);
    const hasInstances = !this.guarantees.onlyOffers && this.ledger.instances.changes > 0;
    // A search that has run out of budget may have missed batch work.
    if (victims === undefined && hasInstances && this.mayTakeInstances && !this.isOverBudget) {
      this.takesInstances = true;
      victims = this.serveByEitherRule(demand);
      this.takesInstances = false;
      if (victims?.some(({ isInstance }) => isInstance)) this.mayTakeInstances = false;
    }
    if (victims === undefined) return undefined;
    this.reclaiming.add(demand.role.own);
    for (const { allocated } of demand.role.path) this.reclaiming.add(allocated);
    return victims;
  }

  private serveByEitherRule(demand: BlockedDemand): readonly Allocation[] | undefined {
    let victims = this.serveRanks(demand);
    if (victims === undefined && this.isEntitled(demand)) {
      this.isLastResort = true;
      victims = this.serveRanks(demand);
      this.isLastResort = false;
    }
    return victims;
  }

  private serveRanks(demand: BlockedDemand): readonly Allocation[] | undefined {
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
    const needOn = (pool: ResourcePool) =>
      demand.getNeed?.(pool) ??
      (request && toQuantities(resolveDefaults(pool.agent!.total, request)));
    for (const pool of this.changed) {
      this.examined += SKIPPED_POOL_COST;
      const need = demand.isFeasible(pool) ? needOn(pool) : undefined;
      if (need === undefined || !this.fits(pool, role, need)) continue;
      this.place(pool, role, need, 1);
      return { victims: [], pool, need };
    }
    const found: { pool: ResourcePool; victims: readonly Allocation[]; rank: Rank }[] = [];
    for (const pool of request?.promotes ? [request.promotes.pool] : this.ledger.all()) {
      if (this.isOverBudget || found.length === COMPARED_MAX) break;
      this.examined += SKIPPED_POOL_COST;
      if (!demand.isFeasible(pool)) continue;
      const victims = this.findVictims(pool, role, needOn(pool));
      if (victims !== undefined) found.push({ pool, victims, rank: this.rankVictims(victims) });
    }
    const best = findMin(found, ({ rank }) => rank);
    if (best === undefined) return undefined;
    for (const allocation of best.victims) this.confirmVictim(allocation);
    const { pool, victims } = best;
    // An offer-based framework states no need. We assume that it takes the one offer that it
    // revokes.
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
      .filter(({ isInstance }) => !isInstance || this.takesInstances)
      .filter((allocation) => isOffer(allocation) || (!onlyOffers && need !== undefined))
      .filter(
        (allocation) => !this.ended.has(allocation) && this.isPreemptible(allocation, role, need),
      )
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
    for (; allocations.length > 0 && !this.isOverBudget; allocations.shift()) {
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
      if (!this.isPreemptible(allocation, role, need)) {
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
   * Whether the allocation may be revoked for `role`. Only the roles below the two roles' common
   * ancestor are compared. `need` is undefined for an offer-based framework.
   */
  private isPreemptible(
    { account, quantities }: Allocation,
    role: Role,
    need: Quantities | undefined,
  ): boolean {
    const { path } = account.role;
    let common = 0;
    while (common < path.length && path[common] === role.path[common]) common++;
    const [claimants, losers] = [role.path.slice(common), path.slice(common)];
    const isProtected = (loser: Role) =>
      this.guarantees.hasGuarantee(loser) &&
      isWithinGuarantee(this.ledger.roles, loser, this.getAllocated(loser), quantities);
    if (this.isLastResort) {
      if (!this.isEntitledFrom(claimants, need)) return false;
      const isOutranked = hasExplicitGuarantee(claimants[0]!) && !losers.some(hasExplicitGuarantee);
      // An offer has no fixed size, so two roles with guarantees would take it from each other.
      return isOutranked || (need !== undefined && !losers.some(isProtected));
    }
    if (!this.isStarvedFrom(claimants)) return false;
    return losers.every((loser) => {
      const left = { ...this.getAllocated(loser) };
      subtract(left, quantities);
      return !this.guarantees.isBelow(loser, left) && !isProtected(loser);
    });
  }

  private isEntitledFrom(path: readonly Role[], need: Quantities | undefined): boolean {
    if (!path.some(hasExplicitGuarantee)) return false;
    if (need === undefined) return this.isStarvedFrom(path);
    return path.every((role) => {
      if (!this.guarantees.hasGuarantee(role)) return true;
      const held = { ...this.getAllocated(role) };
      add(held, need);
      return isWithinGuarantee(this.ledger.roles, role, held, need);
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
    const kind = allocation.isInstance
      ? 2 + this.getInstanceCost(allocation)
      : isOffer(allocation)
        ? 0
        : 1;
    return [kind, role.settings.priority, -use, priority, -account.order, -order];
  }

  /** Prefers cheaper and fewer service instances, then fewer tasks, and then the first in the victim order. */
  private rankVictims(victims: readonly Allocation[]): Rank {
    const tasks = victims.filter((allocation) => !isOffer(allocation));
    const priority = Math.max(...tasks.map(({ account }) => account.role.settings.priority));
    const costs = tasks.filter(({ isInstance }) => isInstance).map(this.getInstanceCost);
    return [
      Math.max(0, ...costs),
      costs.length,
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
    return this.allocated.getOrInsertComputed(role, () => ({ ...role.allocated.quantities }));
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
/** A pool that is only tested for feasibility counts as this much of an allocation. */
const SKIPPED_POOL_COST = 0.1;

function hasExplicitGuarantee({ settings }: Role): boolean {
  return settings.guarantee !== undefined;
}

export function isOffer({ attempts, isInstance }: Allocation): boolean {
  return attempts === 0 && !isInstance;
}

export function findMin<Item>(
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
