import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Zxid } from '#protocol/core/ids.ts';
import { runAtOnce } from '../model/steps.ts';
import { SlabAllocator } from './slab-allocator.ts';
import { Tree } from './tree.ts';

test('blocks never overlap, and only slabs in use have memory', async () => {
  const step = fc.record({ units: fc.constantFrom(1, 3, 8), victim: fc.nat(30) });
  await fc.assert(
    fc.property(fc.array(step, { minLength: 60 }), (steps) => {
      const slabs = new SlabAllocator(3, () => new Int32Array(8), new Int32Array(0));
      const live: [reference: number, units: number][] = [];
      const view = (at: number, units: number) =>
        slabs.getMemory(at).subarray(at & 7, (at & 7) + units);
      const release = ([at, units]: [number, number]) => {
        expect([...view(at, units)]).toEqual(Array(units).fill(at));
        slabs.release(at, units);
      };
      for (const { units, victim } of steps) {
        const at = slabs.allocate(units);
        expect(live.map(([other]) => other)).not.toContain(at);
        view(at, units).fill(at);
        live.push([at, units]);
        live.splice(victim, 2).forEach(release);
      }
      live.forEach(release);
      for (const [at] of live) expect(slabs.getMemory(at)).toHaveLength(0);
    }),
  );
});

test('a tree that only multis change reuses its rows, and finds what remains after it shrinks', () => {
  const tree = Tree.initial();
  const root = tree.find('/')!;
  const paths = Array.from({ length: 30_000 }, (_, index) => `/${index}`);
  const create = (path: string) => tree.create(root, { ...root.record(), path }).number;
  const numbers = new Set(paths.map(create));
  const kept = paths.slice(0, 500);
  tree.begin();
  for (const path of paths.slice(kept.length)) tree.remove(tree.find(path)!, 1 as Zxid);
  runAtOnce(tree.commit());
  tree.begin();
  expect(numbers.has(create('/new'))).toBe(true);
  expect(paths.filter((path) => tree.find(path))).toEqual(kept);
});
