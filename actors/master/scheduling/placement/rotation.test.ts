import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Rotation } from './rotation.ts';

const steps = fc.array(
  fc.tuple(fc.constantFrom('add', 'add', 'moveToEnd', 'delete', 'sift', 'clear'), fc.nat(7)),
  { maxLength: 100, size: 'max' },
);

test('it has the members of a Set, in the same order', async () => {
  await fc.assert(
    fc.property(steps, (all) => {
      const rotation = new Rotation<number>();
      const set = new Set<number>();
      for (const [step, item] of all) {
        if (step === 'sift') {
          for (const one of [rotation, set])
            for (const member of one) if (member <= item) one.delete(member);
        } else if (step === 'moveToEnd') {
          rotation.moveToEnd(item);
          set.delete(item);
          set.add(item);
        } else for (const one of [rotation, set]) one[step](item);
        expect([...rotation]).toEqual([...set]);
        expect([rotation.first, rotation.size]).toEqual([[...set][0], set.size]);
      }
    }),
  );
});
