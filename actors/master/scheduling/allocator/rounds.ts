/** The rounds of an allocation: serves the queues in the policy's order, and records each placement. */
import { assert } from '#protocol/core/errors.ts';
import type { BackfillReservations } from '../backfill/reservations.ts';
import type { Ledger, ResourcePool } from '../ledger/ledger.ts';
import { SINGLE_RANK } from '../placement/gang.ts';
import type { Placement } from '../placement/request.ts';
import type { ReservedPoolIndex } from '../placement/reserved-resources.ts';
import type { Policy } from '../policies/contract.ts';
import { QueueSorter } from '../policies/queue-sorter.ts';
import { SeriesPlanner } from '../series/planner.ts';
import type { ShortTasks } from '../series/short-tasks.ts';
import type { Backfiller } from './backfiller.ts';
import type { InstanceScheduler } from './instance-scheduler.ts';
import { OfferQueue, type OfferQueues } from './offer-queue.ts';
import type { PendingRequests } from './pending-requests.ts';
import { isServedBefore } from './queue-position.ts';
import type { QuotaEnforcer } from './quota.ts';
import type { QueueEntry, RequestGroup, RequestQueue } from './request-queue.ts';

/**
 * Limits one turn of the master's loop to about 10 ms, as measured by `npm run bench -- scheduler`.
 */
export const PLACEMENTS_PER_TURN = 500;
/** Limits a turn with few placements too: each distinct request may be tried on every agent. */
export const ALLOCATION_MS_PER_TURN = 50;

export interface AllocateOptions {
  /** Maximum number of placements. */
  readonly placedMax: number;
  /** Serve offer-based frameworks even if no request is pending. */
  readonly includeOfferQueues: boolean;
  /** Asked after each request. True ends the call, with `more` set. */
  readonly isOutOfTime?: () => boolean;
}

export interface RoundsDeps {
  readonly ledger: Ledger;
  readonly pending: PendingRequests;
  readonly offerQueues: OfferQueues;
  readonly reserved: ReservedPoolIndex;
  readonly quotas: QuotaEnforcer;
  readonly reservations: BackfillReservations;
  readonly backfiller: Backfiller;
  readonly instances: InstanceScheduler;
  readonly shortTasks: ShortTasks;
  readonly nowMs: () => number;
  readonly policy: () => Policy;
  readonly isActive: (queue: OfferQueue) => boolean;
  /** Must remove the request from its queue. */
  readonly onPlaced: (entry: QueueEntry) => void;
}

export class Rounds {
  private readonly deps: RoundsDeps;
  private readonly series: SeriesPlanner<QueueEntry>;
  /** Queues that may have a request that can be placed. */
  private readonly activeQueues = new Set<RequestQueue>();
  /**
   * The sorter of the last round. It is retained because V8 discards the optimized code when the
   * last instance of a class is collected.
   */
  private sorter: QueueSorter<RequestQueue | OfferQueue> | undefined;
  private isInRound = false;
  /** The version of the role tree for which the queues were sorted. */
  private orderedFor = -1;

  constructor(deps: RoundsDeps) {
    this.deps = deps;
    this.series = new SeriesPlanner({
      ...deps,
      mayGoNext: (entry) => !deps.policy().isStrict || this.isStrictlyNext(entry),
      isShared: ({ group }) => group.queue.roleUsers.isShared,
      take: (entry) => this.take(entry),
    });
  }

  /** Call when the queue may have a request that can be placed. It joins a round in progress. */
  addQueue(queue: RequestQueue): void {
    this.activeQueues.add(queue);
    queue.setActive(true);
    if (this.isInRound) this.sorter!.add(queue);
  }

  removeQueue(queue: RequestQueue): void {
    this.activeQueues.delete(queue);
  }

  run({ placedMax, includeOfferQueues, isOutOfTime = () => false }: AllocateOptions): {
    readonly placements: readonly Placement[];
    readonly more: boolean;
  } {
    const placements: Placement[] = [];
    this.resortIfSharesChanged();
    this.deps.ledger.fairShare.refresh();
    const withOfferQueues = includeOfferQueues || this.deps.pending.size > 0;
    let more = true;
    // Each round sorts again, because under `lrf` a long-waiting request may have moved to the
    // front.
    while (more && placements.length < placedMax) {
      if (
        !this.deps.instances.serve(
          placements,
          () => placements.length >= placedMax || isOutOfTime(),
        )
      )
        break;
      this.deps.backfiller.serveReservations(placements);
      more = !this.isHeadBlocked();
      if (!more) break;
      const most = Math.min(placedMax, placements.length + PLACEMENTS_PER_TURN);
      more =
        this.runRound(placements, most, withOfferQueues, isOutOfTime) ||
        this.deps.backfiller.fillGaps(placements, most);
      if (isOutOfTime()) break;
    }
    this.series.fillSlices(more ? 0 : PLACEMENTS_PER_TURN);
    return { placements, more };
  }

  /**
   * A series is several short tasks that are launched together, and run one after another in one
   * allocation. Under a strict policy, which allows no overtaking, a task may join one only if it
   * is next anyway, and no other user or queue is waiting.
   */
  private isStrictlyNext(entry: QueueEntry): boolean {
    const { pending, policy } = this.deps;
    const { users, groups } = entry.group.queue;
    if (pending.queues.size > 1 || users.size > 1) return false;
    return groups.values().every(({ first }) => !isServedBefore(policy(), first!, entry));
  }

  /** A strict policy places nothing until the first request fits. */
  private isHeadBlocked(): boolean {
    const head = this.deps.policy().isStrict ? this.deps.reservations.all[0]?.request : undefined;
    return (
      head !== undefined && this.deps.pending.get(head.requestId)!.group.requestClass.isExhausted
    );
  }

  /** Returns whether more might be placed. */
  private runRound(
    placements: Placement[],
    placedMax: number,
    withOfferQueues: boolean,
    isOutOfTime: () => boolean,
  ): boolean {
    const { root } = this.deps.ledger.roles;
    const sorter = new QueueSorter<RequestQueue | OfferQueue>(this.deps.policy(), root);
    // A queue without a ready request is reactivated when it gets one.
    for (const queue of this.activeQueues)
      if (queue.first === undefined) this.activeQueues.delete(queue);
      else sorter.add(queue);
    if (withOfferQueues)
      for (const offerQueue of this.deps.offerQueues.values())
        if (this.deps.isActive(offerQueue)) sorter.add(offerQueue);
    this.sorter = sorter;
    this.isInRound = true;
    let queue = sorter.next();
    for (; queue !== undefined && placements.length < placedMax; queue = this.nextQueue(sorter)) {
      const mayOvertake =
        queue instanceof OfferQueue
          ? this.deps.offerQueues.serve(queue, placements)
          : this.serve(queue.first!, placements);
      if (!mayOvertake && this.deps.policy().isStrict) {
        queue = undefined;
        break;
      }
      sorter.add(queue);
      if (isOutOfTime()) break;
    }
    this.isInRound = false;
    return queue !== undefined;
  }

  /**
   * Ends the round early when nothing is left to offer, instead of visiting every offer-based
   * framework.
   */
  private nextQueue(sorter: QueueSorter<RequestQueue | OfferQueue>) {
    const isOver =
      this.activeQueues.size === 0 &&
      this.deps.offerQueues.agents.isEmpty &&
      this.deps.reserved.isEmpty;
    return isOver ? undefined : sorter.next();
  }

  private resortIfSharesChanged(): void {
    const { version } = this.deps.ledger.roles;
    if (!this.deps.policy().dependsOnShares || this.orderedFor === version) return;
    this.orderedFor = version;
    for (const queue of this.deps.pending.queues.values()) queue.reorder(this.deps.policy());
  }

  /**
   * Tries to place a request. Returns false if it or an earlier request waits for resources; a
   * strict policy then ends the round.
   */
  private serve(entry: QueueEntry, placements: Placement[]): boolean {
    const { group } = entry;
    const { requestClass } = group;
    const blockingRole = this.deps.quotas.findBlockingRole(entry);
    if (blockingRole !== undefined) {
      this.deps.quotas.block(group, blockingRole);
      return true;
    }
    const reserved = group.mayUseReserved ? this.findReserved(group) : undefined;
    if (reserved !== undefined) {
      this.place(entry, [reserved], placements);
      return true;
    }
    group.mayUseReserved = false;
    const agents = requestClass.isExhausted ? undefined : requestClass.findPlacement();
    if (agents === undefined) {
      requestClass.isExhausted = true;
      // `isPossible` comes first, so that it fills its cache under every policy. Otherwise the
      // backfiller would compute it for all classes in one turn.
      if (requestClass.isPossible && this.deps.policy().isStrict && requestClass.lacksOnlyCapacity)
        this.deps.backfiller.reserveForHead(entry);
      return this.deps.reservations.all.length === 0;
    }
    // The request fits, but would overtake an earlier one that does not. That one first gets a
    // reservation, so that it cannot starve. This request is then tried again on what is left.
    if (
      this.deps.backfiller.reserveForEarlier((first) =>
        isServedBefore(this.deps.policy(), first, entry),
      )
    )
      return false;
    this.place(entry, agents, placements);
    return true;
  }

  /** Finds reserved resources for the request. Gangs and exclusive requests do not use them. */
  findReserved({ requestClass, queue }: RequestGroup): ResourcePool | undefined {
    if (requestClass.gang !== SINGLE_RANK || requestClass.isExclusive) return undefined;
    return this.deps.reserved.find(
      queue.account.role,
      (pool) => !pool.reservation!.volume && requestClass.fitsOn(pool),
    );
  }

  /** `agents` has one entry per rank. */
  place(entry: QueueEntry, agents: readonly ResourcePool[], placements: Placement[]): void {
    const { request, group } = entry;
    const { queue, requestClass } = group;
    const { account } = queue;
    const { frameworkId } = account;
    const { draining } = this.deps.ledger;
    for (const [rank, pool] of agents.entries()) {
      if (pool.reservation === undefined && !draining.has(pool.agentId))
        requestClass.search.markUsed(pool);
      assert(
        requestClass.hasCapacity(pool),
        `request ${request.requestId} does not fit the agent chosen for it`,
      );
      const resources = requestClass.isExclusive
        ? requestClass.pickAllResources(
            pool,
            agents.slice(rank + 1).filter((one) => one === pool).length,
          )
        : requestClass.pickResources(pool);
      const quantities =
        requestClass.isExclusive || resources.gpus > 0
          ? undefined
          : requestClass.getRankResources(pool).quantities;
      // Allocate before dequeuing: removing the last request of a queue releases its account.
      const allocation = this.deps.ledger.allocateTo(
        account,
        pool,
        request,
        resources,
        1,
        quantities,
      );
      this.deps.ledger.setRunTime(allocation, this.deps.nowMs(), request.timeLimitMs);
      this.deps.reservations.onPlaced(pool);
      placements.push({ frameworkId, request, allocation });
    }
    // The later tasks of a series might not end before a drain's deadline.
    if (!group.isForInstances && !draining.has(agents[0]!.agentId))
      this.series.onPlaced(entry, placements.at(-1)!);
    this.take(entry);
  }

  private take(entry: QueueEntry): void {
    this.deps.onPlaced(entry);
    this.deps.policy().onServed(entry);
  }
}
