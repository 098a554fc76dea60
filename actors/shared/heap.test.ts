import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Heap } from './heap.ts';

/** A number is pushed; undefined pops. */
const steps = fc.array(fc.option(fc.integer({ min: 0, max: 20 }), { nil: undefined }), {
  maxLength: 200,
});

test('the smallest item is first after any sequence of pushes and pops', async () => {
  await fc.assert(
    fc.property(steps, (all) => {
      const heap = new Heap<number>((a, b) => a < b);
      const sorted: number[] = [];
      for (const step of all) {
        if (step === undefined) expect(heap.pop()).toBe(sorted.shift());
        else {
          heap.push(step);
          sorted.push(step);
          sorted.sort((a, b) => a - b);
        }
        expect(heap.first).toBe(sorted[0]);
        expect(heap.size).toBe(sorted.length);
        expect([...heap].sort((a, b) => a - b)).toEqual(sorted);
      }
    }),
  );
});
