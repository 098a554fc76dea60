/**
 * Faults of disks. They never damage more than a minority of the coords' disks, because the
 * system's guarantees end there.
 */

import { IDENTITY_COPY_FILE, IDENTITY_FILE } from '#actors/coord/log/identity.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { type CoordNode, isDamaged } from '../../nodes/coord.ts';
import type { ClusterNode } from '../../nodes/node.ts';
import type { LogOracle } from '../../oracles/log-oracle.ts';
import { type DiskSettings, GOOD_DISK } from '../../world/disk.ts';
import type { Fault, FaultContext } from './context.ts';

export function createDiskFaults(context: FaultContext, logOracle: LogOracle) {
  const { world, coords, observers, random } = context;
  const withDisks = context.nodes.filter(({ disk }) => disk !== undefined);
  const crashForDamage = (node: CoordNode) => {
    node.damagedUntilSlot = logOracle.lastSlot;
    node.process.crash('host');
    context.restartLater(node);
  };
  return {
    slowDisk: (target) => {
      const node = context.pick(withDisks, target);
      if (node !== undefined) slowDown(context, [node], random.pick([20_000, 100_000, 1_000_000]));
    },
    slowAllDisks: () => slowDown(context, coords, random.pick([100_000, 1_000_000, 3_000_000])),
    failDisk: (target) => {
      const disk = context.pick(withDisks, target)?.disk;
      if (disk !== undefined) disk.failNext = random.chance(0.5) ? 'DISK_FULL' : 'DISK_FAILED';
    },
    wipeDisk: (target) => {
      // An observer's disk can always be wiped, because no majority depends on it.
      const isObserver = observers.length > 0 && random.chance(0.5);
      const node = context.pick(isObserver ? observers : listExpendable(coords), target);
      if (node === undefined) return;
      crashForDamage(node);
      node.disk.wipe();
      node.wiped = true;
      world.trace.record(node.name, 'wiped');
    },
    rotDisk: (target) => {
      const node = context.pick(listExpendable(coords), target);
      if (node === undefined) return;
      crashForDamage(node);
      // Until the copy is written or restored, the loss of the identity file needs an operator.
      const copy = node.disk.readDurable(IDENTITY_COPY_FILE);
      if (Buffer.compare(copy, node.disk.readDurable(IDENTITY_FILE)) !== 0) return;
      world.trace.record(node.name, 'rot', JSON.stringify(node.disk.rot()));
    },
  } satisfies Record<string, Fault>;
}

/** Lists the coords of which one can lose its disk while a majority of the disks stays intact. */
function listExpendable(coords: readonly CoordNode[]): readonly CoordNode[] {
  if (coords.some((node) => node.mayHaveLeft)) return [];
  const intact = coords.filter((node) => !isDamaged(node));
  return intact.length - 1 > coords.length / 2 ? intact : [];
}

export function setDisks(nodes: readonly ClusterNode[], settings: DiskSettings): void {
  for (const { disk } of nodes) if (disk !== undefined) disk.settings = settings;
}

function slowDown(context: FaultContext, nodes: readonly ClusterNode[], worstUs: number): void {
  const { random } = context;
  setDisks(nodes, {
    syncUs: [random.pick([1000, worstUs / 2]), worstUs],
    spikeChance: 0.05,
    spikeUs: [worstUs, 3 * worstUs],
  });
  context.later(random.between(500, 4000), () => setDisks(nodes, context.usualDisk));
}

/** Makes all disks slow until the healing, which widens every window between a write and its sync. */
export function keepDisksSlow(context: FaultContext, worstMs: number): void {
  context.world.trace.record('faults', 'all syncs take up to', `${worstMs} ms`);
  context.usualDisk = { ...GOOD_DISK, syncUs: [worstMs * 200, worstMs * 1000] };
  setDisks(context.servers, context.usualDisk);
}

/**
 * Wipes the disk of a coord that exited with LOG_DAMAGED, as its error message advises the
 * operator to do.
 */
export function wipeIfLogDamaged(context: FaultContext, node: ClusterNode): void {
  const { failure } = node.process;
  if (!(failure instanceof MesozooError) || failure.code !== 'LOG_DAMAGED') return;
  const coord = [...context.coords, ...context.observers].find((other) => other === node);
  if (coord === undefined) return;
  context.world.trace.record(coord.name, 'wiped by the operator');
  coord.disk.wipe();
  coord.wiped = true;
}
