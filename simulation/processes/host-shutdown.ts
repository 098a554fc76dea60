/** Implements the HostShutdown port for simulated agents, as if they shared a host. */

import type { HostShutdown, StoppingTask } from '#actors/ports/host-shutdown.ts';
import type { Lifetime } from '../core/lifetime.ts';
import type { SimulatedProxy } from './proxy.ts';

export class SimulatedShutdown {
  /** The names of the agents whose next stop requeues their tasks. */
  readonly agents = new Set<string>();
  /** Asked at every other stop. */
  drawsRequeue = () => false;
  private readonly agentCount: number;
  private readonly published = new Map<string, readonly StoppingTask[]>();

  constructor(agentCount: number) {
    this.agentCount = agentCount;
  }

  /** Called at each start of an agent. */
  attach(name: string, proxy: SimulatedProxy, lifetime: Lifetime): HostShutdown {
    this.published.delete(name);
    // The real port ignores the instances of a process that has exited.
    lifetime.onDeath(() => {
      if (this.published.has(name)) this.published.set(name, []);
    });
    proxy.withdrawn.clear();
    return {
      readCatalog: () => proxy.catalog.entries,
      publish: (instances) => void this.published.set(name, instances),
      readPeers: () => {
        const others = [...this.published].filter(([other]) => other !== name);
        return {
          instances: others.flatMap(([, instances]) => instances),
          isComplete: others.length + 1 === this.agentCount,
        };
      },
      withdraw: (endpointId) => {
        proxy.withdraw(endpointId);
        return !proxy.uses(endpointId);
      },
      isHurried: () => false,
      readTimeLeftMs: () => Infinity,
    };
  }
}
