import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { BoundedMap } from './bounded-map.ts';

test('it evicts the oldest entry, whatever was deleted or cleared in between', async () => {
  const kinds = fc.constantFrom(...Array(12).fill('set'), 'delete', 'delete', 'clear');
  const steps = fc.array(fc.tuple(kinds, fc.nat(12)), { minLength: 60, maxLength: 120 });
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 6 }), steps, (sizeMax, operations) => {
      const [evicted, expected]: [number[], number[]] = [[], []];
      const map = new BoundedMap<number, true>(sizeMax, (_, key) => evicted.push(key));
      let keys: number[] = [];
      for (const [kind, key] of operations) {
        if (kind === 'set') map.set(key, true);
        else if (kind === 'delete') map.delete(key);
        else map.clear();
        if (kind === 'set') keys = [...new Set([...keys, key])];
        else keys = keys.filter((one) => kind === 'delete' && one !== key);
        if (keys.length > sizeMax) expected.push(keys.shift()!);
      }
      expect([[...map.keys()], evicted]).toEqual([keys, expected]);
    }),
  );
});
