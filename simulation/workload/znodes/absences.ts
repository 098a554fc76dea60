/**
 * Makes clients absent for about one session timeout, so that they return just as their sessions
 * expire. An absent client is paused, or its messages to the coords are lost, or theirs to it.
 */
import type { SeededRandom } from '../../core/random.ts';
import type { ClusterNode } from '../../nodes/node.ts';
import type { World } from '../../world/world.ts';

const KINDS = ['paused', 'paused', 'cannot send', 'cannot send', 'cannot receive'] as const;

export class Absences {
  private readonly world: World;
  private readonly coords: readonly string[];
  private readonly random: SeededRandom;
  /** The share of the clients that are ever absent. */
  private readonly share: number;
  /** Each function ends one current absence. */
  private readonly endings = new Set<() => void>();
  private isActive = true;

  constructor(world: World, coords: readonly string[]) {
    this.world = world;
    this.coords = coords;
    this.random = world.random.fork('absences');
    this.share = this.random.pick([0, 0.3, 0.6, 0.9]);
  }

  add(node: ClusterNode, timeoutMs: number): void {
    if (this.random.chance(this.share)) this.schedule(node, timeoutMs);
  }

  /** Ends the current absences and starts no more. */
  stop(): void {
    this.isActive = false;
    for (const end of this.endings) end();
  }

  private schedule(node: ClusterNode, timeoutMs: number): void {
    const { random, world } = this;
    world.scheduler.after(random.between(0.2, 1.5) * timeoutMs * 1000, () => {
      if (!this.isActive) return;
      const restore = this.begin(node);
      const end = () => {
        if (!this.endings.delete(end)) return;
        world.trace.record(node.name, 'returns');
        restore();
        this.schedule(node, timeoutMs);
      };
      this.endings.add(end);
      // The wider range also meets expiries that an election or a slow disk has delayed.
      const absentMs = random.chance(0.5)
        ? timeoutMs + random.between(-300, 400)
        : timeoutMs * random.between(0.6, 1.8);
      world.scheduler.after(absentMs * 1000, end);
    });
  }

  /** Returns the function that ends the absence. */
  private begin({ name, process }: ClusterNode): () => void {
    const { server, trace } = this.world;
    const kind = this.random.pick(KINDS);
    trace.record(name, 'absent', kind);
    if (kind === 'paused') {
      process.pause();
      return () => process.resume();
    }
    const links = this.coords.map((coord): [string, string] =>
      kind === 'cannot send' ? [name, coord] : [coord, name],
    );
    for (const link of links) server.block(...link);
    return () => {
      for (const link of links) server.unblock(...link);
    };
  }
}
