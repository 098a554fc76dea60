/**
 * The ports that service instances with volumes have had, and get again
 * (docs/design/services.md#names-and-ports-of-members). They are not allocated while their instance
 * is stopped: no offer contains them, and a task gets them only if the agent has no others.
 */

import type { PortClaim } from '#actors/client/system/service-host.ts';
import {
  contains,
  intersectResources,
  NOTHING,
  orderedPorts,
  type PortRange,
  type ResourceRequest,
  type Resources,
  subtractResources,
  takeRequested,
} from '#protocol/resources/resources.ts';
import type { ResourcePool } from './allocation.ts';

const PORT_MAX = 65_535;

export class StablePorts {
  private readonly byService = new Map<string, readonly PortClaim[]>();
  /** Computed on demand. */
  private index: Map<string, { all: Resources; byPlace: Map<string, Resources> }> | undefined;

  /** Replaces the service's claims. Returns at once if they are the same object. */
  declare(service: string, claims: readonly PortClaim[] | undefined): void {
    if (this.byService.get(service) === claims) return;
    if (claims === undefined) this.byService.delete(service);
    else this.byService.set(service, claims);
    this.index = undefined;
  }

  omitClaimed({ agentId, reservation }: ResourcePool, resources: Resources): Resources {
    const claimed = reservation ? undefined : this.findClaims(agentId)?.all;
    return claimed === undefined ? resources : subtractResources(resources, claimed);
  }

  /** Whether an instance's next task may have the ports of its last one, instead of those of `take`. */
  mayReuse({ agentId }: ResourcePool, placeId: string, last: Resources): boolean {
    const { all = NOTHING, byPlace } = this.findClaims(agentId) ?? {};
    return !byPlace?.has(placeId) && intersectResources(last, all).ports.length === 0;
  }

  /** Like `takeRequested` for a request that fits into the pool. `placeId` names its instance. */
  take({ agentId, free }: ResourcePool, request: ResourceRequest, placeId = ''): Resources {
    const claims = request.ports === 0 ? undefined : this.findClaims(agentId);
    if (claims === undefined) return takeRequested(free, request)!;
    const claimed = claims.byPlace.get(placeId) ?? NOTHING;
    // With only some of its ports, the instance would have them under other names.
    const own = contains(free, claimed) ? claimed : NOTHING;
    const unclaimed = subtractResources(free, claims.all);
    // $PORT0, $PORT1, … are in ascending order, so an additional port must be above the others.
    const above = toResources([[(claimed.ports.at(-1)?.[1] ?? 0) + 1, PORT_MAX]]);
    const byPreference = [
      own,
      intersectResources(unclaimed, above),
      subtractResources(unclaimed, above),
      subtractResources(intersectResources(free, claims.all), own),
    ].flatMap(({ ports }) => ports);
    const taken = takeRequested({ ...free, ports: byPreference }, request)!;
    return { ...taken, ports: orderedPorts(taken.ports) };
  }

  private findClaims(agentId: string) {
    if (this.byService.size === 0) return undefined;
    this.index ??= new Map(
      Map.groupBy([...this.byService.values()].flat(), (claim) => claim.agentId)
        .entries()
        .map(([id, claims]) => {
          const byPlace = new Map(claims.map((one) => [one.placeId, fromPorts(one.ports)]));
          return [id, { all: fromPorts(claims.flatMap(({ ports }) => ports)), byPlace }];
        }),
    );
    return this.index.get(agentId);
  }
}

function fromPorts(ports: readonly number[]): Resources {
  return toResources(ports.map((port) => [port, port]));
}

function toResources(ports: readonly PortRange[]): Resources {
  return { ...NOTHING, ports: orderedPorts(ports) };
}
