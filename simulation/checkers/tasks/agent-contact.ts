/** Follows the protocol events that tell whether agents are in contact with a master. */
import { defaultTiming } from '#actors/master/config/options.ts';
import type { World } from '../../world/world.ts';

/** Covers the drift of the agent's clock, and the time that a fork takes. */
const TOLERANCE_MS = 100;

export class AgentContact {
  /** Whether a master has removed any agent, or ended an attempt's wait for one. */
  hasRemoved = false;
  /** When a master last finished its recovery as the leader. */
  takeoverMs = 0;
  private readonly world: World;
  /** By host: the last message from a master. After a long silence, only a registration counts. */
  private readonly heardMs = new Map<string, number>();

  constructor(world: World) {
    this.world = world;
    world.events.listen((node, event) => {
      if (event === 'log agent is removed' || event === 'log attempts are given up')
        this.hasRemoved = true;
      if (event === 'log recovered' && node.startsWith('master')) this.takeoverMs = world.nowMs;
      const isHeard = event.startsWith('received agent.') && !this.mustRegister(node);
      if (isHeard || event === 'received agent.registered' || event === 'log registered')
        this.heardMs.set(node, world.nowMs);
    });
  }

  /** Whether the agent can know that a master may have given up its attempts. */
  mustRegister(hostname: string): boolean {
    const { pingTimeoutMs } = { ...defaultTiming, ...this.world.tuning.masterTiming };
    return this.world.nowMs - (this.heardMs.get(hostname) ?? 0) > pingTimeoutMs + TOLERANCE_MS;
  }
}
