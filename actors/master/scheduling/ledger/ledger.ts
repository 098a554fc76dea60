/**
 * The resource ledger: the single source of truth for what is allocated and what is free, by agent,
 * role, framework and user. This file keeps the allocations, and its base class the agents' pools.
 *
 * An allocation is the share of one agent that an offer, a launch or an orphaned attempt holds.
 * Allocations on a disconnected agent remain until their tasks end, and still count against their
 * framework.
 */
import { assert } from '#protocol/core/errors.ts';
import type { AgentId, FrameworkId } from '#protocol/core/ids.ts';
import type { Reservation } from '#protocol/resources/mesos-resources.ts';
import { type Quantities, toQuantities } from '#protocol/resources/quantities.ts';
import {
  addResources,
  contains,
  NOTHING,
  type Resources,
  subtractResources,
} from '#protocol/resources/resources.ts';
import { FairShare } from '../fair-share/fair-share.ts';
import type { Account, Role } from '../roles/role.ts';
import type { Roles } from '../roles/roles.ts';
import {
  type Allocation,
  attemptsPerAgentMax,
  type MutableAllocation,
  type MutablePool,
  type OpenAgent,
  type ResourceConsumer,
  type ResourcePool,
} from './allocation.ts';
import { InstanceAllocations } from './instance-allocations.ts';
import type { Loan } from './loans.ts';
import { ResourcePools } from './resource-pools.ts';
import { StablePorts } from './stable-ports.ts';
import { AllocationTotals, type Spread } from './totals.ts';

export {
  type Allocation,
  attemptsPerAgentMax,
  type OpenAgent,
  type ResourceConsumer,
  type ResourcePool,
};

export class Ledger extends ResourcePools {
  readonly fairShare: FairShare;
  readonly instances = new InstanceAllocations();
  readonly stablePorts = new StablePorts();
  private readonly totals: AllocationTotals;
  /** Sequence counter for accounts and allocations. */
  lastOrder = 0;
  /**
   * Cache of the last `allocate` call: recovery allocates the same resources object thousands of
   * times.
   */
  private lastAllocated: Pick<Allocation, 'resources' | 'quantities'> | undefined;

  constructor(roles: Roles) {
    super(roles);
    this.fairShare = new FairShare(roles);
    this.totals = new AllocationTotals(() => this.allocations(), this.fairShare);
  }

  /** Sums a framework's launches and offers in all roles. Scans all allocations. */
  sumByFramework(frameworkId: FrameworkId): Resources {
    let sum = NOTHING;
    for (const { account, resources } of this.allocations())
      if (account.frameworkId === frameworkId) sum = addResources(sum, resources);
    return sum;
  }

  /** Returns where tasks of this kind run; undefined if none does. */
  getSpread(kind: string): Spread | undefined {
    return this.totals.getSpread(kind);
  }

  /** Returns each user's total in a role and its subroles. */
  getTotalsByUser(role: Role): ReadonlyMap<string, Quantities> {
    return this.totals.getTotalsByUser(role);
  }

  /**
   * Records an allocation without checking that it fits: agent reports and recovered launches are
   * facts.
   */
  allocate(
    agentId: AgentId,
    consumer: ResourceConsumer,
    resources: Resources,
    attempts: number,
    reservation?: Reservation,
  ): Allocation {
    const account = this.acquireAccount(consumer.frameworkId, consumer.role);
    const pool = this.getOrCreatePool(agentId, reservation);
    if (this.lastAllocated?.resources !== resources)
      this.lastAllocated = { resources, quantities: toQuantities(resources) };
    const allocation = this.allocateTo(
      account,
      pool,
      consumer,
      resources,
      attempts,
      this.lastAllocated.quantities,
    );
    this.releaseAccount(account);
    return allocation;
  }

  /**
   * Like `allocate`, for a caller that already has the account and the pool, and perhaps the
   * quantities.
   */
  allocateTo(
    account: Account,
    from: ResourcePool,
    consumer: Omit<ResourceConsumer, 'frameworkId' | 'role'>,
    resources: Resources,
    attempts: number,
    quantities = toQuantities(resources),
  ): Allocation {
    const pool = from as MutablePool;
    const { role } = account;
    account.refCount += 1;
    const allocation: MutableAllocation = {
      pool,
      account,
      user: consumer.user,
      kind: consumer.kind,
      resources,
      quantities,
      attempts,
      priority: consumer.priority ?? 0,
      order: ++this.lastOrder,
      startedAtMs: 0,
      timeLimitMs: undefined,
    };
    pool.allocations.add(allocation);
    pool.allocated = addResources(pool.allocated, resources);
    pool.attempts += attempts;
    this.totals.count(allocation, 1);
    allocation.account.allocated.allocationCount += 1;
    for (const above of role.path) above.allocated.allocationCount += 1;
    role.own.allocationCount += 1;
    this.updateFree(pool);
    return allocation;
  }

  /**
   * Orders an allocation that an earlier leader made at wall time `atMs` before all allocations of
   * this leader.
   */
  backdate(allocation: Allocation, atMs: number): void {
    const order = atMs - Number.MAX_SAFE_INTEGER;
    (allocation as MutableAllocation).order = order;
    allocation.account.order = Math.min(allocation.account.order, order);
  }

  /** Records when the allocation's task has started and how long it may run, for backfill. */
  setRunTime(allocation: Allocation, startedAtMs: number, timeLimitMs: number | undefined): void {
    const mutable = allocation as MutableAllocation;
    mutable.startedAtMs = startedAtMs;
    mutable.timeLimitMs = timeLimitMs;
  }

  release(allocation: Allocation): void {
    const pool = allocation.pool as MutablePool;
    assert(
      pool.allocations.delete(allocation),
      `allocation on agent ${pool.agentId} was released twice`,
    );
    pool.allocated = subtractResources(pool.allocated, allocation.resources);
    pool.attempts -= allocation.attempts;
    this.totals.count(allocation, -1);
    if (allocation.isInstance) this.instances.delete(allocation);
    this.updateFree(pool);
    // A draining agent's pool is opened briefly for short tasks. It must not enter the searches.
    if (pool.agent !== undefined && !this.draining.has(pool.agentId))
      this.listener?.onCapacityIncreased(pool);
    this.listener?.onReleased(allocation);
    this.dropEmpty(pool);
    this.releaseAccount(allocation.account);
    this.openMissing(pool.agentId);
  }

  /**
   * Records a loan without checking that it fits. A loan is what a revocable task holds in place of
   * an allocation: cpus that others do not use, and free memory. Of the allocator's rules only
   * spread constraints see it: a singleton must not start beside a revocable task of its name.
   */
  lend(agentId: AgentId, consumer: ResourceConsumer, resources: Resources): Loan {
    const loan: Loan = {
      pool: this.getOrCreatePool(agentId),
      account: this.acquireAccount(consumer.frameworkId, consumer.role),
      user: consumer.user,
      kind: consumer.kind,
      resources,
      quantities: toQuantities(resources),
    };
    this.loans.add(loan);
    this.totals.countKind(loan, 1);
    return loan;
  }

  endLoan(loan: Loan): void {
    this.loans.delete(loan);
    this.totals.countKind(loan, -1);
    if (loan.kind !== undefined) this.listener?.onKindEnded(loan.kind);
    this.dropEmpty(loan.pool as MutablePool);
    this.releaseAccount(loan.account);
  }

  /** Releases part of an allocation. Its attempt count does not change. */
  releasePart(from: Allocation, resources: Resources): void {
    const whole = from as MutableAllocation;
    const pool = from.pool as MutablePool;
    assert(contains(whole.resources, resources), 'a part must not exceed its allocation');
    this.totals.count({ ...whole, quantities: toQuantities(resources), attempts: 0 }, -1);
    whole.resources = subtractResources(whole.resources, resources);
    whole.quantities = toQuantities(whole.resources);
    pool.allocated = subtractResources(pool.allocated, resources);
    this.updateFree(pool);
    if (pool.agent !== undefined) this.listener?.onCapacityIncreased(pool);
  }

  /** Returns the framework's account in the role, which stays alive until `releaseAccount`. */
  acquireAccount(frameworkId: FrameworkId, role: string): Account {
    const account = this.roles.getOrCreate(role).account(frameworkId);
    if (account.refCount === 0) account.order = ++this.lastOrder;
    account.refCount += 1;
    return account;
  }

  releaseAccount(account: Account): void {
    account.refCount -= 1;
    if (account.refCount > 0) return;
    account.role.accounts.delete(account.frameworkId);
    this.roles.drop(account.role);
  }

  /**
   * Splits off an allocation for one attempt, which is one of those that the original counts or
   * else an additional one. Returns undefined if the agent has reached its attempt limit.
   */
  split(from: Allocation, resources: Resources): Allocation | undefined {
    const whole = from as MutableAllocation;
    const pool = from.pool as MutablePool;
    const isNew = whole.attempts === 0;
    if (isNew && pool.attempts >= attemptsPerAgentMax) return undefined;
    assert(contains(whole.resources, resources), 'a part must not exceed its allocation');
    const allocation: MutableAllocation = {
      pool,
      account: whole.account,
      user: whole.user,
      kind: whole.kind,
      resources,
      quantities: toQuantities(resources),
      attempts: 1,
      priority: whole.priority,
      order: ++this.lastOrder,
      startedAtMs: whole.startedAtMs,
      timeLimitMs: whole.timeLimitMs,
    };
    whole.resources = subtractResources(whole.resources, resources);
    whole.quantities = toQuantities(whole.resources);
    if (isNew) {
      pool.attempts += 1;
      this.totals.countTasks(allocation, 1);
    } else whole.attempts -= 1;
    whole.account.refCount += 1;
    pool.allocations.add(allocation);
    this.changed.add(pool);
    return allocation;
  }

  /** Merges `other` into `into`. Both must have the same pool and account. */
  merge(into: Allocation, other: Allocation): void {
    const pool = into.pool as MutablePool;
    const whole = into as MutableAllocation;
    assert(
      other.pool === into.pool && other.account === into.account && other !== into,
      'merged allocations must be distinct and have the same pool and account',
    );
    this.totals.merge(into, other);
    whole.resources = addResources(into.resources, other.resources);
    whole.quantities = toQuantities(whole.resources);
    whole.attempts += other.attempts;
    pool.allocations.delete(other);
    this.changed.add(pool);
    this.releaseAccount(other.account);
  }
}
