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
  /** Those of `endings` that wait for a leader to propose an expiry. */
  private readonly awaitingExpiry = new Set<() => void>();
  /** False once the clients' own faults have ended. */
  isActive = true;

  constructor(world: World, coords: readonly string[], affectsAll = false) {
    this.world = world;
    this.coords = coords;
    this.random = world.random.fork('absences');
    this.share = affectsAll ? 1 : this.random.pick([0, 0.3, 0.6, 0.9]);
    world.events.listen((node, event) => {
      if (event !== 'log session expired' || !coords.includes(node)) return;
      for (const end of this.awaitingExpiry) {
        world.situations.reach('a client returns just after an expiry is proposed');
        world.scheduler.after(this.random.pick([0, 30_000, 1_000_000]) * this.random.next(), end);
      }
      this.awaitingExpiry.clear();
    });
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
        this.awaitingExpiry.delete(end);
        world.trace.record(node.name, 'returns');
        world.events.emit(node.name, 'client returns');
        restore();
        this.schedule(node, timeoutMs);
      };
      this.endings.add(end);
      if (random.chance(0.5)) {
        world.scheduler.after(
          0.7 * timeoutMs * 1000,
          () => this.endings.has(end) && this.awaitingExpiry.add(end),
        );
        world.scheduler.after(2.5 * timeoutMs * 1000, end);
      } else {
        const absentMs = random.chance(0.5)
          ? timeoutMs + random.between(-300, 400)
          : timeoutMs * random.between(0.6, 1.8);
        world.scheduler.after(absentMs * 1000, end);
      }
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
