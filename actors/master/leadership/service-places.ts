/** Turns the places that services declare into requests to the allocator (decision 90). */
import type { AgentId, AttemptId, FrameworkId, RequestId } from '../../../protocol/core/ids.ts';
import {
  ANY_PLACE_ID,
  type Assessment,
  type Obstacle,
  type PlaceDemand,
  type Release,
  type Room,
  type ServicePlaces,
} from '../../client/system/service-host.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { sumResources } from '../scheduling/ledger/instance-allocations.ts';
import type { Allocation } from '../scheduling/ledger/ledger.ts';
import type { Place } from '../scheduling/placement/places.ts';
import type { PendingRequest } from '../scheduling/placement/request.ts';

/** Call after recovery. Only the services know which of the recovered launches are instances. */
export function adoptInstances({ allocator, catalog, launches, ledger }: Kernel): void {
  const { listener } = catalog;
  allocator.instances.listener = listener;
  for (const { attemptId, allocations } of launches.all())
    if (listener?.findPlaceId(attemptId) !== undefined)
      for (const allocation of allocations) ledger.instances.add(allocation);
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
      if (this.hasLostAgent(place)) places.release(place);
      if (demands.get(place.id)) continue;
      instances.withdraw(place);
      if (!demands.has(place.id) || place.kept.length === 0) places.delete(place);
    }
    for (const [id, demand] of demands) if (demand) this.request(places.getOrCreate(id), demand);
  }

  isSecured(placeId: string, demand: PlaceDemand): boolean {
    const place = this.kernel.allocator.instances.places.find(placeId);
    return place?.securedIn?.agent !== undefined && place.demandKey === this.getKey(demand);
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
    const agent = first && this.kernel.agents.get(first.pool.agentId);
    return first !== undefined && (agent === undefined || agent.chart.context.isDrained);
  }
}
