import { expect, test } from 'vitest';
import type { ClusterNode } from '../nodes/node.ts';
import { World } from '../world/world.ts';
import { FaultContext } from './kinds/context.ts';
import { Triggers } from './triggers.ts';

/** Counts the faults of 40 seeds, in each of which one event recurs for a minute. */
function countFaults(intervalMs: number, { isHealed = false } = {}): number {
  let count = 0;
  for (let seed = 1; seed <= 40; seed++) {
    const world = new World({ seed });
    const nodes = [{ kind: 'coord', name: 'coord1' } as ClusterNode];
    const context = new FaultContext({ world, nodes, coords: [], observers: [] }, world.random);
    new Triggers(context, { kinds: ['pause'], calmMs: 1000, inject: () => count++ }).start();
    context.isActive = !isHealed;
    while (world.nowMs < 60_000) {
      world.events.emit('coord1', 'log something');
      world.runForMs(intervalMs);
    }
  }
  return count;
}

test('a rare event triggers more faults than a frequent one', () => {
  expect(countFaults(5000)).toBeGreaterThan(5 * countFaults(50));
});

test('no event triggers a fault after the healing', () => {
  expect(countFaults(5000, { isHealed: true })).toBe(0);
});
