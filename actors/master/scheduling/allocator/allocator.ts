/**
 * Allocates free resources to pending requests and offer-based frameworks. The policy chooses who
 * is next, placement finds an agent, and the ledger records the allocation. Allocation is
 * incremental: a request that did not fit is reconsidered only when an agent that could run it
 * gains free resources.
 *
 * Smaller requests may overtake one that does not fit. So that they do not delay it, it gets a
 * backfill reservation as soon as it would be overtaken (backfiller.ts). The instances of services
 * go before all of this (instance-scheduler.ts).
 */

import { assert } from '../../../../protocol/core/errors.ts';
import type { FrameworkId, RequestId } from '../../../../protocol/core/ids.ts';
import type { InjectedBugs } from '../../../core/injected-bugs.ts';
import { BackfillReservations } from '../backfill/reservations.ts';
import { RunTimePredictor } from '../backfill/run-times.ts';
import type { FairShare } from '../fair-share/fair-share.ts';
import type { Allocation, Ledger, LedgerListener, ResourcePool } from '../ledger/ledger.ts';
import { SINGLE_RANK } from '../placement/gang.ts';
import { compileMinAllocatable, defaultMinAllocatable } from '../placement/min-allocatable.ts';
import { Places } from '../placement/places.ts';
import type { OfferConsumer, PendingRequest, Placement } from '../placement/request.ts';
import { isReservedFor, ReservedPoolIndex } from '../placement/reserved-resources.ts';
import { Candidates } from '../placement/search.ts';
import type { Policy, PolicyName } from '../policies/contract.ts';
import type { Role } from '../roles/role.ts';
import { Backfiller } from './backfiller.ts';
import type { EquivalenceClass } from './equivalence-class.ts';
import { Headroom } from './headroom.ts';
import { InstanceScheduler } from './instance-scheduler.ts';
import { OfferQueue, OfferQueues } from './offer-queue.ts';
import { PendingRequests } from './pending-requests.ts';
import { AllocatorQueries } from './queries.ts';
import { isServedBefore } from './queue-position.ts';
import { QueueSorter } from './queue-sorter.ts';
import { QuotaEnforcer } from './quota.ts';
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

export interface AllocatorOptions {
  /** Returns the wall time. Without it, no time passes. */
  readonly nowMs?: () => number;
  readonly minAllocatable?: typeof defaultMinAllocatable | undefined;
  readonly injectedBugs?: InjectedBugs;
}

export class Allocator implements LedgerListener {
  readonly runTimes = new RunTimePredictor();
  readonly reservations: BackfillReservations;
  readonly backfiller: Backfiller;
  readonly queries: AllocatorQueries;
  readonly instances: InstanceScheduler;
  /** Incremented when the pending requests or the free resources change. */
  version = 0;
  private readonly nowMs: () => number;
  private readonly ledger: Ledger;
  private policy: Policy;
  readonly candidates = new Candidates();
  private readonly reserved = new ReservedPoolIndex();
  private readonly pending: PendingRequests;
  private readonly offerQueues: OfferQueues;
  private readonly active = new Set<FrameworkId>();
  /** Queues that may have a request that can be placed. */
  private readonly activeQueues = new Set<RequestQueue>();
  private readonly quotas: QuotaEnforcer;
  private readonly headroom: Headroom;
  /** The free resources beyond the quota headroom may have grown since the last allocation. */
  private hasSurplusGrown = false;
  /**
   * The sorter of the last round. It is retained because V8 discards the optimized code when the
   * last instance of a class is collected.
   */
  private sorter: QueueSorter<RequestQueue | OfferQueue> | undefined;
  private isInRound = false;
  /** The version of the role tree for which the queues were sorted. */
  private orderedFor = -1;

  constructor(ledger: Ledger, policy: Policy, options: AllocatorOptions = {}) {
    const { nowMs = () => 0, minAllocatable = defaultMinAllocatable } = options;
    this.nowMs = nowMs;
    this.ledger = ledger;
    this.policy = policy;
    this.headroom = new Headroom(ledger.roles, () => this.policy.keepsHeadroom === true);
    this.quotas = new QuotaEnforcer(ledger, this.headroom);
    const forInstances = { places: new Places(ledger), reclaimed: new Map<ResourcePool, Role>() };
    this.pending = new PendingRequests({
      ...forInstances,
      ledger,
      candidates: this.candidates,
      getAvailable: (pool) => this.reservations.getAvailable(pool),
      policy: () => this.policy,
      onUsersChanged: (role) => this.recheckUserLimits(role),
      onGroupRemoved: (group) => this.quotas.forget(group),
      onQueueRemoved: (queue) => this.activeQueues.delete(queue),
    });
    this.reservations = new BackfillReservations({
      ledger,
      candidates: this.candidates,
      runTimes: this.runTimes,
      nowMs,
      isBelowGuarantee: (role) => this.policy.isBelowGuarantee?.(ledger.roles.find(role)!) === true,
      injectedBugs: options.injectedBugs,
      onLost: ({ requestId }) => this.backfiller.suspend(requestId),
      onReleased: (pool) => this.onCapacityIncreased(pool),
    });
    this.backfiller = new Backfiller({
      reservations: this.reservations,
      runTimes: this.runTimes,
      pending: this.pending,
      quotas: this.quotas,
      nowMs,
      policy: () => this.policy,
      isActive: ({ queue }) => this.isActive(queue),
      place: (entry, pools, placements) => this.place(entry, pools, placements),
    });
    this.offerQueues = new OfferQueues({
      ledger,
      headroom: this.headroom,
      candidates: this.candidates,
      reserved: this.reserved,
      reservations: this.reservations,
      backfiller: this.backfiller,
      isAllocatable: compileMinAllocatable(minAllocatable),
      policy: () => this.policy,
    });
    this.queries = new AllocatorQueries({
      pending: this.pending,
      offerQueues: this.offerQueues,
      reservations: this.reservations,
      backfiller: this.backfiller,
      quotas: this.quotas,
      policy: () => this.policy,
      isActive: (queue) => this.isActive(queue),
    });
    this.instances = new InstanceScheduler({
      ...forInstances,
      ledger,
      pending: this.pending,
      quotas: this.quotas,
      reservations: this.reservations,
      nowMs,
      policy: () => this.policy,
      injectedBugs: options.injectedBugs,
      allocator: this,
    });
    ledger.listener = this;
    ledger.fairShare.start(nowMs);
  }

  get policyName(): PolicyName {
    return this.policy.name;
  }

  get isStrict(): boolean {
    return this.policy.isStrict;
  }

  get fairShare(): FairShare {
    return this.ledger.fairShare;
  }

  get pendingCount(): number {
    return this.pending.size;
  }

  /** Switches the policy. Offers, running tasks and pending requests are not affected. */
  usePolicy(policy: Policy): void {
    this.policy = policy;
    // Invalidates cached shares, which each policy computes differently.
    this.ledger.roles.invalidate();
    this.reservations.remove(() => true);
    for (const queue of this.pending.queues.values()) queue.reorder(policy);
    this.settingsChanged();
  }

  /** Call after quotas or weights of roles have changed. */
  settingsChanged(): void {
    this.backfiller.requestPass();
    for (const role of this.quotas.roles()) this.unblockRole(role);
    this.offerQueues.resetSearches(() => true);
    for (const queue of this.pending.queues.values()) this.activateQueue(queue);
  }

  // ── Pending demand ───────────────────────────────────────────────────────────────────────────────────────────

  /** Only active frameworks are allocated resources. */
  activateFramework(frameworkId: FrameworkId): void {
    this.active.add(frameworkId);
    this.backfiller.requestPass();
    for (const queue of this.pending.queues.values())
      if (queue.account.frameworkId === frameworkId) this.activateQueue(queue);
    this.resetOfferSearch(frameworkId);
  }

  deactivateFramework(frameworkId: FrameworkId): void {
    this.active.delete(frameworkId);
    this.reservations.remove(({ request }) => request.frameworkId === frameworkId);
    for (const queue of this.pending.queues.values()) {
      if (queue.account.frameworkId !== frameworkId) continue;
      this.activeQueues.delete(queue);
      queue.setActive(false);
    }
    this.resetOfferSearch(frameworkId);
  }

  /** Starts offering the framework any free resources in this role. */
  addOfferConsumer(frameworkId: FrameworkId, role: string, offerConsumer: OfferConsumer): void {
    this.offerQueues.add(frameworkId, role, offerConsumer);
  }

  removeOfferConsumer(frameworkId: FrameworkId, role: string): void {
    this.offerQueues.remove(frameworkId, role);
  }

  /**
   * Reconsiders all agents for the framework, after its offer filters were cleared or some have
   * expired.
   */
  resetOfferSearch(frameworkId: FrameworkId): void {
    this.offerQueues.resetSearches((account) => account.frameworkId === frameworkId);
  }

  /** The request stays pending until it is placed or dequeued. */
  enqueue(request: PendingRequest): void {
    this.offerQueues.onEnqueued(request);
    this.version += 1;
    const entry = this.pending.add(request);
    this.activateQueue(entry.group.queue);
    this.backfiller.onEnqueued(entry);
  }

  /** Returns whether the request was pending. */
  dequeue(requestId: RequestId): boolean {
    const entry = this.pending.get(requestId);
    if (entry === undefined) return false;
    this.remove(entry);
    return true;
  }

  private remove(entry: QueueEntry): void {
    this.version += 1;
    this.pending.remove(entry);
    if (this.reservations.all.length > 0)
      this.reservations.remove(({ request }) => request === entry.request);
  }

  getPending(requestId: RequestId): PendingRequest | undefined {
    return this.pending.get(requestId)?.request;
  }

  // ── Allocation ──────────────────────────────────────────────────────────────────────────────────────────────

  /**
   * Runs the allocator. `more` is true if another call could place more without any other change.
   */
  allocate({ placedMax, includeOfferQueues, isOutOfTime = () => false }: AllocateOptions): {
    readonly placements: readonly Placement[];
    readonly more: boolean;
  } {
    const placements: Placement[] = [];
    if (this.hasSurplusGrown && this.headroom.isEnforced) this.settingsChanged();
    this.hasSurplusGrown = false;
    this.resortIfSharesChanged();
    this.ledger.fairShare.refresh();
    const withOfferQueues = includeOfferQueues || this.pending.size > 0;
    let more = true;
    // Each round sorts again, because under `lrf` a long-waiting request may have moved to the
    // front.
    while (more && placements.length < placedMax) {
      if (!this.instances.serve(placements, () => placements.length >= placedMax || isOutOfTime()))
        break;
      this.backfiller.serveReservations(placements);
      if (this.isHeadBlocked()) return { placements, more: false };
      const most = Math.min(placedMax, placements.length + PLACEMENTS_PER_TURN);
      more =
        this.runRound(placements, most, withOfferQueues, isOutOfTime) ||
        this.backfiller.fillGaps(placements, most);
      if (isOutOfTime()) break;
    }
    return { placements, more };
  }

  /** A strict policy places nothing until the first request fits. */
  private isHeadBlocked(): boolean {
    const head = this.policy.isStrict ? this.reservations.all[0]?.request : undefined;
    return head !== undefined && this.pending.get(head.requestId)!.group.requestClass.isExhausted;
  }

  /** Returns whether more might be placed. */
  private runRound(
    placements: Placement[],
    placedMax: number,
    withOfferQueues: boolean,
    isOutOfTime: () => boolean,
  ): boolean {
    const { root } = this.ledger.roles;
    const sorter = new QueueSorter<RequestQueue | OfferQueue>(this.policy, root);
    // A queue without a ready request is reactivated when it gets one.
    for (const queue of this.activeQueues)
      if (queue.first === undefined) this.activeQueues.delete(queue);
      else sorter.add(queue);
    if (withOfferQueues)
      for (const offerQueue of this.offerQueues.values())
        if (this.isActive(offerQueue)) sorter.add(offerQueue);
    this.sorter = sorter;
    this.isInRound = true;
    let queue = sorter.next();
    for (; queue !== undefined && placements.length < placedMax; queue = this.nextQueue(sorter)) {
      const mayOvertake =
        queue instanceof OfferQueue
          ? this.offerQueues.serve(queue, placements)
          : this.serve(queue.first!, placements);
      if (!mayOvertake && this.policy.isStrict) {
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
      this.activeQueues.size === 0 && this.offerQueues.agents.isEmpty && this.reserved.isEmpty;
    return isOver ? undefined : sorter.next();
  }

  private resortIfSharesChanged(): void {
    const { version } = this.ledger.roles;
    if (!this.policy.dependsOnShares || this.orderedFor === version) return;
    this.orderedFor = version;
    for (const queue of this.pending.queues.values()) queue.reorder(this.policy);
  }

  /**
   * Tries to place a request. Returns false if it or an earlier request waits for resources; a
   * strict policy then ends the round.
   */
  private serve(entry: QueueEntry, placements: Placement[]): boolean {
    const { group } = entry;
    const { requestClass } = group;
    const blockingRole = this.quotas.findBlockingRole(entry);
    if (blockingRole !== undefined) {
      this.quotas.block(group, blockingRole);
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
      if (requestClass.isPossible && this.policy.isStrict && requestClass.lacksOnlyCapacity)
        this.backfiller.reserveForHead(entry);
      return this.reservations.all.length === 0;
    }
    if (this.backfiller.reserveForEarlier((first) => isServedBefore(this.policy, first, entry)))
      return false;
    this.place(entry, agents, placements);
    return true;
  }

  /** Finds reserved resources for the request. Gangs and exclusive requests do not use them. */
  findReserved({ requestClass, queue }: RequestGroup): ResourcePool | undefined {
    if (requestClass.gang !== SINGLE_RANK || requestClass.isExclusive) return undefined;
    return this.reserved.find(
      queue.account.role,
      (pool) => !pool.reservation!.volume && requestClass.fitsOn(pool),
    );
  }

  /** `agents` has one entry per rank. */
  private place(entry: QueueEntry, agents: readonly ResourcePool[], placements: Placement[]): void {
    const { request, group } = entry;
    const { queue, requestClass } = group;
    const { account } = queue;
    const { frameworkId } = account;
    let rank = 0;
    for (const pool of agents) {
      if (pool.reservation === undefined) requestClass.search.markUsed(pool);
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
      const quantities = requestClass.isExclusive
        ? undefined
        : requestClass.getRankResources(pool).quantities;
      // Allocate before dequeuing: removing the last request of a queue releases its account.
      const allocation = this.ledger.allocateTo(account, pool, request, resources, 1, quantities);
      this.ledger.setRunTime(allocation, this.nowMs(), request.timeLimitMs);
      this.reservations.onPlaced(pool);
      placements.push({ frameworkId, request, allocation, rank: rank++ });
    }
    this.remove(entry);
    this.recheckUserLimits(account.role);
    this.policy.onServed(entry);
  }

  // ── Ledger events ───────────────────────────────────────────────────────────────────────────────────────────

  onOpened(pool: ResourcePool): void {
    this.invalidateHeadroom(pool);
    if (pool.reservation === undefined) this.candidates.add(pool);
    else this.reserved.add(pool);
    this.reservations.onOpened();
    this.onCapacityIncreased(pool);
    for (const role of this.ledger.roles.relative) {
      this.unblockRole(role);
      this.resetOfferQueues(role);
    }
  }

  onLocated(pool: ResourcePool): void {
    for (const requestClass of this.pending.classes.values())
      if (
        requestClass.kind !== undefined &&
        this.ledger.getSpread(requestClass.kind)?.has(pool) === true
      )
        this.restartSearch(requestClass);
  }

  onClosed(pool: ResourcePool): void {
    this.invalidateHeadroom(pool);
    if (pool.reservation !== undefined) {
      this.reserved.remove(pool);
      return;
    }
    this.candidates.remove(pool);
    this.offerQueues.agents.forget(pool);
    // A request whose size was estimated from this agent may now be within its quota.
    for (const role of this.quotas.roles()) this.unblockRole(role);
    this.reservations.onChanged(pool);
  }

  onCapacityIncreased(pool: ResourcePool): void {
    if (pool.reservation !== undefined) {
      this.onReservedCapacityIncreased(pool);
      return;
    }
    this.version += 1;
    for (const requestClass of this.pending.classes.values()) {
      if (!requestClass.search.onCapacityIncreased(pool)) continue;
      if (requestClass.isExhausted) this.reactivateClass(requestClass);
      // Only a gang can backfill because of an agent that has no reservation.
      if (requestClass.gang !== SINGLE_RANK) this.backfiller.requestPass();
    }
    this.offerQueues.agents.onCapacityIncreased(pool);
  }

  onReleased(allocation: Allocation): void {
    const { account, kind, pool } = allocation;
    this.reservations.onReleased(allocation);
    if (allocation.isInstance) this.instances.places.onReleased(allocation);
    this.invalidateHeadroom(pool);
    for (const role of account.role.path) {
      this.unblockRole(role);
      if (role.settings.maximum !== undefined) this.resetOfferQueues(role);
    }
    if (kind === undefined) return;
    for (const requestClass of this.pending.classes.values())
      if (requestClass.kind === kind) this.restartSearch(requestClass);
  }

  private invalidateHeadroom(pool: ResourcePool): void {
    this.headroom.onPoolChanged(pool);
    this.hasSurplusGrown = true;
  }

  private onReservedCapacityIncreased(pool: ResourcePool): void {
    for (const queue of this.pending.queues.values()) {
      if (!isReservedFor(queue.account.role, pool)) continue;
      for (const group of queue.groups.values()) {
        group.mayUseReserved = true;
        queue.refresh(group);
      }
      this.activateQueue(queue);
    }
    for (const offerQueue of this.offerQueues.values())
      if (isReservedFor(offerQueue.account.role, pool)) offerQueue.mayUseReserved = true;
  }

  restartSearch(requestClass: EquivalenceClass): void {
    requestClass.search.reset();
    this.backfiller.requestPass();
    if (requestClass.isExhausted) this.reactivateClass(requestClass);
  }

  private reactivateClass(requestClass: EquivalenceClass): void {
    requestClass.isExhausted = false;
    for (const group of requestClass.groups) {
      group.queue.refresh(group);
      this.activateQueue(group.queue);
    }
  }

  /**
   * Call when the role's quota has grown or its allocation has shrunk: any agent may now be
   * offerable to it.
   */
  private resetOfferQueues(role: Role): void {
    this.offerQueues.resetSearches((account) => account.role.path.includes(role));
  }

  private isActive({ account }: OfferQueue | RequestQueue): boolean {
    return this.active.has(account.frameworkId);
  }

  private activateQueue(queue: RequestQueue): void {
    if (!this.isActive(queue)) return;
    this.activeQueues.add(queue);
    queue.setActive(true);
    if (this.isInRound) this.sorter!.add(queue);
  }

  // ── Quotas ──────────────────────────────────────────────────────────────────────────────────────────────────

  /**
   * User limits depend on the allocations of all users of the role, and on which users have pending
   * requests.
   */
  private recheckUserLimits(role: Role): void {
    for (const above of role.path)
      if (above.settings.userLimit !== undefined) this.unblockRole(above);
  }

  unblockRole(role: Role): void {
    for (const group of this.quotas.unblock(role)) {
      this.backfiller.requestPass();
      group.queue.refresh(group);
      this.activateQueue(group.queue);
    }
  }

  /** Throws InvariantError if an invariant is violated. */
  invariants(): void {
    this.pending.invariants();
    this.backfiller.invariants();
  }
}
