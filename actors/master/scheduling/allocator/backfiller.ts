/**
 * The allocator's backfill (docs/design/scheduling.md#backfill): decides which pending requests get
 * a reservation, starts them as soon as they fit, and fills the time until then with requests that
 * end before it.
 *
 * A *reservation* keeps resources for a request that does not fit yet, so that smaller ones cannot
 * starve it. A *promotion* is the request of a task on lent cpus for an allocation on its agent.
 * Under a *strict* policy no request overtakes another.
 */
import { assert } from '#protocol/core/errors.ts';
import type { AgentId, RequestId } from '#protocol/core/ids.ts';
import { inUnits } from '#protocol/resources/quantities.ts';
import { AgeTracker } from '../backfill/aging.ts';
import { UNKNOWN_TIME } from '../backfill/plan.ts';
import { type BackfillReservations, outranks, RESERVATIONS_MAX } from '../backfill/reservations.ts';
import { getLimitMs, type RunTimePredictor } from '../backfill/run-times.ts';
import type { Allocation, ResourcePool } from '../ledger/ledger.ts';
import type { PendingRequest, Placement } from '../placement/request.ts';
import type { Policy } from '../policies/contract.ts';
import type { EquivalenceClass } from './equivalence-class.ts';
import type { PendingRequests } from './pending-requests.ts';
import { isServedBefore } from './queue-position.ts';
import type { QuotaEnforcer } from './quota.ts';
import type { QueueEntry, RequestGroup } from './request-queue.ts';

/**
 * One pass examines the run times of about this many requests, near the heads of their groups.
 * Slurm's `bf_max_job_test` is 500.
 */
const EXAMINED_MAX = 5_000;
const EXAMINED_PER_GROUP_MIN = 10;
/**
 * Requests up to this long backfill shortest first, and longer ones in the policy's order. Sorting
 * all by length gains little more in `npm run bench -- policies`, and costs utilisation.
 */
const SHORT_MS = 30 * 60_000;
/** How long the request or the agents of a suspended reservation may take to return. */
const SUSPENDED_MS_MAX = 60_000;

/** A request that has a reservation, and the agents on which it has it. */
export type Holder = readonly [requestId: RequestId, agentIds: readonly AgentId[]];

export interface BackfillerDeps {
  readonly reservations: BackfillReservations;
  readonly runTimes: RunTimePredictor;
  readonly pending: PendingRequests;
  readonly quotas: QuotaEnforcer;
  readonly nowMs: () => number;
  readonly policy: () => Policy;
  readonly isActive: (group: RequestGroup) => boolean;
  /** Allocates one rank in each of the pools, and removes the request from its queue. */
  readonly place: (entry: QueueEntry, pools: readonly ResourcePool[], into: Placement[]) => void;
}

export class Backfiller {
  private readonly deps: BackfillerDeps;
  /** Requests, plans or free resources have changed since the last pass. */
  private isPassDue = false;
  /** New requests with a higher priority than a request that has a reservation. */
  private readonly outranking: QueueEntry[] = [];
  /** Requests that get their reservation back as soon as they can. */
  private readonly suspended = new Map<
    RequestId,
    { readonly agentIds: readonly AgentId[]; readonly sinceMs: number }
  >();

  private readonly ages = new AgeTracker<QueueEntry>(() =>
    this.deps.pending.classes
      .values()
      .flatMap(({ groups }) => groups.values().map(({ first }) => first!)),
  );

  constructor(deps: BackfillerDeps) {
    this.deps = deps;
  }

  /**
   * Keeps a request's claim to a reservation while the request or its agents are away: after a change
   * of leader, or while an agent registers again.
   */
  suspend(requestId: RequestId, agentIds: readonly AgentId[] = []): void {
    this.suspended.set(requestId, { agentIds, sinceMs: this.deps.nowMs() });
  }

  /** Lists the requests that have a reservation, or are about to get theirs back. */
  listHolders(): readonly Holder[] {
    const holders = new Map<RequestId, readonly AgentId[]>();
    for (const { request, plan, awaited } of this.deps.reservations.all)
      holders.set(
        request.requestId,
        awaited?.agentIds ?? Array.from(plan.claims.keys(), ({ agentId }) => agentId).sort(),
      );
    for (const [requestId, { agentIds }] of this.suspended)
      if (!holders.has(requestId)) holders.set(requestId, agentIds);
    return [...holders];
  }

  requestPass(): void {
    this.isPassDue = true;
  }

  /** A victim's resources go to the role below its guarantee, not to an older reservation. */
  onPreempted({ pool }: Allocation): void {
    this.deps.reservations.remove(
      ({ plan, demand }) => plan.claims.has(pool) || demand.fitsWhenFree(pool),
    );
  }

  onEnqueued(entry: QueueEntry): void {
    const { reservations } = this.deps;
    const { request } = entry;
    if (reservations.all.length === 0) return;
    if (this.mayPass(request) || fitsGap(request, this.getGapMs())) this.isPassDue = true;
    if (reservations.all.some((one) => outranks(request, one.request))) this.outranking.push(entry);
  }

  onAmended(earlier: QueueEntry, entry: QueueEntry): void {
    this.ages.transfer(earlier, entry);
    this.deps.reservations.amend(entry.request, entry.group.requestClass);
    this.isPassDue = true;
  }

  /** Returns where the request can start now without delaying a reservation. */
  findPlacement({ request, group }: QueueEntry): readonly ResourcePool[] | undefined {
    const { reservations } = this.deps;
    return group.requestClass.findPlacementWith(reservations.pools, (pool) =>
      reservations.getAvailable(pool, request),
    );
  }

  /** Brings the reservations up to date, and places the requests whose resources are free. */
  serveReservations(placements: Placement[]): void {
    do this.serveHolders(placements);
    while (this.reserveForAged());
  }

  /**
   * Gives the oldest aged request a reservation, whatever its place in the policy's order, unless
   * one with a higher priority waits. Returns whether it has.
   */
  private reserveForAged(): boolean {
    const { reservations, quotas, policy, nowMs } = this.deps;
    if (policy().isStrict || reservations.all.length >= RESERVATIONS_MAX) return false;
    for (const entry of this.ages.list(nowMs())) {
      const { request, group } = entry;
      if (entry.isRemoved || group.isForPromotions) continue;
      if (!reservations.mayReserve(group.requestClass)) continue;
      if (!this.isEligible(group) || quotas.findBlockingRole(entry) !== undefined) continue;
      const isOutranked = group.queue.groups
        .values()
        .some(
          (other) => other.first!.priority > entry.priority && other.requestClass.lacksOnlyCapacity,
        );
      if (isOutranked || !reservations.add(request, group.requestClass)) continue;
      this.isPassDue = true;
      return true;
    }
    return false;
  }

  private serveHolders(placements: Placement[]): void {
    const { reservations, pending, quotas, place } = this.deps;
    this.resumeSuspended();
    // An outranked request gets its reservation back when another one would overtake it.
    for (const entry of this.outranking.splice(0))
      if (!entry.isRemoved) reservations.remove((one) => outranks(entry.request, one.request));
    if (reservations.all.length === 0) return;
    // A reservation cannot help a request that a quota blocks.
    reservations.remove(
      ({ request }) => quotas.findBlockingRole(pending.get(request.requestId)!) !== undefined,
    );
    if (reservations.replan()) this.isPassDue = true;
    for (const { request } of reservations.all) {
      // The instance of a service can hold a reservation too, but instance-scheduler.ts places it.
      if (request.instance !== undefined) continue;
      const entry = pending.get(request.requestId)!;
      while (!entry.isRemoved) {
        const pools = this.findPlacement(entry);
        if (pools === undefined || quotas.findBlockingRole(entry) !== undefined) break;
        place(this.findEarlierPromotion(entry, pools) ?? entry, pools, placements);
        reservations.replan();
      }
    }
  }

  /**
   * Returns the oldest promotion that is like the request, for example that of an earlier element of
   * its array. Had that task waited instead of borrowing, the reservation would be its own.
   */
  private findEarlierPromotion(holder: QueueEntry, pools: readonly ResourcePool[]) {
    const { pending, policy } = this.deps;
    const { request, group } = holder;
    const pool = pools[0]!;
    let first = holder;
    for (const other of pools.length === 1 ? pending.listPromotions(pool.agentId) : []) {
      const { resources } = group.requestClass.getRankResources(pool);
      const { kind, timeLimitMs, promotes } = other.request;
      const isAlike =
        other.group.userQueue === group.userQueue &&
        kind === request.kind &&
        timeLimitMs === request.timeLimitMs &&
        Object.entries(promotes!.quantities).every(
          ([name, quantity]) => inUnits(quantity) <= (resources[name] ?? 0),
        );
      if (isAlike && policy().isEarlier(other, first) && other.group.requestClass.fitsOn(pool))
        first = other;
    }
    return first === holder ? undefined : first;
  }

  /**
   * Call before a request overtakes others. Makes a reservation for the first blocked request that
   * needs one, if that is earlier. Returns whether it has.
   */
  reserveForEarlier(isEarlier: (blocked: QueueEntry) => boolean): boolean {
    const { reservations, policy } = this.deps;
    if (reservations.all.length >= (policy().isStrict ? 1 : RESERVATIONS_MAX)) return false;
    const skipped = new Set<EquivalenceClass>();
    for (;;) {
      const first = this.findFirstBlocked(skipped);
      if (first === undefined || !isEarlier(first)) return false;
      if (reservations.add(first.request, first.group.requestClass)) break;
      skipped.add(first.group.requestClass);
    }
    this.isPassDue = true;
    return true;
  }

  /** Under a strict policy, the blocked head of the queue has the only reservation. */
  reserveForHead({ request, group }: QueueEntry): void {
    const { reservations } = this.deps;
    // The reservation of an instance is the head.
    if (reservations.find(request) ?? reservations.all[0]?.request.instance) return;
    reservations.remove(() => true);
    reservations.add(request, group.requestClass);
  }

  /**
   * Places requests that end before the reservations need their resources. Among equal priorities
   * short ones go first, which lowers the mean slowdown (SJBF in Tsafrir et al. 2007). Returns
   * whether the allocator must run again.
   */
  fillGaps(placements: Placement[], placedMax: number): boolean {
    const { reservations, quotas, policy, place } = this.deps;
    if (reservations.all.length === 0 || policy().isStrict) return false;
    if (reservations.replan()) {
      this.isPassDue = true;
      return true;
    }
    if (!this.isPassDue) return false;
    this.isPassDue = false;
    const before = placements.length;
    const full = new Set<EquivalenceClass>();
    for (const entry of this.listShortRequests()) {
      const { requestClass } = entry.group;
      if (full.has(requestClass) || quotas.findBlockingRole(entry) !== undefined) continue;
      const pools = this.findPlacement(entry);
      if (pools === undefined) {
        if (!this.fitsFreeResources(requestClass)) full.add(requestClass);
        continue;
      }
      if (this.reserveForEarlier((blocked) => isServedBefore(policy(), blocked, entry)))
        return true;
      if (placements.length >= placedMax) {
        this.isPassDue = true;
        return true;
      }
      place(entry, pools, placements);
    }
    return placements.length > before;
  }

  /** Throws InvariantError. */
  invariants(): void {
    for (const { request } of this.deps.reservations.all)
      assert(
        this.deps.pending.get(request.requestId)?.request === request,
        'a backfill reservation must belong to a pending request',
      );
  }

  private listShortRequests(): readonly QueueEntry[] {
    const { pending, runTimes, policy } = this.deps;
    const gapMs = this.getGapMs();
    const groups = [...pending.classes.values()]
      .filter((requestClass) => this.fitsFreeResources(requestClass))
      .flatMap((requestClass) => [...requestClass.groups])
      .filter((group) => this.isEligible(group));
    const perGroup = Math.max(EXAMINED_PER_GROUP_MIN, Math.ceil(EXAMINED_MAX / groups.length));
    const short: { readonly entry: QueueEntry; readonly runMs: number }[] = [];
    for (const group of groups) {
      const mayPass = this.mayPass(group.first!.request);
      for (const entry of group.entries().take(perGroup))
        if (mayPass || fitsGap(entry.request, gapMs))
          short.push({ entry, runMs: runTimes.estimateMs(entry.request) });
    }
    short.sort(
      (a, b) =>
        b.entry.priority - a.entry.priority ||
        Math.min(a.runMs, SHORT_MS) - Math.min(b.runMs, SHORT_MS) ||
        (isServedBefore(policy(), a.entry, b.entry) ? -1 : 1),
    );
    return short.map(({ entry }) => entry);
  }

  /** Returns the time until the last reservation starts. */
  private getGapMs(): number {
    const { reservations, nowMs } = this.deps;
    return Math.max(...reservations.all.map(({ plan }) => plan.startMs)) - nowMs();
  }

  /** Whether some reservation yields to the request, however long that runs. */
  private mayPass(request: PendingRequest): boolean {
    const { reservations } = this.deps;
    return reservations.all.some((one) => reservations.yieldsTo(one, request));
  }

  /** Whether the class would fit now if there were no reservations. */
  private fitsFreeResources(requestClass: EquivalenceClass): boolean {
    const { pools } = this.deps.reservations;
    return requestClass.findPlacementWith(pools, ({ free }) => free) !== undefined;
  }

  private isEligible(group: RequestGroup): boolean {
    return !group.isForInstances && group.blockedBy === undefined && this.deps.isActive(group);
  }

  /** Returns the first request that lacks only free resources, and competes with no reservation. */
  private findFirstBlocked(skipped: ReadonlySet<EquivalenceClass>): QueueEntry | undefined {
    const { reservations, pending, quotas, policy } = this.deps;
    let first: QueueEntry | undefined;
    for (const requestClass of pending.classes.values()) {
      if (!requestClass.isExhausted || !requestClass.lacksOnlyCapacity) continue;
      if (skipped.has(requestClass) || !reservations.mayReserve(requestClass)) continue;
      for (const group of requestClass.groups) {
        const entry = this.isEligible(group) ? group.first : undefined;
        if (entry === undefined) continue;
        if (first !== undefined && !isServedBefore(policy(), entry, first)) continue;
        if (quotas.findBlockingRole(entry) === undefined) first = entry;
      }
    }
    return first;
  }

  private resumeSuspended(): void {
    const { reservations, pending, nowMs, isActive } = this.deps;
    for (const [requestId, { agentIds, sinceMs }] of this.suspended) {
      const entry = pending.get(requestId);
      const isResumed =
        entry !== undefined &&
        isActive(entry.group) &&
        (entry.group.isForInstances ||
          reservations.find(entry.request) !== undefined ||
          reservations.add(entry.request, entry.group.requestClass, agentIds));
      if (isResumed) this.isPassDue = true;
      // `nowMs` is the wall clock, which may have been set back.
      if (isResumed || Math.abs(nowMs() - sinceMs) > SUSPENDED_MS_MAX)
        this.suspended.delete(requestId);
    }
  }
}

function fitsGap(request: PendingRequest, gapMs: number): boolean {
  const limitMs = getLimitMs(request);
  return limitMs !== UNKNOWN_TIME && limitMs <= gapMs;
}
