/**
 * The resource ledger: the single source of truth for what is allocated and what is free, by agent,
 * role, framework and user.
 *
 * An allocation is the share of one agent that an offer, a launch or an orphaned attempt holds.
 * Allocations on a disconnected agent remain until their tasks end, and still count against their
 * framework.
 */
import { assert } from '../../../../protocol/core/errors.ts';
import type { AgentId, FrameworkId } from '../../../../protocol/core/ids.ts';
import {
  type Reservation,
  type Reserved,
  reservationKey,
} from '../../../../protocol/resources/mesos-resources.ts';
import { type Quantities, toQuantities } from '../../../../protocol/resources/quantities.ts';
import {
  addResources,
  contains,
  isNegative,
  NOTHING,
  type Resources,
  subtractResources,
} from '../../../../protocol/resources/resources.ts';
import { FairShare } from '../fair-share/fair-share.ts';
import type { Account, Role } from '../roles/role.ts';
import type { Roles } from '../roles/roles.ts';
import {
  type Allocation,
  attemptsPerAgentMax,
  isBalanced,
  type MutableAllocation,
  type MutablePool,
  type OpenAgent,
  type ResourceConsumer,
  type ResourcePool,
  subtractOrNothing,
} from './allocation.ts';
import { InstanceAllocations } from './instance-allocations.ts';
import { Reservations } from './reservations.ts';
import { StablePorts } from './stable-ports.ts';
import { AllocationTotals, type Spread } from './totals.ts';

export {
  type Allocation,
  attemptsPerAgentMax,
  type OpenAgent,
  type ResourceConsumer,
  type ResourcePool,
};

/** Notifies the allocator of changes in free resources. */
export interface LedgerListener {
  /**
   * The agent of a pool with allocations has reported its attributes, which spread constraints
   * depend on.
   */
  onLocated(pool: ResourcePool): void;
  onOpened(pool: ResourcePool): void;
  onClosed(pool: ResourcePool): void;
  /** The pool has more free resources. */
  onCapacityIncreased(pool: ResourcePool): void;
  /** The allocation was released, so its role and all ancestors hold less. */
  onReleased(allocation: Allocation): void;
}

export class Ledger {
  readonly roles: Roles;
  readonly fairShare: FairShare;
  readonly reservations = new Reservations();
  readonly instances = new InstanceAllocations();
  readonly stablePorts = new StablePorts();
  listener: LedgerListener | undefined;
  /** Keyed by agent id for unreserved resources, and by agent id and reservation otherwise. */
  private readonly pools = new Map<string, MutablePool>();
  private readonly totals: AllocationTotals;
  /** Pools that have changed since the last consistency check. */
  private readonly changed = new Set<MutablePool>();
  /** Sequence counter for accounts and allocations. */
  lastOrder = 0;
  /**
   * Cache of the last `allocate` call: recovery allocates the same resources object thousands of
   * times.
   */
  private lastAllocated: Pick<Allocation, 'resources' | 'quantities'> | undefined;

  constructor(roles: Roles) {
    this.roles = roles;
    this.fairShare = new FairShare(roles);
    this.totals = new AllocationTotals(() => this.allocations(), this.fairShare);
  }

  /** Returns the agent's unreserved pool. */
  get(agentId: AgentId): ResourcePool | undefined {
    return this.pools.get(agentId);
  }

  /** Yields the open unreserved pools. */
  *openAgents(): Generator<ResourcePool> {
    for (const pool of this.all()) if (pool.agent !== undefined) yield pool;
  }

  /** Yields all unreserved pools. */
  *all(): Generator<ResourcePool> {
    for (const pool of this.pools.values()) if (pool.reservation === undefined) yield pool;
  }

  /** Yields one pool per agent and reservation. */
  *allReserved(): Generator<ResourcePool> {
    for (const pool of this.pools.values()) if (pool.reservation !== undefined) yield pool;
  }

  /** Makes the agent's resources available for allocation. Call again when they have changed. */
  open(agent: OpenAgent): void {
    const { agentId } = agent;
    const total = this.reservations.withVolumes(agentId, agent.total);
    this.close(agentId);
    let rest = total;
    const allocatedInAll = this.sumAllocatedOn(agentId);
    // While the agent is overcommitted, released resources do not become free.
    const isOverbooked = isNegative(subtractResources(total, allocatedInAll));
    let free = subtractOrNothing(total, allocatedInAll);
    for (const { reservation, resources } of this.reservations.on(agentId).values()) {
      const allocated =
        this.pools.get(getReservedPoolKey(agentId, reservation))?.allocated ?? NOTHING;
      const unused = subtractOrNothing(resources, allocated);
      // If the agent has returned with fewer resources, the reservation remains, but its pool stays
      // closed until it fits again.
      rest = subtractOrNothing(rest, contains(rest, resources) ? resources : allocated);
      if (isOverbooked || !contains(free, unused)) continue;
      free = subtractResources(free, unused);
      this.openPool(agent, resources, reservation);
    }
    this.openPool(agent, rest, undefined);
  }

  /** Reserves free resources for a role; `unreserve` reverses that. */
  reserve(agentId: AgentId, reservation: Reservation, resources: Resources): void {
    this.move(agentId, reservation, resources, 1);
  }

  unreserve(agentId: AgentId, reservation: Reservation, resources: Resources): void {
    this.move(agentId, reservation, resources, -1);
  }

  /**
   * Removes all of the role's reservations on the agent. Returns false, and changes nothing, if any
   * is in use.
   */
  unreserveAll(agentId: AgentId, role: string): boolean {
    const found = [...this.reservations.on(agentId).values()].filter(
      ({ reservation }) => reservation.role === role,
    );
    const isHeld = ({ reservation }: Reserved) =>
      (this.pools.get(getReservedPoolKey(agentId, reservation))?.allocations.size ?? 0) > 0;
    if (found.some(isHeld)) return false;
    this.rearrange(agentId, () => {
      for (const { reservation, resources } of found)
        this.reservations.change(agentId, reservation, resources, -1);
    });
    return true;
  }

  /**
   * Runs `change`, which modifies unallocated reservations of the agent. That is rare, so all its
   * pools are simply reopened.
   */
  rearrange(agentId: AgentId, change: () => void): void {
    const pool = this.pools.get(agentId);
    const whole = pool?.agent && pool.lastKnown;
    this.close(agentId);
    change();
    if (whole !== undefined) this.open(whole);
  }

  /**
   * Records the attributes of an agent without opening it. Spread constraints need them for the
   * tasks that run there.
   */
  locate(agent: OpenAgent): void {
    for (const pool of this.listPools(agent.agentId)) {
      pool.lastKnown = agent;
      if (pool.allocations.size > 0) this.listener?.onLocated(pool);
    }
  }

  /** Stops allocating on the agent. Existing allocations remain. */
  close(agentId: AgentId): void {
    for (const pool of this.listPools(agentId)) {
      if (pool.agent === undefined) continue;
      this.roles.removeCapacity(toQuantities(pool.agent.total));
      pool.agent = undefined;
      this.updateFree(pool);
      this.listener?.onClosed(pool);
      this.dropEmpty(pool);
    }
  }

  /** Returns what would be free on the agent if it had `total`, whether it is open or not. */
  computeFree(agentId: AgentId, total: Resources): Resources {
    return subtractOrNothing(total, this.sumAllocatedOn(agentId));
  }

  sumAllocatedOn(agentId: AgentId): Resources {
    return this.listPools(agentId).reduce(
      (sum, { allocated }) => addResources(sum, allocated),
      NOTHING,
    );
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
    if (pool.agent !== undefined) this.listener?.onCapacityIncreased(pool);
    this.listener?.onReleased(allocation);
    this.dropEmpty(pool);
    this.releaseAccount(allocation.account);
    this.openMissing(pool.agentId);
  }

  /** On an overcommitted agent, a closed reservation may fit again after a release. */
  private openMissing(agentId: AgentId): void {
    const reserved = this.reservations.on(agentId);
    const whole = this.pools.get(agentId);
    if (reserved.size === 0 || whole?.agent === undefined) return;
    for (const key of reserved.keys())
      if (this.pools.get(`${agentId} ${key}`)?.agent === undefined) {
        this.open(whole.lastKnown!);
        return;
      }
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

  /**
   * For the injected bug `resource-freed-twice`: subtracts the allocation from its pool a second
   * time.
   */
  releaseTwice({ pool, resources }: Allocation): void {
    const own = pool as MutablePool;
    const more = subtractResources(own.allocated, { ...resources, ports: [] });
    if (isNegative(more)) return;
    own.allocated = more;
    this.updateFree(own);
    if (pool.agent !== undefined) this.listener?.onCapacityIncreased(pool);
  }

  /** For an injected bug: releases the allocation without notifying the allocator. */
  releaseSilently(allocation: Allocation): void {
    const { listener } = this;
    this.listener = undefined;
    this.release(allocation);
    this.listener = listener;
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

  /**
   * Recomputes the pools that have changed since the last call, and returns the agents whose sums
   * do not match. A mismatch is a bug, and nothing more may be allocated on such an agent.
   */
  takeUnbalanced(): readonly AgentId[] {
    const wrong: AgentId[] = [];
    for (const pool of this.changed) if (!isBalanced(pool)) wrong.push(pool.agentId);
    this.changed.clear();
    return wrong;
  }

  private *allocations(): Generator<Allocation> {
    for (const { allocations } of this.pools.values()) yield* allocations;
  }

  private openPool(agent: OpenAgent, total: Resources, reservation: Reservation | undefined): void {
    const pool = this.getOrCreatePool(agent.agentId, reservation);
    // The pool may have been created for a recovered task, whose copy of a volume has the task's
    // own path.
    pool.reservation = reservation;
    pool.lastKnown = agent;
    if (pool.allocations.size > 0) this.listener?.onLocated(pool);
    pool.agent = { ...agent, total };
    this.updateFree(pool);
    this.roles.addCapacity(toQuantities(total));
    this.listener?.onOpened(pool);
  }

  private move(
    agentId: AgentId,
    reservation: Reservation,
    resources: Resources,
    sign: 1 | -1,
  ): void {
    const pool = this.pools.get(agentId);
    const from = sign === 1 ? pool : this.pools.get(getReservedPoolKey(agentId, reservation));
    assert(
      from !== undefined && contains(from.free, resources),
      'only free resources can be reserved or unreserved',
    );
    this.rearrange(agentId, () => this.reservations.change(agentId, reservation, resources, sign));
  }

  private listPools(agentId: AgentId): readonly MutablePool[] {
    const found = [this.pools.get(agentId)];
    for (const { reservation } of this.reservations.on(agentId).values())
      found.push(this.pools.get(getReservedPoolKey(agentId, reservation)));
    return found.filter((pool) => pool !== undefined);
  }

  private getOrCreatePool(agentId: AgentId, reservation?: Reservation): MutablePool {
    const key = reservation === undefined ? agentId : getReservedPoolKey(agentId, reservation);
    let pool = this.pools.get(key);
    if (pool === undefined) {
      pool = {
        agentId,
        reservation,
        agent: undefined,
        lastKnown: undefined,
        allocated: NOTHING,
        free: NOTHING,
        attempts: 0,
        allocations: new Set(),
      };
      this.pools.set(key, pool);
    }
    return pool;
  }

  private updateFree(pool: MutablePool): void {
    pool.free =
      pool.agent === undefined ? NOTHING : subtractOrNothing(pool.agent.total, pool.allocated);
    // A pool is checked only once its agent has registered, so a warm standby checks none.
    if (pool.lastKnown !== undefined) this.changed.add(pool);
  }

  private dropEmpty(pool: MutablePool): void {
    if (pool.agent !== undefined || pool.allocations.size > 0) return;
    const { agentId, reservation } = pool;
    this.pools.delete(
      reservation === undefined ? agentId : getReservedPoolKey(agentId, reservation),
    );
  }
}

/** Agent ids contain no spaces, so keys cannot collide. */
function getReservedPoolKey(agentId: AgentId, reservation: Reservation): string {
  return `${agentId} ${reservationKey(reservation)}`;
}
