/** Types and constants shared by all nodes of a simulated cluster. */

import type { Actor, Ports } from '#actors/ports/actor.ts';
import { ClusterFilter, type ServerIdentity } from '#actors/shared/cluster-filter.ts';
import { inboxPrefixes } from '#protocol/nats/subjects.ts';
import type { ClockError } from '../core/clock.ts';
import type { Lifetime } from '../core/lifetime.ts';
import type { SimulatedDisk } from '../world/disk.ts';
import { SimulatedProcess } from '../world/process.ts';
import type { World } from '../world/world.ts';

export const CLUSTER = 'mz';
export const CLUSTER_ID = 'test';

export type NodeKind = 'coord' | 'master' | 'agent' | 'client';

export interface ClusterNode<A extends Actor = Actor> {
  readonly kind: NodeKind;
  readonly name: string;
  readonly process: SimulatedProcess<A>;
  /** Target of the disk faults, if the node has a disk. */
  readonly disk?: SimulatedDisk;
  /** For a client that holds a lock: the name of the coord that owns its session. */
  readonly lockSessionOwner?: () => string | undefined;
}

/** Draws a drift of up to 500 ppm and a wall-clock offset of up to three seconds. */
export function drawClockError(world: World, name: string): ClockError {
  const random = world.random.fork(`clock ${name}`);
  return {
    rate: 1 + random.between(-0.0005, 0.0005),
    wallOffsetMs: Math.round(random.between(-3000, 3000)),
  };
}

/** Returns the id that a run's servers are given, as by a supervisor; in half the runs, none. */
export function drawClusterId(world: World): string | undefined {
  return world.random.fork('cluster id').chance(0.5) ? CLUSTER_ID : undefined;
}

/** Does for a master or agent what its `main.ts` does. */
export function withClusterFilter<P extends Ports>(ports: P, identity: ServerIdentity): P {
  return { ...ports, transport: new ClusterFilter(ports, identity).wrap(ports.transport) };
}

/** Creates the node of a workload client. */
export function makeClientNode<A extends Actor>(
  world: World,
  name: string,
  create: (ports: Ports, run: number, lifetime: Lifetime) => A,
): ClusterNode<A> {
  return {
    kind: 'client',
    name,
    process: new SimulatedProcess<A>({
      world,
      name,
      inboxPrefix: inboxPrefixes.client,
      clockError: drawClockError(world, name),
      create,
    }),
  };
}
