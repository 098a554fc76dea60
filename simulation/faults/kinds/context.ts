/** What all kinds of faults share: the choice of a node, and repairs that end with the phase. */
import type { SeededRandom } from '../../core/random.ts';
import { GOOD_NETWORK } from '../../network/settings.ts';
import { type CoordNode, getCoordStatus } from '../../nodes/coord.ts';
import { isLeadingMaster } from '../../nodes/master.ts';
import type { ClusterNode, NodeKind } from '../../nodes/node.ts';
import { GOOD_DISK } from '../../world/disk.ts';
import type { World } from '../../world/world.ts';

/** Strikes `target` if the fault applies to that node, and otherwise a random one. */
export type Fault = (target?: ClusterNode) => void;

export interface FaultTargets {
  readonly world: World;
  /** The voting members. */
  readonly coords: readonly CoordNode[];
  readonly observers: readonly CoordNode[];
  /** All nodes, including the coords. */
  readonly nodes: readonly ClusterNode[];
}

export class FaultContext implements FaultTargets {
  readonly world: World;
  readonly coords: readonly CoordNode[];
  readonly observers: readonly CoordNode[];
  readonly nodes: readonly ClusterNode[];
  readonly servers: readonly ClusterNode[];
  readonly random: SeededRandom;
  /** How the disks behave between faults. */
  usualDisk = GOOD_DISK;
  /** False once the faults are healed. */
  isActive = true;
  /** Applies to the faults that could outlast a quiet period. */
  limitMs = (durationMs: number) => durationMs;

  constructor({ world, coords, observers, nodes }: FaultTargets, random: SeededRandom) {
    this.world = world;
    this.coords = coords;
    this.observers = observers;
    this.nodes = nodes;
    this.servers = nodes.filter((node) => node.kind !== 'client');
    this.random = random;
  }

  all(kind: NodeKind): readonly ClusterNode[] {
    return this.nodes.filter((node) => node.kind === kind);
  }

  /** Picks a running node: `target` if it is one of them. */
  pick<Node extends ClusterNode>(nodes: readonly Node[], target?: ClusterNode): Node | undefined {
    const running = nodes.filter((node) => node.process.isRunning);
    if (running.length === 0) return undefined;
    return running.find((node) => node === target) ?? this.random.pick(running);
  }

  findLeader(): CoordNode | undefined {
    return this.coords.find(
      (node) => node.process.isRunning && getCoordStatus(node)?.role === 'leading',
    );
  }

  findLeadingMaster(): ClusterNode | undefined {
    return this.nodes.find(isLeadingMaster);
  }

  /** Does nothing if the faults are healed first. */
  later(ms: number, run: () => void): void {
    this.world.scheduler.after(ms * 1000, () => {
      if (this.isActive) run();
    });
  }

  /** Repairs all faults, and cancels those that are scheduled. */
  heal(): void {
    this.isActive = false;
    const { world, nodes } = this;
    world.trace.record('faults', 'heal');
    world.server.settings = GOOD_NETWORK;
    world.server.healPartitions();
    world.server.start();
    for (const node of nodes) {
      if (node.disk !== undefined) {
        node.disk.settings = GOOD_DISK;
        node.disk.failNext = undefined;
      }
      node.process.cancelCrash();
      node.process.resume();
      node.process.start();
    }
  }

  restartLater(node: ClusterNode): void {
    this.later(this.random.pick([20, 200, 1000, 4000]) * (0.5 + this.random.next()), () =>
      node.process.start(),
    );
  }
}
