/**
 * Questions about the allocator's pending requests, for `explain`, forecasts, metrics and
 * preemption. None of them changes what the allocator will place.
 */
import type { RequestId } from '#protocol/core/ids.ts';
import type { BackfillReservations } from '../backfill/reservations.ts';
import type { ResourcePool } from '../ledger/ledger.ts';
import { byPriority, type Policy } from '../policies/contract.ts';
import type { BudgetedDemand } from '../preemption/victims.ts';
import type { Role } from '../roles/role.ts';
import type { Backfiller } from './backfiller.ts';
import type { EquivalenceClass } from './equivalence-class.ts';
import type { OfferQueue, OfferQueues } from './offer-queue.ts';
import type { PendingRequests } from './pending-requests.ts';
import {
  computeQueuePosition,
  isServedBefore,
  LISTED_MAX,
  listInOrder,
  type QueuePosition,
} from './queue-position.ts';
import type { QuotaEnforcer, QuotaViolation } from './quota.ts';
import type { QueueEntry, RequestGroup, RequestQueue } from './request-queue.ts';

export interface AllocatorQueriesDeps {
  readonly pending: PendingRequests;
  readonly offerQueues: OfferQueues;
  readonly reservations: BackfillReservations;
  readonly backfiller: Backfiller;
  readonly quotas: QuotaEnforcer;
  readonly policy: () => Policy;
  readonly isActive: (queue: OfferQueue | RequestQueue) => boolean;
}

export class AllocatorQueries {
  private readonly deps: AllocatorQueriesDeps;

  constructor(deps: AllocatorQueriesDeps) {
    this.deps = deps;
  }

  /** Whether some pending request is blocked only by a lack of free resources. */
  isContended(): boolean {
    for (const requestClass of this.deps.pending.classes.values())
      if (this.hasEligibleGroup(requestClass) && requestClass.lacksOnlyCapacity) return true;
    return false;
  }

  private hasEligibleGroup(requestClass: EquivalenceClass): boolean {
    for (const group of requestClass.groups)
      if (group.blockedBy === undefined && this.isActive(group)) return true;
    return false;
  }

  /**
   * The instance of a service gets its resources without an offer, so its request counts even while
   * its framework suppresses offers.
   */
  private isActive({ isForInstances, queue }: RequestGroup): boolean {
    return isForInstances || this.deps.isActive(queue);
  }

  /**
   * Counts pending requests by role, including subroles. Takes time linear in the number of queues
   * and groups.
   */
  countPendingByRole(): ReadonlyMap<Role, number> {
    return this.deps.pending.byRole();
  }

  /** Returns the pending requests other than promotions, in groups of equivalent ones. */
  listPendingGroups(): IteratorObject<RequestGroup> {
    const all = this.deps.pending.queues.values().flatMap(({ groups }) => groups.values());
    return all.filter(({ isForPromotions }) => !isForPromotions);
  }

  /**
   * Returns the position of a pending request. Only requests that lack nothing but free resources
   * count as ahead of it.
   */
  getQueuePosition(requestId: RequestId): QueuePosition {
    const entry = this.deps.pending.get(requestId)!;
    const instances = this.listInstances().filter(
      (other) => other !== entry && isServedBefore(this.deps.policy(), other, entry),
    );
    const others = entry.group.isForInstances ? undefined : this.getPositionInPolicy(entry);
    const first = [...instances.map(({ request }) => request), ...(others?.first ?? [])];
    return { count: instances.length + (others?.count ?? 0), first: first.slice(0, LISTED_MAX) };
  }

  /** Whether `getQueuePosition` counts any request. Usually one of the same user settles that. */
  hasRequestsAhead(requestId: RequestId): boolean {
    const entry = this.deps.pending.get(requestId)!;
    const policy = this.deps.policy();
    const { isForInstances, first, queue, user } = entry.group;
    if (!isForInstances && entry !== first) return true;
    for (const group of queue.groups.values())
      if (
        group.user === user &&
        isServedBefore(policy, group.first!, entry) &&
        this.lacksOnlyCapacity(group)
      )
        return true;
    return this.getQueuePosition(requestId).count > 0;
  }

  /** Lists the requests of instances that lack only free resources, in order. */
  private listInstances(): QueueEntry[] {
    return [...this.deps.pending.instanceGroups]
      .filter((group) => this.lacksOnlyCapacity(group))
      .flatMap((group) => [...group.entries()])
      .sort((a, b) => (byPriority(a, b) ? -1 : 1));
  }

  private getPositionInPolicy(entry: QueueEntry): QueuePosition {
    return computeQueuePosition(
      entry,
      this.deps.policy(),
      this.deps.pending.queues.values(),
      (group) => !group.isForInstances && this.lacksOnlyCapacity(group),
    );
  }

  /**
   * Yields the requests that lack only free resources: first those of instances, then those with a
   * backfill reservation, then the others in the policy's current order.
   */
  *listInServiceOrder(): Generator<QueueEntry> {
    yield* this.listInstances();
    for (const { request } of this.deps.reservations.all)
      if (request.instance === undefined) yield this.deps.pending.get(request.requestId)!;
    const groups = this.listPendingGroups().filter(
      (group) => !group.isForInstances && this.lacksOnlyCapacity(group),
    );
    for (const entry of listInOrder(groups, this.deps.policy()))
      if (this.deps.reservations.find(entry.request) === undefined) yield entry;
  }

  private lacksOnlyCapacity(group: RequestGroup): boolean {
    const { requestClass, first } = group;
    return (
      this.isActive(group) &&
      requestClass.lacksOnlyCapacity &&
      this.deps.quotas.findBlockingRole(first!) === undefined
    );
  }

  /**
   * Calls `inspect` with the backfill reservations in place that would be made before this request
   * could overtake others.
   */
  withBackfillBefore<Result>(requestId: RequestId, inspect: () => Result): Result {
    const entry = this.deps.pending.get(requestId)!;
    const before = this.deps.reservations.all;
    while (
      this.deps.backfiller.reserveForEarlier((first) =>
        isServedBefore(this.deps.policy(), first, entry),
      )
    );
    const result = inspect();
    this.deps.reservations.remove((reservation) => !before.includes(reservation));
    return result;
  }

  /**
   * Returns how many ranks of the request the agents could run if they were empty; 0 if it is not
   * pending.
   */
  countPossible(requestId: RequestId): number {
    return this.deps.pending.get(requestId)?.group.requestClass.countPossible() ?? 0;
  }

  /**
   * Returns the agents on which the request would be placed now, ignoring other pending requests.
   */
  findPlacement(requestId: RequestId): readonly ResourcePool[] | undefined {
    const entry = this.deps.pending.get(requestId);
    if (entry?.group.isForInstances) return entry.group.requestClass.findPlacement();
    return entry && this.deps.backfiller.findPlacement(entry);
  }

  /**
   * Yields the demands that are blocked only by a lack of free resources, as input for preemption.
   */
  *listBlockedDemands(): Generator<BudgetedDemand> {
    const { allows, charge } = this.deps.quotas.createUserBudget();
    for (const requestClass of this.deps.pending.classes.values()) {
      // Exclusive requests never trigger preemption.
      if (requestClass.isExclusive || !requestClass.isPossible) continue;
      if (!requestClass.isExhausted && requestClass.findPlacement() !== undefined) continue;
      for (const group of requestClass.groups) {
        const { queue, first, size } = group;
        if (
          first === undefined ||
          !this.isActive(group) ||
          this.deps.quotas.findBlockingRole(first) !== undefined
        )
          continue;
        // A gang's own reservation keeps what its first victims have freed.
        const own = first.request.gang && this.deps.reservations.find(first.request)?.plan.claims;
        const isFeasible = (pool: ResourcePool) =>
          requestClass.isFeasible(pool) &&
          // Where only a backfill reservation is in the way, preemption cannot help.
          !(this.deps.reservations.has(pool) && !own?.has(pool) && requestClass.hasCapacity(pool));
        // Requests with a spread constraint affect each other's placement, so they are handled one
        // at a time.
        const count = requestClass.kind === undefined ? size : 1;
        const nominate = (requests: number) => this.deps.pending.nominate(group, requests);
        const getNeed = (pool: ResourcePool) => requestClass.getRankResources(pool).quantities;
        const { role } = queue.account;
        const budget = { allows: () => allows(first), charge: () => charge(first) };
        yield { role, request: first.request, budget, count, isFeasible, getNeed, nominate };
      }
    }
    for (const queue of this.deps.offerQueues.values()) {
      const { offerConsumer, account, search } = queue;
      if (!this.deps.isActive(queue) || offerConsumer.isFull() || search.next() !== undefined)
        continue;
      const isFeasible = (pool: ResourcePool) =>
        pool.agent !== undefined && !offerConsumer.excludes(pool.agentId, pool.agent.total);
      yield {
        role: account.role,
        request: undefined,
        count: Number.POSITIVE_INFINITY,
        isFeasible,
      };
    }
  }

  /** Describes the quota that blocks a request, if any. */
  explainQuota(requestId: RequestId): QuotaViolation | undefined {
    const entry = this.deps.pending.get(requestId);
    return entry && this.deps.quotas.explain(entry);
  }
}
