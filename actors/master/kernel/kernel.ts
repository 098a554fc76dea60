/**
 * The kernel: all components of one leadership. Only the APIs and the leadership itself use it; a component gets just the
 * dependencies that it declares. layers.ts shows the layers.
 *
 * The path of a task:
 * 1. bundled/bundled-owner.ts, or a REQUEST call, enqueues a request in scheduling/allocator/allocator.ts.
 * 2. `endTurn` in leadership/leadership.ts runs the allocator, and passes each placement to its owner (model/launch-owner.ts).
 * 3. launches/lifecycle.ts starts the launch: at once for a submitted task, otherwise after an offer and its ACCEPT.
 * 4. `endTurn` commits the launch through persistence/write-batcher.ts.
 * 5. launches/dispatcher.ts then sends it to the agent through state/agent-messenger.ts.
 */
import type { ClusterState, Metrics } from '#protocol/cluster/cluster-api.ts';
import type { Ports } from '../../ports/actor.ts';
import {
  addAgentLayer,
  addFrameworkLayer,
  addLaunchLayer,
  addOfferLayer,
  addOperatorLayer,
  addStateLayer,
  createBaseLayer,
  type KernelDeps,
} from './layers.ts';

export type Kernel = Readonly<ReturnType<typeof addOperatorLayer>>;

/** A recovered leadership, as the APIs see it. */
export interface ServingLeadership {
  readonly kernel: Kernel;
  /** These stop working when the leadership ends. */
  readonly ports: Ports;
  /** Wall time of the election. */
  readonly sinceMs: number;
  readonly leader: ClusterState['leader'];
  clusterState(): Omit<ClusterState, 'coords'>;
  metrics(): Metrics;
}

export function createKernel(deps: KernelDeps): Kernel {
  const base = createBaseLayer(deps);
  const state = addStateLayer(base, deps.recoveredLaunches);
  const offers = addOfferLayer(state);
  const launches = addLaunchLayer(offers);
  const agents = addAgentLayer(launches);
  const frameworks = addFrameworkLayer(agents);
  return addOperatorLayer(frameworks);
}

/** Runs the periodic work of all components: pings, timeouts and retransmissions. */
export function tickKernel(kernel: Kernel): void {
  kernel.liveness.tick();
  kernel.hosts.refresh();
  kernel.hostReports.tick();
  kernel.agentController.tick();
  kernel.revocableOffers.rescindExcess();
  kernel.revocableLaunches.enforceLimits();
  kernel.volumes.tick();
  kernel.mover.tick();
  kernel.catalog.tick();
  kernel.statuses.tick();
  kernel.relay.tick();
  kernel.joinedHosts.tick();
  kernel.directories.tick();
  kernel.obstacles.tick();
  kernel.frameworks.tick();
  kernel.offerTimeouts.tick();
  kernel.inverseOffers.tick();
  kernel.operations.tick();
  kernel.clusterMetrics.tick();
  kernel.offerBackoff.tick();
  kernel.backfillStore.tick();
  kernel.usageStore.tick();
  kernel.alerts.tick();
  kernel.sources.catalog.tick();
}
