/**
 * Carries out preemption: rescinds the offers and kills the tasks that
 * scheduling/preemption/victims.ts selects as victims. An instance is stopped by its service.
 */
import type { ServiceListener } from '../../client/system/service-host.ts';
import type { Logger } from '../../ports/actor.ts';
import type { Launch } from '../model/launch.ts';
import type { OfferManager } from '../offers/offer-manager.ts';
import type { Allocator } from '../scheduling/allocator/allocator.ts';
import type { Allocation, Ledger } from '../scheduling/ledger/ledger.ts';
import type { BlockedDemand } from '../scheduling/preemption/plan.ts';
import { selectVictims } from '../scheduling/preemption/victims.ts';
import type { LaunchStore } from '../state/launch-store.ts';
import type { LaunchLifecycle } from './lifecycle.ts';

/**
 * A promotion is the request of a task on lent cpus for an allocation on its agent. Each is a
 * demand of its own, and every agent may have some, so a call examines only this many, in rotation.
 */
const PROMOTIONS_PER_CALL = 200;

export interface PreemptorDeps {
  readonly log: Logger;
  readonly allocator: Allocator;
  readonly ledger: Ledger;
  readonly offers: OfferManager;
  readonly launches: LaunchStore;
  readonly launchLifecycle: LaunchLifecycle;
}

export class Preemptor {
  private readonly deps: PreemptorDeps;
  /** Where the next call continues among the promotions. */
  private position = 0;

  constructor(deps: PreemptorDeps) {
    this.deps = deps;
  }

  /** Call periodically, after everything that fits has been placed. */
  preempt(services: ServiceListener | undefined): void {
    const { allocator, ledger, offers } = this.deps;
    const policy = allocator.policyName;
    // The other policies have no guarantees.
    if (policy !== 'capacity' && policy !== 'drf') return;
    const demands = this.listDemands();
    // Without demands only offers can be victims, so the launches need not be scanned.
    const byAllocation =
      demands.length === 0 ? new Map<Allocation, Launch>() : this.mapLaunchesByAllocation();
    // What is already being killed counts as free, or every call would choose further victims. An
    // instance counts only if it was preempted: otherwise it keeps its allocation for its next
    // task.
    const ending = [...allocator.instances.places.preempted];
    const isInstanceEnding = ending.some(({ pool }) => pool.agent !== undefined);
    for (const [allocation, launch] of byAllocation)
      if (launch.chart.context.killRequested && !allocation.isInstance) ending.push(allocation);
    let claimant: BlockedDemand | undefined;
    const victims = selectVictims({
      ledger,
      policy,
      demands,
      ending,
      mayTakeInstances: demands.length > 0 && services?.mayPreempt() === true && !isInstanceEnding,
      getInstanceCost: (allocation) => {
        const launch = byAllocation.get(allocation);
        // The instance is between two tasks and only keeps its allocation, so nothing has to stop.
        return launch === undefined ? 0 : services!.getPreemptionCost(launch.attemptId);
      },
      onServed: (demand, taken) => {
        if (taken.some(({ isInstance }) => isInstance)) claimant = demand;
        if (demand.request?.instance === undefined) return;
        for (const { pool } of taken) allocator.instances.onRoomMade(pool);
      },
    });
    let hasStoppedInstance = false;
    for (const allocation of victims) {
      const launch = byAllocation.get(allocation);
      // Instances are stopped one at a time. A later call chooses again when this one has ended.
      if (allocation.isInstance && launch !== undefined && hasStoppedInstance) continue;
      allocator.backfiller.onPreempted(allocation);
      if (allocation.isInstance) {
        allocator.instances.onPreempted(allocation, claimant!.role);
        hasStoppedInstance ||= launch !== undefined;
        // `preempt` returns false if no instance has this attempt any more. We then kill it
        // ourselves.
        if (launch && !services!.preempt(launch.attemptId, describe(claimant!))) this.evict(launch);
      } else if (launch !== undefined) this.evict(launch);
      else offers.rescindAllocation(allocation);
    }
  }

  private listDemands(): readonly BlockedDemand[] {
    const { promotions = [], others = [] } = Object.groupBy(
      this.deps.allocator.queries.listBlockedDemands(),
      ({ request }) => (request?.promotes ? 'promotions' : 'others'),
    );
    const from = this.position < promotions.length ? this.position : 0;
    this.position = from + PROMOTIONS_PER_CALL;
    return [...others, ...promotions.slice(from, this.position)];
  }

  private mapLaunchesByAllocation(): ReadonlyMap<Allocation, Launch> {
    const byAllocation = new Map<Allocation, Launch>();
    for (const launch of this.deps.launches.all())
      for (const allocation of launch.allocations) byAllocation.set(allocation, launch);
    return byAllocation;
  }

  private evict(launch: Launch): void {
    const { launchLifecycle, log } = this.deps;
    if (!launchLifecycle.accepts(launch, 'KILL_REQUESTED')) return;
    const { attemptId, role } = launch;
    log.info('task is preempted', { attemptId, role });
    launchLifecycle.evict(
      launch,
      'REASON_CONTAINER_PREEMPTED',
      'preempted for a role that is below its guarantee',
    );
  }
}

function describe({ role, request }: BlockedDemand): string {
  const { instance, requestId, frameworkId, order } = request!;
  // The order of a submitted task is its number, and only other frameworks' ids have a prefix.
  let claimant = requestId.startsWith(`${frameworkId}/`)
    ? `the framework ${frameworkId}`
    : `the task ${Math.floor(order)}`;
  if (instance !== undefined) claimant = `the instance ${instance.placeId}`;
  return `it was preempted for ${claimant} of the role ${role.name}, which was below its guarantee`;
}
