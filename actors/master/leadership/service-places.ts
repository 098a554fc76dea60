/**
 * Turns the places that services declare into requests to the allocator
 * (docs/design/services.md#places). A *place* is the resources that one instance keeps between its
 * tasks, so that batch work cannot take them. Its *predecessor* is the running task that the next
 * one will replace.
 */
import type { AgentId, AttemptId, FrameworkId, RequestId } from '#protocol/core/ids.ts';
import { reservationKey } from '#protocol/resources/mesos-resources.ts';
import {
  addResources,
  isNegative,
  isNothing,
  NOTHING,
  subtractResources,
} from '#protocol/resources/resources.ts';
import {
  ANY_PLACE_ID,
  type Assessment,
  type KeptAllocation,
  type Obstacle,
  type PlaceDemand,
  type Release,
  type Room,
  type ServicePlaces,
} from '../../client/system/service-host.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { isUnhealthy } from '../model/agent.ts';
import { sumResources } from '../scheduling/ledger/instance-allocations.ts';
import type { Allocation } from '../scheduling/ledger/ledger.ts';
import type { Place } from '../scheduling/placement/places.ts';
import type { PendingRequest } from '../scheduling/placement/request.ts';

/**
 * Call after recovery, before any agent registers. Only the services know which of the recovered
 * launches are instances, and what their places have kept.
 */
export function adoptInstances(kernel: Kernel, frameworkId: FrameworkId): void {
  const { allocator, catalog, launches, ledger } = kernel;
  const { listener } = catalog;
  allocator.instances.listener = listener;
  const running = new Map<string, Allocation>();
  for (const { attemptId, allocations } of launches.all()) {
    const placeId = listener?.findPlaceId(attemptId);
    if (placeId === undefined) continue;
    for (const allocation of allocations) {
      ledger.instances.add(allocation);
      running.set(placeId, allocation);
    }
  }
  for (const [placeId, kept] of listener?.listStoredPlaces() ?? [])
    for (const stored of kept) {
      const allocation = allocateStored(kernel, frameworkId, stored);
      const replaces = stored.isSubstitute && running.get(placeId);
      if (allocation)
        allocator.instances.places.recover(placeId, Object.assign(allocation, { replaces }));
    }
}

/** Like a launch, a place has its resources until its agent has registered or is removed. */
function allocateStored(
  { agents, ledger, liveness, maintenance }: Kernel,
  frameworkId: FrameworkId,
  stored: KeptAllocation,
): Allocation | undefined {
  const { resources, attempts, reservation: key } = stored;
  const agentId = stored.agentId as AgentId;
  const reserved = key === undefined ? undefined : ledger.reservations.on(agentId).get(key);
  // The agent was marked as gone, or the reservation was undone, after the place was stored.
  if (maintenance.isGone(agentId) || (key !== undefined && !reserved)) return undefined;
  if (agents.get(agentId) === undefined) liveness.awaitAgents(new Map([[agentId, new Map()]]));
  // The stored place may be older than a launch that has taken one of its ports. A port must not be
  // allocated twice, so the place does without it.
  const taken = { ...NOTHING, ports: ledger.sumAllocatedOn(agentId).ports };
  const unused = subtractResources(resources, taken);
  const consumer = { ...stored, frameworkId };
  return ledger.allocate(agentId, consumer, unused, attempts, reserved?.reservation);
}

export class KernelPlaces implements ServicePlaces {
  private readonly kernel: Kernel;
  private readonly frameworkId: FrameworkId;

  constructor(kernel: Kernel, frameworkId: FrameworkId) {
    this.kernel = kernel;
    this.frameworkId = frameworkId;
  }

  declare(service: string, demands: ReadonlyMap<string, PlaceDemand | undefined>): void {
    const { instances } = this.kernel.allocator;
    const { places } = instances;
    for (const place of places.list(service)) {
      if (this.hasLostAgent(place) || this.isOvercommitted(place)) places.release(place);
      if (demands.get(place.id)) continue;
      instances.withdraw(place);
      if (!demands.has(place.id) || place.kept.length === 0) places.delete(place);
    }
    for (const [id, demand] of demands) if (demand) this.request(places.getOrCreate(id), demand);
  }

  findSecuredAgent(placeId: string, demand: PlaceDemand): string | undefined {
    const place = this.kernel.allocator.instances.places.find(placeId);
    return place?.demandKey === this.getKey(demand) ? place.securedIn?.agent?.agentId : undefined;
  }

  secure(placeId: string, demand: PlaceDemand, preferredAgentId?: string) {
    const { allocator, ledger } = this.kernel;
    const { instances } = allocator;
    const place = instances.places.getOrCreate(placeId);
    const preferred = ledger.get(preferredAgentId as AgentId);
    if (preferred && place.securedIn && place.securedIn.agentId !== preferredAgentId)
      instances.withdraw(place);
    if (this.request(place, demand)) instances.secureNow(place, preferred);
    return place.securedIn?.agentId;
  }

  prepareVolumes(placeId: string, demand: PlaceDemand) {
    const { places } = this.kernel.allocator.instances;
    const agentId = this.secure(placeId, demand);
    if (agentId !== undefined) places.releaseDisk(places.find(placeId)!, demand.newVolumesMiB ?? 0);
    return agentId;
  }

  getKept(placeId: string) {
    const { kept = [] } = this.kernel.allocator.instances.places.find(placeId) ?? {};
    return kept[0] && { agentId: kept[0].pool.agentId, resources: sumResources(kept) };
  }

  listKept(placeId: string): KeptAllocation[] | undefined {
    const { kept } = this.kernel.allocator.instances.places.find(placeId) ?? {};
    if (!kept?.length) return undefined;
    return kept.map(({ pool, account, user, kind, priority, resources, attempts, replaces }) => ({
      agentId: pool.agentId,
      reservation: pool.reservation && reservationKey(pool.reservation),
      role: account.role.name,
      user,
      kind,
      priority,
      resources,
      attempts,
      isSubstitute:
        (replaces?.pool.allocations.has(replaces) && !kept.includes(replaces)) || undefined,
    }));
  }

  findObstacle(placeId: string, demand: PlaceDemand): Obstacle {
    return this.dryRun(placeId, demand, ({ requestId }) =>
      this.kernel.allocator.instances.findObstacle(requestId),
    );
  }

  assess(placeId: string, demand: PlaceDemand): Assessment {
    return this.dryRun(placeId, demand, (request) => {
      const obstacle = this.kernel.allocator.instances.findObstacle(request.requestId);
      const cause =
        obstacle === 'none' ? {} : this.kernel.explain.explainCause(request.requestId, request);
      return { obstacle, summary: cause.summary ?? 'it fits' };
    });
  }

  measureRoom(demand: PlaceDemand, count: number, release: Release): Room {
    const { allocator, launches } = this.kernel;
    const { instances } = allocator;
    const released = [
      ...release.placeIds.flatMap((id) => instances.places.find(id)?.kept ?? []),
      ...release.attemptIds.flatMap((id) => launches.get(id as AttemptId)?.allocations ?? []),
    ];
    return this.dryRun(ANY_PLACE_ID, demand, ({ requestId }) =>
      instances.measureRoom(requestId, count, released, !release.hasBatchWorkEnded),
    );
  }

  /** Calls `inspect` while the demand is pending, and leaves no trace of it. */
  private dryRun<Result>(
    placeId: string,
    demand: PlaceDemand,
    inspect: (request: PendingRequest) => Result,
  ): Result {
    const { allocator } = this.kernel;
    const { places } = allocator.instances;
    const isNew = places.find(placeId) === undefined;
    const place = places.getOrCreate(placeId);
    const { predecessor } = place;
    const request = this.createRequest(`${placeId} on trial`, placeId, demand);
    place.predecessor = this.findPredecessor(demand);
    allocator.enqueue(request);
    const result = inspect(request);
    allocator.dequeue(request.requestId);
    place.predecessor = predecessor;
    if (isNew) places.delete(place);
    return result;
  }

  /** Returns false if the place has this demand already. */
  private request(place: Place, demand: PlaceDemand): boolean {
    const { allocator } = this.kernel;
    const key = this.getKey(demand);
    // A pool has no `agent` while that is unregistered, unreachable, drained or stopping. The place
    // then asks again, although its demand is the same.
    const isAgentAway = place.securedIn !== undefined && place.securedIn.agent === undefined;
    if (place.demandKey === key && !isAgentAway) return false;
    allocator.instances.withdraw(place);
    allocator.instances.places.setPredecessor(place, this.findPredecessor(demand));
    place.demandKey = key;
    allocator.enqueue(this.createRequest(`${place.id} of a service`, place.id, demand));
    return true;
  }

  /** The id must contain a space and no slash, unlike those of tasks and of other frameworks. */
  private createRequest(id: string, placeId: string, demand: PlaceDemand): PendingRequest {
    const { calls, frameworkStore } = this.kernel;
    const framework = frameworkStore.get(this.frameworkId)!;
    const request = calls.createRequest(framework, id as RequestId, demand.getRequest());
    const { newVolumesMiB } = demand;
    const lastAgentId = demand.lastAgentId as AgentId | undefined;
    return { ...request, instance: { placeId, isTask: false, lastAgentId, newVolumesMiB } };
  }

  private getKey(demand: PlaceDemand): string {
    return `${demand.key} ${this.findPredecessor(demand)?.order}`;
  }

  private findPredecessor({ predecessor }: PlaceDemand): Allocation | undefined {
    return this.kernel.launches.get(predecessor as AttemptId)?.allocations[0];
  }

  /** An agent that is only away may return, and until then its resources are of no use to others. */
  private hasLostAgent({ kept: [first] }: Place): boolean {
    const agent = first && this.kernel.agents.getUnlessOverdue(first.pool.agentId);
    return (
      first !== undefined &&
      (agent === undefined || agent.chart.context.isDrained || isUnhealthy(agent))
    );
  }

  /**
   * Whether the instances on the place's agent have more than it does, and so would wait for each
   * other for ever. The agent may have shrunk, or a stored place may have been outdated.
   */
  private isOvercommitted({ kept: [first] }: Place): boolean {
    if (first?.pool.agent === undefined || !isNothing(first.pool.free)) return false;
    const { total, externallyUsed = NOTHING, hasFailedGpus } = first.pool.agent;
    // The place may keep the very GPU that has failed.
    if (
      hasFailedGpus &&
      first.resources.gpus > 0 &&
      isNegative(subtractResources(total, first.pool.allocated))
    )
      return true;
    const used = sumResources(this.kernel.ledger.instances.listIn(first.pool));
    return isNegative(subtractResources(addResources(total, externallyUsed), used));
  }
}
