/**
 * Forecasts when pending requests will start. It places them on paper, those with a backfill
 * reservation first and the others in the policy's current order, each at the first time at which
 * it fits. The allocator never reads the forecast, so it is computed only when somebody asks.
 */
import type { RequestId } from '../../../../protocol/core/ids.ts';
import { type Quantities, times, toQuantities } from '../../../../protocol/resources/quantities.ts';
import type { Allocator } from '../allocator/allocator.ts';
import type { EquivalenceClass } from '../allocator/equivalence-class.ts';
import { Heap } from '../allocator/heap.ts';
import type { QueueEntry } from '../allocator/request-queue.ts';
import { UNKNOWN_TIME } from '../backfill/plan.ts';
import type { Ledger, ResourcePool } from '../ledger/ledger.ts';
import { Availability } from './availability.ts';

/**
 * Bounds the pause of the master to about 0.1 s. One unit is one search on one agent. Requests
 * that the budget does not reach have no expected start.
 */
const WORK_MAX = 50_000;
/** A forecast is reused for this long per unit of work, so that polling takes little cpu time. */
const REUSE_MS_PER_WORK = 0.2;

export interface StartForecastDeps {
  readonly allocator: Allocator;
  readonly ledger: Ledger;
  readonly clock: { wallMs(): number };
}

export class StartForecast {
  private readonly deps: StartForecastDeps;
  private cached: Simulation | undefined;
  private cachedVersion = 0;

  constructor(deps: StartForecastDeps) {
    this.deps = deps;
  }

  /**
   * Returns a wall time in ms. Undefined if the request is not pending, cannot run on the current
   * agents, is blocked by a quota, or waits for a task that has neither a time limit nor a history.
   */
  getExpectedStartMs(requestId: RequestId): number | undefined {
    const startMs = this.getStartMs(requestId);
    return startMs === UNKNOWN_TIME ? undefined : startMs;
  }

  /** Whether the request waits for a task that has neither a time limit nor a history. */
  waitsForUnknownEnd(requestId: RequestId): boolean {
    return this.getStartMs(requestId) === UNKNOWN_TIME;
  }

  private getStartMs(requestId: RequestId): number | undefined {
    const { allocator, clock } = this.deps;
    if (allocator.getPending(requestId) === undefined) return undefined;
    const nowMs = clock.wallMs();
    if (this.cached === undefined || !this.isFresh(this.cached, nowMs)) {
      this.cached = new Simulation(this.deps, nowMs);
      this.cachedVersion = allocator.version;
    }
    const startMs = this.cached.starts.get(requestId);
    return startMs === undefined ? undefined : Math.round(Math.max(startMs, nowMs));
  }

  private isFresh({ nowMs: madeAtMs, work }: Simulation, nowMs: number): boolean {
    const reuseMs = work * REUSE_MS_PER_WORK;
    const isUnchanged = this.cachedVersion === this.deps.allocator.version;
    // A small forecast is cheap enough to follow every change.
    const ageMaxMs = isUnchanged ? Math.max(1_000, reuseMs) : reuseMs < 1_000 ? 0 : reuseMs;
    return Math.abs(nowMs - madeAtMs) < ageMaxMs;
  }
}

/** A pool, with a time before which no further request of some class can start in it. */
interface Opening {
  readonly pool: ResourcePool;
  readonly fromMs: number;
}

class Simulation {
  readonly starts = new Map<RequestId, number>();
  readonly nowMs: number;
  work = 0;
  private readonly deps: StartForecastDeps;
  private readonly availabilities = new Map<ResourcePool, Availability>();
  private readonly openings = new Map<EquivalenceClass, Heap<Opening>>();
  /** Classes whose next request has no known start. Neither have their later requests. */
  private readonly blocked = new Set<EquivalenceClass>();

  constructor(deps: StartForecastDeps, nowMs: number) {
    this.deps = deps;
    this.nowMs = nowMs;
    const { allocator } = deps;
    let fromMs = nowMs;
    for (const entry of allocator.listInServiceOrder()) {
      if (++this.work > WORK_MAX) break;
      const startMs = fromMs === UNKNOWN_TIME ? fromMs : this.schedule(entry, fromMs);
      if (this.work <= WORK_MAX) this.starts.set(entry.request.requestId, startMs);
      if (allocator.isStrict) fromMs = startMs;
    }
    this.availabilities.clear();
    this.openings.clear();
  }

  private schedule({ request, group: { requestClass } }: QueueEntry, fromMs: number): number {
    if (this.blocked.has(requestClass)) return UNKNOWN_TIME;
    const runMs = this.deps.allocator.runTimes.estimateMs(request);
    const startMs =
      requestClass.gang.ranks === 1
        ? this.scheduleSingle(requestClass, fromMs, runMs)
        : this.scheduleGang(requestClass, fromMs, runMs);
    if (startMs === UNKNOWN_TIME && runMs === UNKNOWN_TIME) this.blocked.add(requestClass);
    return startMs;
  }

  /** Openings only move later, so a heap that is corrected on demand finds the earliest. */
  private scheduleSingle(requestClass: EquivalenceClass, fromMs: number, runMs: number): number {
    const openings = this.getOpenings(requestClass);
    for (let opening = openings.pop(); opening !== undefined; opening = openings.pop()) {
      const { pool } = opening;
      const needed = getNeeded(requestClass, pool, 1);
      const availability = this.getAvailability(pool);
      const startMs = availability.findStart(needed, Math.max(fromMs, opening.fromMs), runMs);
      this.work += 1;
      if (startMs === UNKNOWN_TIME) continue;
      const isEarliest = startMs <= Math.max(fromMs, openings.first?.fromMs ?? UNKNOWN_TIME);
      openings.push({ pool, fromMs: startMs });
      if (!isEarliest) continue;
      availability.take(needed, startMs, runMs);
      return startMs;
    }
    return UNKNOWN_TIME;
  }

  /** Advances the time until enough agents are free at once. */
  private scheduleGang(requestClass: EquivalenceClass, fromMs: number, runMs: number): number {
    const pools = this.listPools(requestClass);
    const ranksMax = Math.min(requestClass.gang.perAgent, requestClass.gang.ranks);
    for (let startMs = fromMs; startMs !== UNKNOWN_TIME && this.work <= WORK_MAX; ) {
      let nextMs = UNKNOWN_TIME;
      const ranks = requestClass.placeOn(pools, (pool) => {
        const availability = this.getAvailability(pool);
        for (let count = 0; count < ranksMax; count++) {
          this.work += 1;
          const needed = getNeeded(requestClass, pool, count + 1);
          const fitsMs = availability.findStart(needed, startMs, runMs);
          if (fitsMs === startMs) continue;
          nextMs = Math.min(nextMs, fitsMs);
          return count;
        }
        return ranksMax;
      });
      if (ranks === undefined) {
        startMs = nextMs;
        continue;
      }
      for (const [pool, { length }] of Map.groupBy(ranks, (pool) => pool))
        this.getAvailability(pool).take(getNeeded(requestClass, pool, length), startMs, runMs);
      return startMs;
    }
    return UNKNOWN_TIME;
  }

  private getOpenings(requestClass: EquivalenceClass): Heap<Opening> {
    return getOrInsert(this.openings, requestClass, () => {
      const openings = new Heap<Opening>((a, b) => a.fromMs < b.fromMs);
      for (const pool of this.listPools(requestClass)) openings.push({ pool, fromMs: this.nowMs });
      return openings;
    });
  }

  private getAvailability(pool: ResourcePool): Availability {
    return getOrInsert(this.availabilities, pool, () => {
      const { runTimes } = this.deps.allocator;
      return new Availability(pool, this.nowMs, (one) => runTimes.estimateEndMs(one, this.nowMs));
    });
  }

  private listPools(requestClass: EquivalenceClass): readonly ResourcePool[] {
    const pools = [...this.deps.ledger.openAgents()];
    // Testing an agent costs far less than a search on it.
    this.work += pools.length / 10;
    return pools.filter((pool) => requestClass.fitsWhenFree(pool));
  }
}

/** An exclusive request takes all cpus and memory of an agent. */
function getNeeded(requestClass: EquivalenceClass, pool: ResourcePool, ranks: number): Quantities {
  const needed = times(requestClass.getRankResources(pool).quantities, ranks);
  if (!requestClass.isExclusive) return needed;
  const { cpus, mem } = toQuantities(pool.agent!.total);
  return { ...needed, cpus: Math.max(cpus, needed.cpus), mem: Math.max(mem, needed.mem) };
}

function getOrInsert<Key, Value>(map: Map<Key, Value>, key: Key, create: () => Value): Value {
  let value = map.get(key);
  if (value === undefined) {
    value = create();
    map.set(key, value);
  }
  return value;
}
