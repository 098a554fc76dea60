/**
 * Serves the requests of service instances, before the policy serves any other
 * (docs/design/services.md#places).
 *
 * A *place* is the resources that one instance keeps between its tasks, so that batch work cannot
 * take them during a restart or an update. A request is either for a task, or for the room that a
 * place keeps for its next task. A place that has this room is *secured*.
 */

import type { Obstacle, PlaceListener, Room } from '#actors/client/system/service-host.ts';
import type { RequestId } from '#protocol/core/ids.ts';
import {
  contains,
  countPorts,
  isNothing,
  NOTHING,
  type Resources,
} from '#protocol/resources/resources.ts';
import type { BackfillReservations } from '../backfill/reservations.ts';
import type { Allocation, Ledger, ResourcePool } from '../ledger/ledger.ts';
import { getServiceName, type Place, type Places } from '../placement/places.ts';
import type { PendingRequest, Placement } from '../placement/request.ts';
import { isReservedFor } from '../placement/reserved-resources.ts';
import { byPriority, type Policy } from '../policies/contract.ts';
import type { Role } from '../roles/role.ts';
import type { InstanceClass } from './instance-class.ts';
import type { PendingRequests } from './pending-requests.ts';
import type { QuotaEnforcer } from './quota.ts';
import type { QueueEntry, RequestGroup } from './request-queue.ts';

/** Finding out whether a demand waits only for batch work may examine every agent. */
const EXAMINED_MAX = 64;

export interface InstanceSchedulerDeps {
  readonly ledger: Ledger;
  readonly pending: PendingRequests;
  readonly quotas: QuotaEnforcer;
  readonly reservations: BackfillReservations;
  readonly places: Places;
  /** The active entries of `claimants`, which the instances' classes read. */
  readonly reclaimed: Map<ResourcePool, Role>;
  readonly nowMs: () => number;
  readonly policy: () => Policy;
  readonly findReserved: (group: RequestGroup) => ResourcePool | undefined;
  readonly allocator: {
    enqueue(request: PendingRequest): void;
    dequeue(requestId: RequestId): boolean;
    restartSearch(requestClass: RequestGroup['requestClass']): void;
    unblockRole(role: Role): void;
  };
}

export class InstanceScheduler {
  readonly places: Places;
  listener: PlaceListener | undefined;
  private readonly deps: InstanceSchedulerDeps;
  /** The roles for which instances were preempted in these pools, while they have requests. */
  private readonly claimants = new Map<ResourcePool, Role>();

  constructor(deps: InstanceSchedulerDeps) {
    this.deps = deps;
    this.places = deps.places;
  }

  get hasRequests(): boolean {
    return this.deps.pending.instanceGroups.size > 0;
  }

  /** Places all instances that fit, and reserves for the others. Returns false if `mustStop` ended it. */
  serve(placements: Placement[], mustStop: () => boolean): boolean {
    const { pending, quotas, allocator } = this.deps;
    this.refreshChanged();
    this.updateReclaimed();
    // An instance that is bound to an agent goes first, or one that has waited for longer would take
    // its room when that agent returns from a reboot.
    const isBound = (entry: QueueEntry) => getClass(entry).boundAgentId !== undefined;
    for (const isSelected of [isBound, () => true])
      if (!this.placeAll(isSelected, placements, mustStop)) return false;
    if (pending.instanceGroups.size === 0 && !quotas.isAwaited) return true;
    const heads = this.listHeads();
    // These instances would fit once batch work has ended. Small tasks would take each cpu that
    // becomes free, so we keep quota and agents for the instances.
    const waiting = heads
      .filter(({ group }) => group.requestClass.isPossible)
      .slice(0, EXAMINED_MAX)
      .filter((entry) => entry.group.requestClass.lacksOnlyCapacity && this.fitsQuotas(entry));
    // These need one agent, for example for a volume, and it is not open yet. After a start of the
    // cluster, batch work would use up their role's quota before that agent has registered.
    const withoutAgent = heads
      .values()
      .filter((entry) => getClass(entry).isBoundToClosedAgent)
      .flatMap(({ group }) => group.entries())
      .take(EXAMINED_MAX)
      .filter((entry) => this.fitsQuotas(entry))
      .toArray();
    for (const role of quotas.setAwaited(waiting, withoutAgent)) allocator.unblockRole(role);
    for (const entry of waiting) this.reserve(entry);
    return true;
  }

  private placeAll(
    isSelected: (entry: QueueEntry) => boolean,
    placements: Placement[],
    mustStop: () => boolean,
  ): boolean {
    // Each round takes one request of each group, and a placement may change the other groups.
    for (let hasPlaced = this.hasRequests; hasPlaced;) {
      hasPlaced = false;
      for (const entry of this.listHeads().filter(isSelected)) {
        const pool = entry.isRemoved ? undefined : this.findPool(entry);
        if (pool !== undefined) this.place(entry, pool, placements);
        hasPlaced ||= pool !== undefined;
        if (pool !== undefined && mustStop()) return false;
      }
    }
    return true;
  }

  /**
   * For a new leader, while agents are still registering: secures the places on their own or last
   * agents, before any other instance can take that room.
   */
  restore(): void {
    const { pending, quotas } = this.deps;
    this.refreshChanged();
    for (const entry of [...pending.instanceGroups].flatMap((group) => [...group.entries()])) {
      if (entry.isRemoved || entry.request.instance!.isTask) continue;
      const pool = this.findFormerPool(entry);
      if (pool && quotas.findBlockingRole(entry) === undefined) this.place(entry, pool, []);
    }
  }

  /**
   * Whether batch work could take something that a waiting instance can use: room on one of the open
   * agents, or quota, which also matters on an agent that is not open yet.
   */
  competesWithBatchWork(): boolean {
    return this.listHeads().some((entry) => {
      if (this.deps.quotas.appliesTo(entry)) return true;
      const obstacle = this.findObstacle(entry.request.requestId);
      return obstacle === 'none' || obstacle === 'batchWork';
    });
  }

  /** Gives a place the room that it asks for, if that is free, without waiting for the next round. */
  secureNow(place: Place, preferred: ResourcePool | undefined): void {
    const { pending, quotas } = this.deps;
    this.refreshChanged();
    const request = pending.listForPlace(place.id).find(({ instance }) => !instance!.isTask);
    const entry = request && pending.get(request.requestId);
    // There is no entry if the place is not asking for room, for example because it is secured.
    if (entry === undefined || quotas.findBlockingRole(entry) !== undefined) return;
    const fitsPreferred = preferred !== undefined && entry.group.requestClass.fitsOn(preferred);
    const pool = fitsPreferred ? preferred : this.findPool(entry);
    if (pool !== undefined) this.place(entry, pool, []);
  }

  /** Returns what keeps a pending request waiting. */
  findObstacle(requestId: RequestId): Obstacle {
    const { pending, quotas } = this.deps;
    const entry = pending.get(requestId)!;
    const { requestClass } = entry.group;
    if (quotas.findBlockingRole(entry) === undefined && requestClass.findPlacement()) return 'none';
    if (quotas.explain(entry)?.isTooLarge) return 'size';
    const reserved = this.listReservedPools(entry);
    if (!requestClass.isPossible && reserved.length === 0) return 'size';
    const hasRoom =
      requestClass.lacksOnlyCapacity || reserved.some((pool) => requestClass.fitsWhenFree(pool));
    return hasRoom && this.fitsQuotas(entry) ? 'batchWork' : 'instances';
  }

  /** Returns the room for `count` requests like a pending one, once these allocations are released. */
  measureRoom(
    requestId: RequestId,
    count: number,
    released: readonly Allocation[],
    isBesideBatchWork: boolean,
  ): Room {
    const { pending, quotas, ledger } = this.deps;
    const entry = pending.get(requestId)!;
    const requestClass = getClass(entry);
    const pools = [...ledger.openAgents()]
      .filter((pool) => requestClass.fitsIfEmpty(pool))
      .concat(this.listReservedPools(entry));
    const isReleased = new Set(released);
    const listStaying = (pool: ResourcePool) =>
      (isBesideBatchWork ? [...pool.allocations] : ledger.instances.listIn(pool)).filter(
        (one) => !isReleased.has(one),
      );
    const each = requestClass.getLeastQuantities(pools);
    return {
      fitting: requestClass.countRoom(pools, listStaying, count),
      isWithinQuota: quotas.fitsBesideInstances(entry, [...isReleased], count, each),
    };
  }

  /** Passes the allocation of an instance's task to its place, or releases it. */
  onTaskEnded(attemptId: string, allocation: Allocation): void {
    const placeId = this.listener?.findPlaceId(attemptId);
    // The task has no place if its service no longer counts it as the task of an instance.
    if (placeId === undefined) this.deps.ledger.release(allocation);
    else this.places.onTaskEnded(placeId, allocation);
  }

  /**
   * Keeps instances of other roles out of the pool while the claimant is below its guarantee.
   * Otherwise the victim would take the room back, and be preempted for each of the claimant's tasks.
   */
  onPreempted(allocation: Allocation, claimant: Role): void {
    const keeper = this.places.findKeeper(allocation);
    this.claimants.set(allocation.pool, claimant);
    // Without a keeper, a running task has the allocation, and it is released when that task has
    // ended. Otherwise it is only room that a place keeps, which we can release at once.
    if (keeper === undefined) this.places.preempted.add(allocation);
    else this.places.release(keeper);
  }

  /**
   * Ends an inactive claim on a pool in which work is preempted for an instance. Its role may fall
   * below its guarantee by that, and would then keep the instance out and get the room back.
   */
  onRoomMade(pool: ResourcePool): void {
    if (!this.deps.reclaimed.has(pool)) this.claimants.delete(pool);
  }

  /** Queues the requests of changed places again, in the classes that match what they own now. */
  private refreshChanged(): void {
    const { pending, allocator } = this.deps;
    const { changed } = this.places;
    for (const placeId of changed)
      for (const request of pending.listForPlace(placeId)) {
        allocator.dequeue(request.requestId);
        allocator.enqueue(request);
      }
    changed.clear();
  }

  /** Withdraws the place's request for room, if it has one. */
  withdraw(place: Place): void {
    place.securedIn = place.demandKey = undefined;
    for (const { requestId, instance } of this.deps.pending.listForPlace(place.id))
      if (!instance!.isTask) this.deps.allocator.dequeue(requestId);
  }

  private listHeads(): QueueEntry[] {
    return [...this.deps.pending.instanceGroups]
      .map(({ first }) => first!)
      .sort((a, b) => (byPriority(a, b) ? -1 : 1));
  }

  private findPool(entry: QueueEntry): ResourcePool | undefined {
    const { quotas, findReserved } = this.deps;
    const { group } = entry;
    const { requestClass } = group;
    if (quotas.findBlockingRole(entry) !== undefined) return undefined;
    const pool =
      this.findFormerPool(entry) ?? (group.mayUseReserved ? findReserved(group) : undefined);
    if (pool !== undefined) return pool;
    group.mayUseReserved = false;
    const found = requestClass.isExhausted ? undefined : requestClass.search.next();
    requestClass.isExhausted = found === undefined;
    return found;
  }

  private findFormerPool({ request, group }: QueueEntry): ResourcePool | undefined {
    const requestClass = group.requestClass as InstanceClass;
    const { lastAgentId } = request.instance!;
    const last = lastAgentId && this.deps.ledger.get(lastAgentId);
    return requestClass.findOwnPool() ?? (last && requestClass.fitsOn(last) ? last : undefined);
  }

  place(entry: QueueEntry, pool: ResourcePool, placements: Placement[]): void {
    const { reservations, places, allocator } = this.deps;
    const { request, group } = entry;
    const { placeId, isTask } = request.instance!;
    if (pool.reservation === undefined) group.requestClass.search.markUsed(pool);
    if (isTask) {
      const place = places.find(placeId);
      const allocate = (kept: Resources) => this.allocateTask(entry, pool, kept);
      const allocation = place ? places.handOver(place, pool, allocate) : allocate(NOTHING);
      placements.push({ frameworkId: request.frameworkId, request, allocation });
      if (place !== undefined) this.withdraw(place);
    } else this.secure(entry, pool, places.getOrCreate(placeId));
    allocator.dequeue(request.requestId);
    reservations.onPlaced(pool);
    this.refreshChanged();
  }

  /** The task gets its stable ports, or else the kept ones, if there are as many as it needs. */
  private allocateTask({ request, group }: QueueEntry, pool: ResourcePool, kept: Resources) {
    const { ledger, nowMs } = this.deps;
    const { requestClass, queue } = group;
    const picked = requestClass.isExclusive
      ? requestClass.pickAllResources(pool, 0)
      : requestClass.pickResources(pool);
    const { placeId } = request.instance!;
    const withKeptPorts = { ...picked, ports: kept.ports };
    const mayKeepPorts =
      countPorts(kept.ports) === countPorts(picked.ports) &&
      contains(pool.free, withKeptPorts) &&
      ledger.stablePorts.mayReuse(pool, placeId, kept);
    const { ports } = ledger.stablePorts.take(
      pool,
      { ...NOTHING, ports: request.resources.ports },
      placeId,
    );
    const resources = mayKeepPorts ? withKeptPorts : { ...picked, ports };
    const allocation = ledger.allocateTo(queue.account, pool, request, resources, 1);
    ledger.setRunTime(allocation, nowMs(), request.timeLimitMs);
    ledger.instances.add(allocation);
    return allocation;
  }

  /** Allocates what the place lacks in the pool. */
  private secure({ request, group }: QueueEntry, pool: ResourcePool, place: Place): void {
    const { ledger, places } = this.deps;
    const requestClass = group.requestClass as InstanceClass;
    const { demandKey } = place;
    const missing = ledger.stablePorts.take(
      pool,
      requestClass.getRankResources(pool).resources,
      place.id,
    );
    const { cpus, mem } = requestClass.isExclusive ? pool.free : missing;
    const resources = { ...missing, cpus, mem };
    const attempts = requestClass.listOwned(pool).some((one) => one.attempts > 0) ? 0 : 1;
    if (place.kept[0]?.pool !== pool) places.release(place);
    if (attempts > 0 || !isNothing(resources)) {
      const allocation = ledger.allocateTo(group.queue.account, pool, request, resources, attempts);
      places.keep(place, Object.assign(allocation, { replaces: place.predecessor }));
    }
    Object.assign(place, { securedIn: pool, demandKey });
    this.listener?.onPlaceSecured(getServiceName(place.id));
  }

  private fitsQuotas(entry: QueueEntry): boolean {
    return this.deps.quotas.fitsBesideInstances(entry, getClass(entry).owned);
  }

  /** Returns the pools of the role's reservations that are large enough for the instance. */
  private listReservedPools({ group: { queue, requestClass } }: QueueEntry): ResourcePool[] {
    if (requestClass.isExclusive) return [];
    return [...this.deps.ledger.allReserved()].filter(
      (pool) =>
        !pool.reservation!.volume &&
        isReservedFor(queue.account.role, pool) &&
        requestClass.fitsIfEmpty(pool),
    );
  }

  private reserve(entry: QueueEntry): void {
    const { reservations, quotas } = this.deps;
    const { request, group } = entry;
    if (quotas.findBlockingRole(entry) === undefined)
      reservations.addForInstance(request, group.requestClass);
  }

  private updateReclaimed(): void {
    const { pending, reclaimed, policy, ledger, allocator } = this.deps;
    for (const [pool, role] of this.claimants) {
      const isWanted = pending.queues
        .values()
        .filter(({ account }) => account.role === role)
        .flatMap(({ groups }) => groups.values())
        .some(({ requestClass }) => requestClass.fitsIfEmpty(pool));
      if (!isWanted) this.claimants.delete(pool);
      const isActive = isWanted && role.path.some((one) => policy().isBelowGuarantee?.(one));
      if (reclaimed.get(pool) === (isActive ? role : undefined)) continue;
      if (isActive) reclaimed.set(pool, role);
      else reclaimed.delete(pool);
      ledger.instances.changes += 1;
      for (const { requestClass } of pending.instanceGroups) allocator.restartSearch(requestClass);
    }
  }
}

function getClass({ group }: QueueEntry): InstanceClass {
  return group.requestClass as InstanceClass;
}
