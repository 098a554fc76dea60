/**
 * The places of service instances (docs/design/services.md#places). A place keeps allocations in
 * the ledger while its instance has no running task, and the instance's next task takes them over.
 * The kernel fills places; only their service gives them up. The service also stores them for the
 * next leader.
 */
import {
  intersectResources,
  isNothing,
  NOTHING,
  type Resources,
  subtractResources,
} from '#protocol/resources/resources.ts';
import { sumResources } from '../ledger/instance-allocations.ts';
import type { Allocation, Ledger, ResourcePool } from '../ledger/ledger.ts';
import type { InstanceRequest } from './request.ts';

export interface Place {
  /** `<service>[<index>]`. */
  readonly id: string;
  /** The allocations that no task uses, all in one pool. */
  kept: readonly Allocation[];
  /** The allocation of the running task that the next one will replace. */
  predecessor: Allocation | undefined;
  /** The pool in which `kept` and `predecessor` together suffice for the next task. */
  securedIn: ResourcePool | undefined;
  /** Identifies the demand for which room is requested or secured. */
  demandKey: string | undefined;
}

export class Places {
  /** The places whose allocations have changed, so that their requests lack another amount. */
  readonly changed = new Set<string>();
  /** The allocations of instances that are being preempted, which are not kept. */
  readonly preempted = new Set<Allocation>();
  private readonly ledger: Ledger;
  private readonly byService = new Map<string, Map<string, Place>>();
  private readonly byAllocation = new Map<Allocation, Place>();
  /** An earlier leader has secured these, which this one can do only when their agent registers. */
  private readonly recovered = new WeakSet<Allocation>();

  constructor(ledger: Ledger) {
    this.ledger = ledger;
  }

  find(id: string): Place | undefined {
    return this.byService.get(getServiceName(id))?.get(id);
  }

  /** Returns the place that keeps this allocation, if no task uses it. */
  findKeeper(allocation: Allocation): Place | undefined {
    return this.byAllocation.get(allocation);
  }

  list(service: string): Place[] {
    return [...(this.byService.get(service)?.values() ?? [])];
  }

  getOrCreate(id: string): Place {
    const service = getServiceName(id);
    const places = this.byService.get(service) ?? new Map<string, Place>();
    const place = places.get(id) ?? {
      id,
      kept: [],
      predecessor: undefined,
      securedIn: undefined,
      demandKey: undefined,
    };
    this.byService.set(service, places.set(id, place));
    return place;
  }

  /** Returns the allocations that a request may count as its own. A task cannot use a running one. */
  listOwned({ placeId, isTask }: InstanceRequest): readonly Allocation[] {
    const { kept = [], predecessor } = this.find(placeId) ?? {};
    const isRunning = predecessor?.pool.allocations.has(predecessor) && !kept.includes(predecessor);
    return isTask || !isRunning ? kept : [...kept, predecessor!];
  }

  setPredecessor(place: Place, predecessor: Allocation | undefined): void {
    place.predecessor = predecessor;
    this.changed.add(place.id);
  }

  /** Keeps the allocation of an instance's ended task, unless the next task has room elsewhere. */
  onTaskEnded(id: string, allocation: Allocation): void {
    const place = this.getOrCreate(id);
    // After a failover the place may keep room on another agent, which has not registered yet, so
    // `securedIn` is unset. Keeping the ended task's allocation would give that room up.
    const recovered = place.kept.find((one) => this.recovered.has(one));
    const pool = place.securedIn ?? (recovered ?? allocation).pool;
    if (place.predecessor === allocation) this.setPredecessor(place, undefined);
    if (this.preempted.has(allocation) || pool !== allocation.pool) this.ledger.release(allocation);
    else this.keep(place, allocation);
  }

  /** Call for each released allocation of an instance. */
  onReleased(allocation: Allocation): void {
    this.preempted.delete(allocation);
  }

  /** Like `keep`, for what the place had under the previous leader. */
  recover(id: string, allocation: Allocation): void {
    this.recovered.add(allocation);
    this.keep(this.getOrCreate(id), allocation);
  }

  /** Adds an allocation, and gives up those in other pools. */
  keep(place: Place, allocation: Allocation): void {
    if (place.kept[0]?.pool !== allocation.pool) this.release(place);
    // Its task's time limit no longer says when it becomes free.
    this.ledger.setRunTime(allocation, allocation.startedAtMs, undefined);
    this.ledger.instances.add(allocation);
    place.kept = [...place.kept, allocation];
    this.byAllocation.set(allocation, place);
    this.changed.add(place.id);
  }

  /**
   * Exchanges the kept allocations for that of a task, which `allocate` makes in `pool`. What the task
   * leaves stays kept, because a rollback may need it.
   */
  handOver(
    place: Place,
    pool: ResourcePool,
    allocate: (kept: Resources) => Allocation,
  ): Allocation {
    const kept = sumResources(place.kept.filter((one) => one.pool === pool));
    this.release(place);
    const allocation = allocate(kept);
    const unused = subtractResources(kept, intersectResources(kept, allocation.resources));
    const rest = intersectResources(unused, pool.free);
    if (!isNothing(rest))
      this.keep(place, this.ledger.allocateTo(allocation.account, pool, allocation, rest, 0));
    return allocation;
  }

  /** Releases this much of the kept disk. The place is no longer secured then. */
  releaseDisk(place: Place, diskMiB: number): void {
    let leftMiB = diskMiB;
    for (const allocation of place.kept) {
      const disk = Math.min(leftMiB, allocation.resources.disk);
      if (disk > 0) this.ledger.releasePart(allocation, { ...NOTHING, disk });
      leftMiB -= disk;
    }
    place.securedIn = place.demandKey = undefined;
    this.changed.add(place.id);
  }

  /** Releases the kept allocations. */
  release(place: Place): void {
    const { kept } = place;
    if (kept.length === 0) return;
    place.kept = [];
    place.securedIn = place.demandKey = undefined;
    this.changed.add(place.id);
    for (const allocation of kept) {
      this.byAllocation.delete(allocation);
      this.ledger.release(allocation);
    }
  }

  /** Releases what is kept on the agent. The services then ask again. */
  releaseOn(agentId: string): void {
    for (const [{ pool }, place] of [...this.byAllocation])
      if (pool.agentId === agentId) this.release(place);
  }

  delete(place: Place): void {
    const service = getServiceName(place.id);
    const places = this.byService.get(service)!;
    this.release(place);
    places.delete(place.id);
    if (places.size === 0) this.byService.delete(service);
  }
}

export function getServiceName(placeId: string): string {
  return placeId.slice(0, placeId.indexOf('['));
}
