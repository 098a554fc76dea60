/**
 * Allocates free resources to pending requests and offer-based frameworks. The policy chooses who
 * is next, placement finds an agent, and the ledger records the allocation (rounds.ts). Allocation
 * is incremental: a request that did not fit is reconsidered only when an agent that could run it
 * gains free resources.
 *
 * Smaller requests may overtake one that does not fit. So that they do not delay it, it gets a
 * backfill reservation as soon as it would be overtaken (backfiller.ts). The instances of services
 * go before all of this (instance-scheduler.ts).
 */

import type { FrameworkId, RequestId } from '#protocol/core/ids.ts';
import { omitGroup } from '#protocol/resources/constraints.ts';
import { BackfillReservations } from '../backfill/reservations.ts';
import { RunTimePredictor } from '../backfill/run-times.ts';
import type { FairShare } from '../fair-share/fair-share.ts';
import type { Allocation, Ledger, ResourcePool } from '../ledger/ledger.ts';
import type { LedgerListener } from '../ledger/resource-pools.ts';
import { SINGLE_RANK } from '../placement/gang.ts';
import { compileMinAllocatable, defaultMinAllocatable } from '../placement/min-allocatable.ts';
import { Places } from '../placement/places.ts';
import type { OfferConsumer, PendingRequest } from '../placement/request.ts';
import { isReservedFor, ReservedPoolIndex } from '../placement/reserved-resources.ts';
import { Candidates } from '../placement/search.ts';
import type { Policy, PolicyName } from '../policies/contract.ts';
import type { Role } from '../roles/role.ts';
import { ShortTasks } from '../series/short-tasks.ts';
import { Backfiller } from './backfiller.ts';
import type { EquivalenceClass } from './equivalence-class.ts';
import { Headroom } from './headroom.ts';
import { InstanceScheduler } from './instance-scheduler.ts';
import { type OfferQueue, OfferQueues } from './offer-queue.ts';
import { PendingRequests } from './pending-requests.ts';
import { AllocatorQueries } from './queries.ts';
import { QuotaEnforcer } from './quota.ts';
import type { QueueEntry, RequestQueue } from './request-queue.ts';
import { type AllocateOptions, Rounds } from './rounds.ts';

export interface AllocatorOptions {
  /** Returns the wall time. Without it, no time passes. */
  readonly nowMs?: () => number;
  readonly minAllocatable?: typeof defaultMinAllocatable | undefined;
}

export class Allocator implements LedgerListener {
  readonly runTimes = new RunTimePredictor();
  readonly shortTasks = new ShortTasks();
  readonly reservations: BackfillReservations;
  readonly backfiller: Backfiller;
  readonly queries: AllocatorQueries;
  readonly instances: InstanceScheduler;
  /** Incremented when the pending requests or the free resources change. */
  version = 0;
  private readonly ledger: Ledger;
  private policy: Policy;
  readonly candidates = new Candidates();
  private readonly reserved = new ReservedPoolIndex();
  readonly pending: PendingRequests;
  private readonly offerQueues: OfferQueues;
  private readonly active = new Set<FrameworkId>();
  readonly rounds: Rounds;
  readonly quotas: QuotaEnforcer;
  private readonly headroom: Headroom;
  /**
   * The headroom is what some policies keep free for the unused guarantees of roles. This is set
   * when the free resources beyond it may have grown, so that `allocate` looks again at the
   * requests that the headroom has blocked.
   */
  private hasSurplusGrown = false;

  constructor(ledger: Ledger, policy: Policy, options: AllocatorOptions = {}) {
    const { nowMs = () => 0, minAllocatable = defaultMinAllocatable } = options;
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
      onQueueRemoved: (queue) => this.rounds.removeQueue(queue),
    });
    this.reservations = new BackfillReservations({
      ledger,
      candidates: this.candidates,
      nowMs,
      isBelowGuarantee: (role) => this.policy.isBelowGuarantee?.(ledger.roles.find(role)!) === true,
      onLost: ({ requestId }) => this.backfiller.suspend(requestId),
      onReleased: (pool) => this.onCapacityIncreased(pool),
    });
    const { pending, quotas, reservations } = this;
    const shared = { ledger, pending, quotas, reservations, nowMs, policy: () => this.policy };
    this.backfiller = new Backfiller({
      ...shared,
      runTimes: this.runTimes,
      isActive: ({ queue }) => this.isActive(queue),
      place: (entry, pools, placements) => this.rounds.place(entry, pools, placements),
    });
    this.offerQueues = new OfferQueues({
      ...shared,
      headroom: this.headroom,
      candidates: this.candidates,
      reserved: this.reserved,
      backfiller: this.backfiller,
      isAllocatable: compileMinAllocatable(minAllocatable),
    });
    this.queries = new AllocatorQueries({
      ...shared,
      offerQueues: this.offerQueues,
      backfiller: this.backfiller,
      isActive: (queue) => this.isActive(queue),
    });
    this.instances = new InstanceScheduler({
      ...shared,
      ...forInstances,
      findReserved: (group) => this.rounds.findReserved(group),
      allocator: this,
    });
    this.rounds = new Rounds({
      ...shared,
      offerQueues: this.offerQueues,
      reserved: this.reserved,
      backfiller: this.backfiller,
      instances: this.instances,
      shortTasks: this.shortTasks,
      isActive: (queue) => this.isActive(queue),
      onPlaced: (entry) => {
        this.remove(entry);
        this.recheckUserLimits(entry.group.queue.account.role);
      },
    });
    ledger.listener = this;
    ledger.fairShare.start(nowMs);
  }

  get currentPolicy(): Policy {
    return this.policy;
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
      this.rounds.removeQueue(queue);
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

  listActiveOfferQueues(): readonly OfferQueue[] {
    return [...this.offerQueues.values()].filter(({ account }) =>
      this.active.has(account.frameworkId),
    );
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

  /**
   * Replaces a pending request by one with other constraints. The new request keeps the age, the
   * nomination for preempted resources, and the backfill reservation, which is planned again.
   */
  amend(request: PendingRequest): void {
    const earlier = this.pending.get(request.requestId);
    if (earlier === undefined) return;
    this.version += 1;
    this.pending.remove(earlier);
    const entry = this.pending.add(request, earlier.priority);
    this.activateQueue(entry.group.queue);
    this.backfiller.onAmended(earlier, entry);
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

  /**
   * Runs the allocator. `more` is true if another call could place more without any other change.
   */
  allocate(options: AllocateOptions) {
    if (this.hasSurplusGrown && this.headroom.isEnforced) this.settingsChanged();
    this.hasSurplusGrown = false;
    return this.rounds.run(options);
  }

  // ── Ledger events ───────────────────────────────────────────────────────────────────────────────────────────

  onOpened(pool: ResourcePool): void {
    this.invalidateHeadroom(pool);
    if (pool.reservation === undefined) this.candidates.add(pool);
    else this.reserved.add(pool);
    this.reservations.onOpened();
    this.onCapacityIncreased(pool);
    // The limits of these roles are fractions of the cluster, which has just grown.
    for (const role of this.ledger.roles.relative) {
      this.unblockRole(role);
      this.resetOfferQueues(role);
    }
  }

  /**
   * An agent with recovered tasks has registered. Until now its attributes were unknown, and spread
   * constraints had to assume that its tasks were in every rack or zone. Those searches start over.
   */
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
      // To backfill is to start on resources that are reserved for a waiting request, and to end
      // before it needs them. New room on an unreserved agent allows that only for a gang, whose
      // other ranks may fit on reserved agents.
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
    if (kind !== undefined) this.onKindEnded(kind);
  }

  /**
   * A kind is the tasks of one name, which a spread constraint keeps apart. When one ends, agents
   * that have gained no resources may be allowed again, so the searches of that kind start over.
   */
  onKindEnded(kind: string): void {
    for (const requestClass of this.pending.classes.values())
      if (requestClass.kind && omitGroup(requestClass.kind) === omitGroup(kind))
        this.restartSearch(requestClass);
  }

  private invalidateHeadroom(pool: ResourcePool): void {
    this.headroom.onPoolChanged(pool);
    this.hasSurplusGrown = true;
  }

  /**
   * A pool with a `reservation` has resources that are reserved for one role, as in Mesos. That is
   * unrelated to the backfill reservations in `this.reservations`.
   */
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
    if (this.isActive(queue)) this.rounds.addQueue(queue);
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
