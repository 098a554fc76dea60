/** The pools into which the ledger divides each agent's resources: one unreserved, and one per reservation. */
import { assert } from '#protocol/core/errors.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import {
  type Reservation,
  type Reserved,
  reservationKey,
} from '#protocol/resources/mesos-resources.ts';
import { toQuantities } from '#protocol/resources/quantities.ts';
import {
  addResources,
  contains,
  isNegative,
  NOTHING,
  type Resources,
  subtractResources,
} from '#protocol/resources/resources.ts';
import type { Roles } from '../roles/roles.ts';
import {
  type Allocation,
  isBalanced,
  type MutablePool,
  type OpenAgent,
  type ResourcePool,
  subtractOrNothing,
} from './allocation.ts';
import { Loans } from './loans.ts';
import { Reservations } from './reservations.ts';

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
  /** A task of this kind has ended, which may satisfy the spread constraints of others. */
  onKindEnded(kind: string): void;
}

export abstract class ResourcePools {
  readonly roles: Roles;
  readonly reservations = new Reservations();
  readonly loans = new Loans();
  /**
   * The agents that are closed only because of a drain, with the wall time by which a new task must
   * reach its limit there. `close` removes an agent.
   */
  readonly draining = new Map<AgentId, { readonly agent: OpenAgent; readonly untilMs: number }>();
  listener: LedgerListener | undefined;
  /** Pools that have changed since the last consistency check. */
  protected readonly changed = new Set<MutablePool>();
  /** Keyed by agent id for unreserved resources, and by agent id and reservation otherwise. */
  private readonly pools = new Map<string, MutablePool>();

  constructor(roles: Roles) {
    this.roles = roles;
  }

  /**
   * Returns the agent's unreserved pool. Undefined if the agent is closed, and has neither
   * allocations nor loans there.
   */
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
    const drain = this.draining.get(agentId);
    this.close(agentId);
    change();
    if (whole !== undefined) this.open(whole);
    if (drain !== undefined) this.draining.set(agentId, drain);
  }

  /**
   * Opens the unreserved pools of the draining agents for the duration of `use`. They become neither
   * capacity nor candidates, so no quota, offer, reservation or preemption counts on them.
   */
  withDrainingPools<Result>(use: (pools: readonly ResourcePool[]) => Result): Result {
    const attemptsBefore = new Map<MutablePool, number>();
    for (const [agentId, { agent }] of this.draining) {
      const pool = this.getOrCreatePool(agentId);
      let total = this.reservations.withVolumes(agentId, agent.total);
      for (const { resources } of this.reservations.on(agentId).values())
        total = subtractOrNothing(total, resources);
      pool.lastKnown = agent;
      pool.agent = { ...agent, total };
      this.updateFree(pool);
      attemptsBefore.set(pool, pool.attempts);
    }
    const result = use([...attemptsBefore.keys()]);
    for (const [pool, attempts] of attemptsBefore) {
      pool.agent = undefined;
      this.updateFree(pool);
      // `use` has placed a task here. The allocator may have noted the pool as open, and must
      // forget it.
      if (pool.attempts !== attempts) this.listener?.onClosed(pool);
      this.dropEmpty(pool);
    }
    return result;
  }

  /**
   * Records the attributes of an agent without opening it. Spread constraints need them for the
   * tasks that run there.
   */
  locate(agent: OpenAgent): void {
    for (const pool of this.listPools(agent.agentId)) {
      pool.lastKnown = agent;
      if (this.isUsed(pool)) this.listener?.onLocated(pool);
    }
  }

  /** Stops allocating on the agent. Existing allocations remain. */
  close(agentId: AgentId): void {
    this.draining.delete(agentId);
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

  /** On an overcommitted agent, a closed reservation may fit again after a release. */
  protected openMissing(agentId: AgentId): void {
    const reserved = this.reservations.on(agentId);
    const whole = this.pools.get(agentId);
    if (reserved.size === 0 || whole?.agent === undefined || this.draining.has(agentId)) return;
    for (const key of reserved.keys())
      if (this.pools.get(`${agentId} ${key}`)?.agent === undefined) {
        this.open(whole.lastKnown!);
        return;
      }
  }

  protected *allocations(): Generator<Allocation> {
    for (const { allocations } of this.pools.values()) yield* allocations;
  }

  private openPool(agent: OpenAgent, total: Resources, reservation: Reservation | undefined): void {
    const pool = this.getOrCreatePool(agent.agentId, reservation);
    // The pool may have been created for a recovered task, whose copy of a volume has the task's
    // own path.
    pool.reservation = reservation;
    pool.lastKnown = agent;
    if (this.isUsed(pool)) this.listener?.onLocated(pool);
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

  protected getOrCreatePool(agentId: AgentId, reservation?: Reservation): MutablePool {
    const key = reservation === undefined ? agentId : getReservedPoolKey(agentId, reservation);
    return this.pools.getOrInsertComputed(key, () => ({
      agentId,
      reservation,
      agent: undefined,
      lastKnown: undefined,
      allocated: NOTHING,
      free: NOTHING,
      attempts: 0,
      allocations: new Set(),
    }));
  }

  protected updateFree(pool: MutablePool): void {
    pool.free =
      pool.agent === undefined ? NOTHING : subtractOrNothing(pool.agent.total, pool.allocated);
    // A pool is checked only once its agent has registered, so a warm standby checks none.
    if (pool.lastKnown !== undefined) this.changed.add(pool);
  }

  private isUsed({ allocations, reservation, agentId }: ResourcePool): boolean {
    return (
      allocations.size > 0 || (reservation === undefined && this.loans.listOn(agentId).size > 0)
    );
  }

  protected dropEmpty(pool: MutablePool): void {
    if (pool.agent !== undefined || this.isUsed(pool)) return;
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
