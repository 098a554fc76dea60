/**
 * The backfill reservations (docs/design/scheduling.md#reservations). A reservation withholds from
 * other requests only those free resources that its request will need at its start, and only from
 * requests that would still run then. As in EASY backfilling (Lifka 1995), one request of those
 * that wait for the same resources has a reservation. One that waits for other resources or agents
 * gets its own.
 *
 * Plans and admissions use only time limits, so that a wrong prediction cannot delay a reservation.
 *
 * The reservation of a service's instance withholds all that it needs, from tasks of any length. Tasks
 * usually end before their time limits, and the instance must start then.
 */

import type { AgentId } from '#protocol/core/ids.ts';
import { listGpuModelResources } from '#protocol/resources/gpu-models.ts';
import { inUnits, type Quantities } from '#protocol/resources/quantities.ts';
import {
  countPorts,
  getAmount,
  type ResourceRequest,
  type Resources,
  subtractResources,
  takeRequested,
} from '#protocol/resources/resources.ts';
import type { Allocation, Ledger, ResourcePool } from '../ledger/ledger.ts';
import type { PendingRequest } from '../placement/request.ts';
import type { Candidates } from '../placement/search.ts';
import { type Demand, findPlan, holdWholeAgents, type Plan, UNKNOWN_TIME } from './plan.ts';
import { getLimitEndMs, getLimitMs } from './run-times.ts';

export const RESERVATIONS_MAX = 8;
/** Instances leave the other half to batch work. */
const INSTANCE_RESERVATIONS_MAX = RESERVATIONS_MAX / 2;
/** Maximum number of agents that are compared, beyond one for each rank. */
export const COMPARED_MAX = 256;
/** Plans age, because tasks on other agents end early. */
const REPLAN_INTERVAL_MS = 1_000;
/**
 * Tasks on a reserved agent may never end. A reservation whose start is unknown moves to other
 * agents after this many other placements without progress, plus one for each running task. Every
 * move adds as many again, so that it stays long enough in the end, however slow the tasks are.
 */
const OVERTAKES_MIN = 100;
/** How long a reservation waits for its agents to register again, as after a change of leader. */
const AGENTS_AWAITED_MS = 10_000;

export interface Reservation {
  readonly request: PendingRequest;
  readonly demand: Demand;
  plan: Plan;
  /** Other placements since a task that the reservation waits for has last ended. */
  overtakes: number;
  overtakesMax: number;
  /** The allocations up to this order were there when the reservation came to its agents. */
  movedAtOrder: number;
  /** Set until all its agents have registered again. Those that have are held whole meanwhile. */
  awaited: { readonly agentIds: readonly AgentId[]; readonly sinceMs: number } | undefined;
  /** Agents that were reserved without success. Undefined until the reservation first stalls. */
  tried: Set<ResourcePool> | undefined;
}

export interface BackfillReservationsDeps {
  readonly ledger: Ledger;
  readonly candidates: Candidates;
  readonly nowMs: () => number;
  readonly isBelowGuarantee: (role: string) => boolean;
  /** The request has lost its reservation, because no open agent could run it. */
  readonly onLost: (request: PendingRequest) => void;
  /** Less than before may be withheld in the pool. */
  readonly onReleased: (pool: ResourcePool) => void;
}

export class BackfillReservations {
  private readonly deps: BackfillReservationsDeps;
  /** Those of instances first, then the oldest. A reservation's request must not delay the earlier ones. */
  private reservations: Reservation[] = [];
  private byPool = new Map<ResourcePool, Reservation[]>();
  /** Demands that get no reservation beside the current plans. Every placement would ask again. */
  private readonly refused = new Set<Demand>();
  private isStale = false;
  private agentsComparedAtMs = 0;

  constructor(deps: BackfillReservationsDeps) {
    this.deps = deps;
  }

  get all(): readonly Reservation[] {
    return this.reservations;
  }

  get pools(): Iterable<ResourcePool> {
    return this.byPool.keys();
  }

  has(pool: ResourcePool): boolean {
    return this.byPool.has(pool);
  }

  find(request: PendingRequest): Reservation | undefined {
    return this.reservations.find((reservation) => reservation.request === request);
  }

  /**
   * Returns the free resources of the pool that `request` can use without delaying a reservation.
   * Without a request, returns those that can be used for any length of time.
   */
  getAvailable(pool: ResourcePool, request?: PendingRequest): Resources {
    if (!this.byPool.has(pool)) return pool.free;
    const taken: ResourceRequest = { cpus: 0, mem: 0, disk: 0, gpus: 0, ports: 0 };
    const blocking = this.listBlocking(pool, request);
    if (blocking.length === 0) return pool.free;
    for (const { plan, request: holder } of blocking) {
      const claim = plan.claims.get(pool)!;
      const withheld = holder.instance === undefined ? claim.withheld : claim.needed;
      for (const name in withheld) {
        const free = name === 'ports' ? countPorts(pool.free.ports) : getAmount(pool.free, name);
        taken[name] = Math.max(taken[name] ?? 0, Math.min(free, inUnits(withheld[name]!)));
      }
    }
    // GPUs and ports are released whole, so the fraction that a plan does not count on comes too.
    for (const name of ['gpus', 'ports', ...listGpuModelResources(taken)])
      taken[name] = Math.floor(taken[name]!);
    return subtractResources(pool.free, takeRequested(pool.free, taken)!);
  }

  /** Returns the reservations in the pool that are due before `request` would end. */
  listBlocking(pool: ResourcePool, request?: PendingRequest): readonly Reservation[] {
    if (request === undefined) return this.byPool.get(pool) ?? [];
    return this.listAhead(pool, request).filter((one) => !this.endsBefore(one, request));
  }

  /** Returns the reservations that rely on the allocation's time limit, and do not yield to `request`. */
  listDueAfter(allocation: Allocation, request: PendingRequest): readonly Reservation[] {
    const endMs = getLimitEndMs(allocation, this.deps.nowMs());
    if (endMs === UNKNOWN_TIME) return [];
    return this.listAhead(allocation.pool, request).filter(
      (one) => one.request.instance === undefined && endMs <= one.plan.startMs,
    );
  }

  /** Whether `request`, started after `delayMs`, reaches its time limit before the reservation is due. */
  endsBefore(reservation: Reservation, request: PendingRequest, delayMs = 0): boolean {
    if (reservation.request.instance !== undefined) return false;
    const limitMs = getLimitMs(request);
    return (
      limitMs !== UNKNOWN_TIME && this.deps.nowMs() + delayMs + limitMs <= reservation.plan.startMs
    );
  }

  /** Returns the reservations in the pool that `request` must not delay. */
  private listAhead(pool: ResourcePool, request: PendingRequest): readonly Reservation[] {
    const own = this.reservations.findIndex((reservation) => reservation.request === request);
    return (this.byPool.get(pool) ?? []).filter(
      (one) => (own < 0 || this.reservations.indexOf(one) < own) && !this.yieldsTo(one, request),
    );
  }

  /**
   * A reservation withholds nothing from a higher priority. Nor does one of a role that has its
   * guarantee from a role that has not.
   */
  yieldsTo({ request: holder }: Reservation, request: PendingRequest): boolean {
    if (request.instance !== undefined || outranks(request, holder)) return true;
    const { role } = request;
    const { isBelowGuarantee } = this.deps;
    return holder.role !== role && isBelowGuarantee(role) && !isBelowGuarantee(holder.role);
  }

  /** Whether the demand may get a reservation beside the existing ones. */
  mayReserve(demand: Demand): boolean {
    if (!this.refused.has(demand) && this.isCompeting(demand)) this.refused.add(demand);
    return !this.refused.has(demand);
  }

  /** Whether the demand needs resources for which an existing reservation is waiting. */
  private isCompeting(demand: Demand): boolean {
    for (const reservation of this.reservations) {
      if (reservation.demand === demand) return true;
      // A reservation that has stalled may never start, and must not keep others from theirs.
      if (reservation.tried !== undefined) continue;
      for (const [pool, { bottlenecks }] of reservation.plan.claims) {
        const { quantities } = demand.getRankResources(pool);
        if (bottlenecks.some((name) => (quantities[name] ?? 0) > 0) && demand.fitsWhenFree(pool))
          return true;
      }
    }
    return false;
  }

  /** Reserves for an instance, ahead of all batch work, unless one with the same demand waits. */
  addForInstance(request: PendingRequest, demand: Demand): void {
    const earlier = this.listEarlier(request);
    if (earlier.length >= INSTANCE_RESERVATIONS_MAX || this.refused.has(demand)) return;
    if (earlier.some((one) => one.demand === demand)) return;
    // The later reservations must plan with what this one needs.
    if (this.add(request, demand)) this.isStale = true;
  }

  private listEarlier({ instance }: PendingRequest): readonly Reservation[] {
    const { reservations } = this;
    return instance ? reservations.filter(({ request }) => request.instance) : reservations;
  }

  /**
   * Returns false if the request cannot start even after all running tasks have ended. `agentIds`
   * are the agents that an earlier leader had reserved.
   */
  add(request: PendingRequest, demand: Demand, agentIds: readonly AgentId[] = []): boolean {
    const reservation: Reservation = {
      request,
      demand,
      plan: { startMs: UNKNOWN_TIME, claims: new Map() },
      overtakes: 0,
      overtakesMax: this.countAllowedOvertakes(),
      movedAtOrder: this.deps.ledger.lastOrder,
      awaited: agentIds.length === 0 ? undefined : { agentIds, sinceMs: this.deps.nowMs() },
      tried: undefined,
    };
    const earlier = this.listEarlier(request);
    const plan = this.improvePlan(reservation, earlier, false);
    if (plan === undefined) {
      if (this.reservations.length > 0) this.refused.add(demand);
      return false;
    }
    reservation.plan = plan;
    this.reservations = this.reservations.toSpliced(earlier.length, 0, reservation);
    this.index();
    return true;
  }

  /** Passes a reservation on to the request that has replaced its own, and plans it again. */
  amend(request: PendingRequest, demand: Demand): void {
    this.reservations = this.reservations.map((one) =>
      one.request.requestId === request.requestId ? { ...one, request, demand } : one,
    );
    this.isStale = true;
    this.replan();
  }

  /** Ends the reservations that match. */
  remove(matches: (reservation: Reservation) => boolean): void {
    if (!this.reservations.some(matches)) return;
    this.reservations = this.reservations.filter((reservation) => !matches(reservation));
    this.isStale = true;
    this.publish();
  }

  onPlaced(pool: ResourcePool): void {
    for (const reservation of this.reservations) reservation.overtakes += 1;
    this.onChanged(pool);
  }

  onOpened(): void {
    if (this.reservations.some(({ awaited }) => awaited !== undefined)) this.isStale = true;
  }

  onChanged(pool: ResourcePool): void {
    if (this.byPool.has(pool)) this.isStale = true;
  }

  onReleased({ pool, order }: Allocation): void {
    for (const reservation of this.byPool.get(pool) ?? []) {
      this.isStale = true;
      if (order <= reservation.movedAtOrder) reservation.overtakes = 0;
    }
  }

  /** Plans the reservations again if they may be out of date. Returns whether it has done so. */
  replan(): boolean {
    if (this.reservations.length === 0) return false;
    const nowMs = this.deps.nowMs();
    const comparesAgents = Math.abs(nowMs - this.agentsComparedAtMs) >= REPLAN_INTERVAL_MS;
    if (!this.isStale && !comparesAgents && !this.reservations.some(hasStalled)) return false;
    this.isStale = false;
    if (comparesAgents) this.agentsComparedAtMs = nowMs;
    const before = this.byPool;
    const kept: Reservation[] = [];
    for (const reservation of this.reservations) {
      const plan = this.improvePlan(reservation, kept, comparesAgents);
      if (plan === undefined) {
        this.deps.onLost(reservation.request);
        continue;
      }
      reservation.plan = plan;
      kept.push(reservation);
      // The next demand calls `getAvailable` to choose its GPU models.
      this.index();
    }
    this.reservations = kept;
    this.publish(before);
    return true;
  }

  private improvePlan(
    reservation: Reservation,
    earlier: readonly Reservation[],
    comparesAgents: boolean,
  ): Plan | undefined {
    const { awaited } = reservation;
    const pools =
      awaited?.agentIds.flatMap((id) => this.findOpenPool(id) ?? []) ??
      reservation.plan.claims.keys().toArray();
    if (awaited !== undefined) {
      const isLate = Math.abs(this.deps.nowMs() - awaited.sinceMs) >= AGENTS_AWAITED_MS;
      if (pools.length < awaited.agentIds.length && !isLate) return holdWholeAgents(pools);
      reservation.awaited = undefined;
    }
    const isStalled = hasStalled(reservation);
    if (isStalled) reservation.overtakes = 0;
    const current = this.plan(reservation, earlier, pools);
    // The reservation is new, or an agent has left or has fewer resources now.
    if (current === undefined) {
      const moved = this.plan(reservation, earlier, this.listCandidates(reservation));
      const open = pools.filter(({ agent }) => agent !== undefined);
      const hasPartlyLeft = awaited === undefined && open.length > 0 && open.length < pools.length;
      if (moved !== undefined || !hasPartlyLeft) return moved;
      // One of a gang's agents has left, and the gang fits nowhere else. The agent may only be
      // restarting. If we dropped the reservation, the others would fill up, and the gang would
      // have to wait for them again. So we hold them for up to `AGENTS_AWAITED_MS`.
      const agentIds = pools.map(({ agentId }) => agentId);
      reservation.awaited = { agentIds, sinceMs: this.deps.nowMs() };
      return holdWholeAgents(open);
    }
    // The reservation waits for tasks without a time limit, and many requests have overtaken it
    // since one of those ended. They may never end, so we move to agents that we have not tried.
    if (isStalled && current.startMs === UNKNOWN_TIME) {
      reservation.overtakesMax += this.countAllowedOvertakes();
      reservation.movedAtOrder = this.deps.ledger.lastOrder;
      const tried = reservation.tried ?? new Set();
      reservation.tried = tried;
      // Of a gang's agents, those that are ready are kept.
      for (const [pool, { bottlenecks }] of current.claims)
        if (bottlenecks.length > 0) tried.add(pool);
      const moved = this.plan(reservation, earlier, this.listCandidates(reservation, tried));
      if (moved === undefined) tried.clear();
      return moved ?? current;
    }
    if (!comparesAgents) return current;
    const all = new Set([...pools, ...this.listCandidates(reservation)]);
    const best = this.plan(reservation, earlier, all);
    return best === undefined || best.startMs === UNKNOWN_TIME ? current : best;
  }

  private plan(
    reservation: Reservation,
    earlier: readonly Reservation[],
    pools: Iterable<ResourcePool>,
  ): Plan | undefined {
    const nowMs = this.deps.nowMs();
    const getEndMs = (allocation: Allocation) => getLimitEndMs(allocation, nowMs);
    const getEarlierNeeds = (pool: ResourcePool): Quantities =>
      earlier.findLast(({ plan }) => plan.claims.has(pool))?.plan.claims.get(pool)?.needed ?? {};
    return findPlan({ demand: reservation.demand, nowMs, getEndMs, getEarlierNeeds }, pools);
  }

  private listCandidates({ demand }: Reservation, excluded?: ReadonlySet<ResourcePool>) {
    const listFitting = () =>
      this.deps.candidates[Symbol.iterator]().filter(
        (pool) => excluded?.has(pool) !== true && demand.fitsWhenFree(pool),
      );
    const compared = listFitting().take(COMPARED_MAX + demand.gang.ranks);
    if (demand.gang.ranks === 1) return compared;
    // A spread constraint may require agents beyond the first.
    return new Set([...compared, ...(demand.placeOn(listFitting(), () => 1) ?? [])]);
  }

  /**
   * Returns undefined while the agent takes no tasks, for example until it has registered again.
   */
  private findOpenPool(agentId: AgentId): ResourcePool | undefined {
    const pool = this.deps.ledger.get(agentId);
    return pool?.agent && pool;
  }

  private countAllowedOvertakes(): number {
    const roles = this.deps.ledger.roles.root.children.values();
    return roles.reduce((sum, { tasks }) => sum + tasks, OVERTAKES_MIN);
  }

  /** Applies changed plans, and reports the pools in which more may be available now. */
  private publish(before = this.byPool): void {
    this.index();
    for (const pool of before.keys())
      if (this.deps.candidates.has(pool)) this.deps.onReleased(pool);
  }

  private index(): void {
    this.refused.clear();
    this.byPool = new Map();
    for (const reservation of this.reservations)
      for (const pool of reservation.plan.claims.keys())
        this.byPool.set(pool, [...(this.byPool.get(pool) ?? []), reservation]);
  }
}

function hasStalled({ plan, overtakes, overtakesMax }: Reservation): boolean {
  return plan.startMs === UNKNOWN_TIME && overtakes >= overtakesMax;
}

/** Priorities are comparable only within a queue, and no priority goes before an instance. */
export function outranks(request: PendingRequest, holder: PendingRequest): boolean {
  return (
    holder.instance === undefined &&
    request.priority > holder.priority &&
    request.role === holder.role &&
    request.frameworkId === holder.frameworkId
  );
}
