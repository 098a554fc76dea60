/**
 * Plans a backfill reservation: when and where a waiting request can start, and which of the
 * resources that are free now it will need then. Times are wall times in ms; infinity means
 * "unknown", because a task without a time limit must end first.
 */
import {
  add,
  countFitting,
  type Quantities,
  subtract,
  type Tally,
  times,
  toQuantities,
} from '#protocol/resources/quantities.ts';
import type { Gang } from '#protocol/tasks/task-request.ts';
import type { Allocation, ResourcePool } from '../ledger/ledger.ts';
import { getFreeFraction } from '../placement/preference.ts';

/** What backfill needs to know about a request. Its equivalence class implements this. */
export interface Demand {
  readonly gang: Gang;
  readonly isExclusive: boolean;
  getRankResources(pool: ResourcePool): { readonly quantities: Quantities };
  /** Whether a rank could run in the pool once the current tasks have ended. */
  fitsWhenFree(pool: ResourcePool): boolean;
  /** Returns one of the pools per rank, in their order; undefined unless all ranks fit. */
  placeOn(
    pools: Iterable<ResourcePool>,
    countRanks: (pool: ResourcePool) => number,
  ): readonly ResourcePool[] | undefined;
}

/** The part of a reservation that is on one agent. */
export interface Claim {
  /** What the request needs here, together with the earlier reservations. */
  readonly needed: Quantities;
  /** The part of `needed` that running tasks will not release in time. */
  readonly withheld: Quantities;
  /** The names of the resources that become free last. */
  readonly bottlenecks: readonly string[];
}

export interface Plan {
  readonly startMs: number;
  readonly claims: ReadonlyMap<ResourcePool, Claim>;
}

export interface PlanInput {
  readonly demand: Demand;
  readonly nowMs: number;
  readonly getEndMs: (allocation: Allocation) => number;
  /** Returns what earlier reservations need in the pool. */
  readonly getEarlierNeeds: (pool: ResourcePool) => Quantities;
}

export const UNKNOWN_TIME = Number.POSITIVE_INFINITY;

/** Returns the earliest plan on these pools; undefined if the request will never fit on them. */
export function findPlan(input: PlanInput, pools: Iterable<ResourcePool>): Plan | undefined {
  const { demand } = input;
  const fitTimes = new Map<ResourcePool, readonly number[]>();
  for (const pool of pools) {
    const found = demand.fitsWhenFree(pool) ? listFitTimes(input, pool) : [];
    if (found.length > 0) fitTimes.set(pool, found);
  }
  const allTimes = [...fitTimes.values()].flat().sort(compareTimes);
  // The first of these times succeeds, unless a spread constraint rules out some of the agents.
  for (const startMs of new Set(allTimes.slice(demand.gang.ranks - 1))) {
    const listTimes = (pool: ResourcePool) => fitTimes.get(pool)!.filter((ms) => ms <= startMs);
    const usable = [...fitTimes.keys()].filter((pool) => fitTimes.get(pool)![0]! <= startMs);
    const getFirstMs = (pool: ResourcePool) => fitTimes.get(pool)![0]!;
    // With a known start, the agents that become free last are reserved, so that the idle ones
    // remain available. Otherwise those that are closest to fitting are the best guess.
    usable.sort(
      startMs === UNKNOWN_TIME
        ? (a, b) =>
            compareTimes(getFirstMs(a), getFirstMs(b)) || getFreeFraction(b) - getFreeFraction(a)
        : (a, b) => getFirstMs(b) - getFirstMs(a),
    );
    const ranks = demand.placeOn(usable, (pool) => listTimes(pool).length);
    if (ranks === undefined) continue;
    const claims = new Map<ResourcePool, Claim>();
    for (const [pool, { length }] of Map.groupBy(ranks, (pool) => pool)) {
      const readyMs = startMs === UNKNOWN_TIME ? listTimes(pool)[length - 1]! : startMs;
      claims.set(pool, buildClaim(input, pool, length, readyMs));
    }
    return { startMs, claims };
  }
  return undefined;
}

/** Returns a plan that admits no other request to these pools. */
export function holdWholeAgents(pools: readonly ResourcePool[]): Plan {
  return { startMs: 0, claims: new Map(pools.map((pool) => [pool, claimWholeAgent(pool)])) };
}

function claimWholeAgent({ agent }: ResourcePool): Claim {
  const total = toQuantities(agent!.total);
  return { needed: total, withheld: total, bottlenecks: ['cpus', 'mem'] };
}

/** Returns the time at which the first rank fits in the pool, then the second, and so on. */
function listFitTimes(input: PlanInput, pool: ResourcePool): readonly number[] {
  const { demand, nowMs, getEndMs, getEarlierNeeds } = input;
  const rank = demand.getRankResources(pool).quantities;
  const ranksMax = Math.min(demand.gang.perAgent, demand.gang.ranks);
  const available: Tally = toQuantities(pool.agent!.total);
  subtract(available, toQuantities(pool.allocated));
  subtract(available, getEarlierNeeds(pool));
  const releases = Array.from(pool.allocations, (one) => ({ one, atMs: getEndMs(one) }));
  releases.sort((a, b) => compareTimes(b.atMs, a.atMs));
  const fitTimes: number[] = [];
  for (let atMs = nowMs; ;) {
    const count = demand.isExclusive && releases.length > 0 ? 0 : countFitting(available, rank);
    while (fitTimes.length < Math.min(count, ranksMax)) fitTimes.push(atMs);
    const release = releases.pop();
    if (release === undefined || fitTimes.length === ranksMax) return fitTimes;
    add(available, release.one.quantities);
    atMs = release.atMs;
  }
}

/** `readyMs` is the time by which the pool must have the resources. */
function buildClaim(input: PlanInput, pool: ResourcePool, ranks: number, readyMs: number): Claim {
  const { demand, getEndMs, getEarlierNeeds } = input;
  if (demand.isExclusive) return claimWholeAgent(pool);
  const needed: Tally = { ...times(demand.getRankResources(pool).quantities, ranks) };
  add(needed, getEarlierNeeds(pool));
  const free = toQuantities(pool.free);
  const availableBefore: Tally = { ...free };
  let released: Tally = {};
  for (const allocation of pool.allocations) {
    const endMs = getEndMs(allocation);
    if (endMs < readyMs) add(availableBefore, allocation.quantities);
    if (endMs <= readyMs) add(released, allocation.quantities);
  }
  if (readyMs === UNKNOWN_TIME)
    released = computeCertainRelease([...pool.allocations], needed, free);
  const bottlenecks = Object.keys(needed).filter(
    (name) => needed[name]! > (availableBefore[name] ?? 0),
  );
  return { needed, withheld: computeShortage(needed, released), bottlenecks };
}

/** Returns what a claim with an unknown start withholds once the tasks with known ends are over. */
export function computeFinalWithheld(
  pool: ResourcePool,
  { needed }: Claim,
  getEndMs: PlanInput['getEndMs'],
): Quantities {
  const endless = [...pool.allocations].filter((one) => getEndMs(one) === UNKNOWN_TIME);
  const free: Tally = toQuantities(pool.agent!.total);
  for (const { quantities } of endless) subtract(free, quantities);
  return computeShortage(needed, computeCertainRelease(endless, needed, free));
}

function computeShortage(needed: Quantities, released: Quantities): Quantities {
  const shortage: Tally = {};
  for (const name in needed) shortage[name] = Math.max(0, needed[name]! - (released[name] ?? 0));
  return shortage;
}

/**
 * Returns a lower bound on what is released before `needed` fits, in whatever order the tasks end.
 * For example, a missing GPU returns only together with the cpus of a task that holds one.
 */
function computeCertainRelease(
  running: readonly Allocation[],
  needed: Quantities,
  free: Quantities,
): Tally {
  const released: Tally = {};
  for (const scarce in needed) {
    const missing = needed[scarce]! - (free[scarce] ?? 0);
    if (missing <= 0) continue;
    const holders = running.filter(({ quantities }) => (quantities[scarce] ?? 0) > 0);
    // For example, the agent is overcommitted. Even a resource that no task holds is not free then.
    if (holders.length === 0) continue;
    for (const name in needed) {
      let [smallest, lowestRatio] = [Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY];
      for (const { quantities } of holders) {
        const amount = quantities[name] ?? 0;
        smallest = Math.min(smallest, amount);
        lowestRatio = Math.min(lowestRatio, amount / quantities[scarce]!);
      }
      released[name] = Math.max(released[name] ?? 0, smallest, Math.floor(missing * lowestRatio));
    }
  }
  return released;
}

/** Subtraction would give NaN for two unknown times. */
export function compareTimes(a: number, b: number): number {
  return a === b ? 0 : a < b ? -1 : 1;
}
