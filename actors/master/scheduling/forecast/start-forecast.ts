/**
 * Forecasts when pending requests will start. It places them on paper, those with a backfill
 * reservation first and the others in the policy's current order, each at the first time at which
 * it fits. The allocator never reads the forecast, so it is computed only when somebody asks.
 */

import { Heap } from '#actors/shared/heap.ts';
import type { RequestId } from '#protocol/core/ids.ts';
import { type Quantities, times, toQuantities } from '#protocol/resources/quantities.ts';
import type { Allocator } from '../allocator/allocator.ts';
import type { EquivalenceClass } from '../allocator/equivalence-class.ts';
import type { QueueEntry } from '../allocator/request-queue.ts';
import { computeFinalWithheld, findPlan, UNKNOWN_TIME } from '../backfill/plan.ts';
import { COMPARED_MAX } from '../backfill/reservations.ts';
import { getLimitMs } from '../backfill/run-times.ts';
import type { Allocation, Ledger, ResourcePool } from '../ledger/ledger.ts';
import { Availability } from './availability.ts';

/**
 * Bounds the pause of the master to about 0.1 s. One unit is one search on one agent. Requests
 * that the budget does not reach have no expected start.
 */
const WORK_MAX = 50_000;
/** Each request adds a step to its agent's availability, so searches get longer and longer. */
const STEPS_PER_WORK = 40;
/** A forecast is reused for this long per unit of work, so that polling takes little cpu time. */
const REUSE_MS_PER_WORK = 0.2;
/** A forecast with less work is cheap enough to follow every change. */
const CHEAP_WORK = 500;
/** A forecast with less work is made again for a request that it does not know. */
const MODERATE_WORK = 5_000;
/** Up to this many agents, requests of different lengths look for gaps separately. */
const EXACT_AGENTS_MAX = 256;

/** The forecast for one request. `startMs` is a wall time, or infinity if it is unknown. */
export interface ExpectedStart {
  readonly startMs: number;
  /** One for each rank; none if the start is unknown. */
  readonly pools: readonly ResourcePool[];
}

const UNKNOWN_START: ExpectedStart = { startMs: UNKNOWN_TIME, pools: [] };

export interface StartForecastDeps {
  readonly allocator: Allocator;
  readonly ledger: Ledger;
  readonly clock: { wallMs(): number };
}

export class StartForecast {
  private readonly deps: StartForecastDeps;
  private cached: Simulation | undefined;
  private cachedVersion = 0;
  /** When it was finished. By its start, a slow forecast would be too old for a list's next task. */
  private cachedAtMs = 0;

  constructor(deps: StartForecastDeps) {
    this.deps = deps;
  }

  /**
   * Returns a wall time in ms. Undefined if the request is not pending, cannot run on the current
   * agents, is blocked by a quota, or waits for a task that has neither a time limit nor a history.
   */
  getExpectedStartMs(requestId: RequestId): number | undefined {
    const startMs = this.get(requestId)?.startMs;
    return startMs === UNKNOWN_TIME ? undefined : startMs;
  }

  /** Undefined if the request is not pending, lacks more than free resources, or is too far back. */
  get(requestId: RequestId): ExpectedStart | undefined {
    const { allocator, clock } = this.deps;
    if (allocator.getPending(requestId) === undefined) return undefined;
    const nowMs = clock.wallMs();
    if (this.cached === undefined || !this.isFresh(this.cached, requestId, nowMs)) {
      this.cached = new Simulation(this.deps, nowMs);
      this.cachedVersion = allocator.version;
      this.cachedAtMs = clock.wallMs();
    }
    return this.cached.getStart(requestId, nowMs);
  }

  /** Like `get`, for the request of a dry run, which must not appear in the shared forecast. */
  getUncached(requestId: RequestId): ExpectedStart | undefined {
    const nowMs = this.deps.clock.wallMs();
    return new Simulation(this.deps, nowMs, requestId).getStart(requestId, nowMs);
  }

  private isFresh(simulation: Simulation, requestId: RequestId, nowMs: number): boolean {
    const { work, starts } = simulation;
    // The wall clock may have been set back.
    const ageMs = Math.abs(nowMs - this.cachedAtMs);
    const reuseMs = work * REUSE_MS_PER_WORK;
    if (this.cachedVersion === this.deps.allocator.version) return ageMs < Math.max(1_000, reuseMs);
    // The queue has changed. A cheap forecast is made again at once, and an expensive one is reused
    // for a time that grows with its cost.
    return ageMs < reuseMs && work >= (starts.has(requestId) ? CHEAP_WORK : MODERATE_WORK);
  }
}

/** A pool, with a time before which no further request of some class can start in it. */
interface Opening {
  readonly pool: ResourcePool;
  readonly fromMs: number;
}

/** As in the allocator, a request needs a gap as long as its time limit, however soon it leaves it. */
interface Duration {
  readonly limitMs: number;
  /** The predicted run time. */
  readonly runMs: number;
}

class Simulation {
  readonly starts = new Map<RequestId, ExpectedStart>();
  work = 0;
  private readonly nowMs: number;
  private readonly deps: StartForecastDeps;
  private readonly availabilities = new Map<ResourcePool, Availability>();
  /** By `getSearchKey`. */
  private readonly openings = new Map<string, Heap<Opening>>();
  /** By `getSearchKey`: a request has no known start, so neither have the later ones. */
  private readonly blocked = new Set<string>();
  private readonly agents: readonly ResourcePool[];
  private hasWithheld = false;
  private readonly getEndMs = (allocation: Allocation) =>
    this.deps.allocator.runTimes.estimateEndMs(allocation, this.nowMs);
  private readonly chargeSteps = (steps: number) => {
    this.work += steps / STEPS_PER_WORK;
  };

  /** Ends early with the request `lastId`. */
  constructor(deps: StartForecastDeps, nowMs: number, lastId?: RequestId) {
    this.deps = deps;
    this.nowMs = nowMs;
    this.agents = [...deps.ledger.openAgents()];
    const { allocator } = deps;
    let fromMs = nowMs;
    for (const entry of allocator.queries.listInServiceOrder()) {
      if (++this.work > WORK_MAX) break;
      const { requestId } = entry.request;
      const start = fromMs === UNKNOWN_TIME ? UNKNOWN_START : this.schedule(entry, fromMs);
      if (this.work <= WORK_MAX) this.starts.set(requestId, start);
      if (requestId === lastId) break;
      if (allocator.isStrict) fromMs = start.startMs;
    }
    this.availabilities.clear();
    this.openings.clear();
  }

  getStart(requestId: RequestId, nowMs: number): ExpectedStart | undefined {
    const start = this.starts.get(requestId);
    return start && { ...start, startMs: Math.round(Math.max(start.startMs, nowMs)) };
  }

  private schedule(entry: QueueEntry, fromMs: number): ExpectedStart {
    const { requestClass } = entry.group;
    const duration = {
      limitMs: getLimitMs(entry.request),
      runMs: this.deps.allocator.runTimes.estimateMs(entry.request),
    };
    const key = this.getSearchKey(requestClass, duration.limitMs);
    if (this.blocked.has(key)) return UNKNOWN_START;
    const start =
      requestClass.gang.ranks === 1
        ? this.scheduleSingle(requestClass, this.getOpenings(key, requestClass), fromMs, duration)
        : this.scheduleGang(requestClass, fromMs, duration);
    if (start !== UNKNOWN_START) return start;
    this.blocked.add(key);
    this.withhold(entry);
    return start;
  }

  /**
   * Requests with one key share their search: a gap that is too short for one is not tried for the
   * next. So their lengths must be alike, as far as the budget allows.
   */
  private getSearchKey({ key }: EquivalenceClass, limitMs: number): string {
    const isExact = this.agents.length <= EXACT_AGENTS_MAX || limitMs === UNKNOWN_TIME;
    return `${isExact ? Math.round(4 * Math.log2(limitMs)) : ''} ${key}`;
  }

  /**
   * A reservation with an unknown start holds back the requests that may never end. The first
   * request with such a start gets its reservation as soon as another would overtake it.
   */
  private withhold({ request, group: { requestClass } }: QueueEntry): void {
    const { nowMs, getEndMs } = this;
    let plan = this.deps.allocator.reservations.find(request)?.plan;
    if (plan === undefined && !this.hasWithheld)
      plan = findPlan(
        { demand: requestClass, nowMs, getEndMs, getEarlierNeeds: () => ({}) },
        this.listPools(requestClass).slice(0, COMPARED_MAX + requestClass.gang.ranks),
      );
    this.hasWithheld = true;
    // The agent may have closed since the allocator last planned this reservation.
    for (const [pool, claim] of plan?.claims ?? [])
      if (pool.agent !== undefined)
        this.getAvailability(pool).withhold(computeFinalWithheld(pool, claim, getEndMs));
  }

  /** Openings only move later, so a heap that is corrected on demand finds the earliest. */
  private scheduleSingle(
    requestClass: EquivalenceClass,
    openings: Heap<Opening>,
    fromMs: number,
    { limitMs, runMs }: Duration,
  ): ExpectedStart {
    for (let opening = openings.pop(); opening !== undefined; opening = openings.pop()) {
      const { pool } = opening;
      const needed = getNeeded(requestClass, pool, 1);
      const availability = this.getAvailability(pool);
      const startMs = availability.findStart(needed, Math.max(fromMs, opening.fromMs), limitMs);
      this.work += 1;
      if (startMs === UNKNOWN_TIME) continue;
      const isEarliest = startMs <= Math.max(fromMs, openings.first?.fromMs ?? UNKNOWN_TIME);
      openings.push({ pool, fromMs: startMs });
      if (!isEarliest) continue;
      availability.take(needed, startMs, runMs);
      return { startMs, pools: [pool] };
    }
    return UNKNOWN_START;
  }

  /** Advances the time until enough agents are free at once. */
  private scheduleGang(
    requestClass: EquivalenceClass,
    fromMs: number,
    { limitMs, runMs }: Duration,
  ): ExpectedStart {
    const pools = this.listPools(requestClass);
    const ranksMax = Math.min(requestClass.gang.perAgent, requestClass.gang.ranks);
    for (let startMs = fromMs; startMs !== UNKNOWN_TIME && this.work <= WORK_MAX;) {
      let nextMs = UNKNOWN_TIME;
      const ranks = requestClass.placeOn(pools, (pool) => {
        const availability = this.getAvailability(pool);
        for (let count = 0; count < ranksMax; count++) {
          this.work += 1;
          const needed = getNeeded(requestClass, pool, count + 1);
          const fitsMs = availability.findStart(needed, startMs, limitMs);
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
      return { startMs, pools: ranks };
    }
    return UNKNOWN_START;
  }

  private getOpenings(key: string, requestClass: EquivalenceClass): Heap<Opening> {
    return this.openings.getOrInsertComputed(key, () => {
      const openings = new Heap<Opening>((a, b) => a.fromMs < b.fromMs);
      for (const pool of this.listPools(requestClass)) openings.push({ pool, fromMs: this.nowMs });
      return openings;
    });
  }

  private getAvailability(pool: ResourcePool): Availability {
    return this.availabilities.getOrInsertComputed(
      pool,
      () => new Availability(pool, this.nowMs, this.getEndMs, this.chargeSteps),
    );
  }

  private listPools(requestClass: EquivalenceClass): readonly ResourcePool[] {
    // Testing an agent costs far less than a search on it.
    this.work += this.agents.length / 10;
    return this.agents.filter((pool) => requestClass.fitsWhenFree(pool));
  }
}

/** An exclusive request takes all cpus and memory of an agent. */
function getNeeded(requestClass: EquivalenceClass, pool: ResourcePool, ranks: number): Quantities {
  const needed = times(requestClass.getRankResources(pool).quantities, ranks);
  if (!requestClass.isExclusive) return needed;
  const { cpus, mem } = toQuantities(pool.agent!.total);
  return { ...needed, cpus: Math.max(cpus, needed.cpus), mem: Math.max(mem, needed.mem) };
}
