import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { InFlightTable } from './in-flight-table.ts';

test('behaves like an ordered map, also when tags wrap around while old entries remain', async () => {
  const firstTag = fc.constantFrom(0, 2 ** 31 - 100, 2 ** 32 - 100);
  const deletedAt = fc.array(fc.option(fc.nat(), { freq: 2 }), { minLength: 600, maxLength: 900 });
  await fc.assert(
    fc.property(firstTag, deletedAt, fc.integer({ min: 0, max: 80 }), (first, steps, staying) => {
      const kept = new InFlightTable<{ tag: number }>(first);
      const known: { tag: number }[] = [];
      const gone: number[] = [];
      for (const at of steps)
        if (at === null || known.length <= staying) {
          known.push({ tag: kept.takeTag() });
          kept.add(known.at(-1)!);
        } else {
          const [value] = known.splice(staying + (at % (known.length - staying)), 1);
          kept.delete(value!);
          gone.push(value!.tag);
        }
      expect(kept.oldestFirst()).toEqual(known);
      expect(kept.size).toBe(known.length);
      expect(known.map(({ tag }) => kept.get(tag))).toEqual(known);
      const [oldest, newest] = [known[0]!, known.at(-1)!];
      if (oldest !== newest) {
        expect(kept.someOlder(newest, (value) => value === oldest)).toBe(true);
        expect(kept.someOlder(oldest, () => true)).toBe(false);
      }
      expect(gone.filter((tag) => kept.get(tag))).toEqual([]);
    }),
  );
});
