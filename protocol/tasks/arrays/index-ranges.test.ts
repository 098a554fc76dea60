import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { IndexSet, parseIndices } from './index-ranges.ts';

test.each([
  ['1-5', [1, 2, 3, 4, 5]],
  ['7', [7]],
  ['9,1-3', [1, 2, 3, 9]],
  ['0-10:5, 20', [0, 5, 10, 20]],
])('%s', (text, expected) => {
  const indices = parseIndices(text)!;
  expect([...indices]).toEqual(expected);
  expect(indices.count).toBe(expected.length);
  for (const [position, index] of expected.entries()) {
    expect(indices.at(position)).toBe(index);
    expect(indices.positionOf(index)).toBe(position);
  }
  expect(indices.positionOf(1000)).toBeUndefined();
});

test.each(['', '5-1', '1-5,3', 'a', '1-5:0', '-1', '1..5', '1,'])('%j is refused', (text) => {
  expect(parseIndices(text)).toBeUndefined();
});

test('a set contains what was added in any order, and round-trips through its text', async () => {
  await fc.assert(
    fc.property(fc.array(fc.integer({ min: 0, max: 40 })), (indices) => {
      const set = new IndexSet();
      for (const index of indices) set.add(index);
      const again = IndexSet.parse(set.toString());
      for (const each of [set, again]) {
        expect(each.size).toBe(new Set(indices).size);
        for (let index = 0; index <= 41; index++)
          expect(each.has(index)).toBe(indices.includes(index));
      }
      expect([...set]).toEqual([...new Set(indices)].sort((a, b) => a - b));
      expect(set.countBelow(20)).toBe([...set].filter((index) => index < 20).length);
      expect(again.toString()).toBe(set.toString());
    }),
  );
});

test('adding a range equals adding each of its indices to a plain set', async () => {
  await fc.assert(
    fc.property(fc.array(fc.tuple(fc.nat(40), fc.nat(40))), (ranges) => {
      const [set, plain] = [new IndexSet(), new Set<number>()];
      for (const [first, last] of ranges) {
        set.addRange(first, last);
        for (let index = first; index <= last; index++) plain.add(index);
      }
      expect([set.size, ...set]).toEqual([plain.size, ...[...plain].sort((a, b) => a - b)]);
      for (const [, last] of set.ranges()) expect(plain.has(last + 1)).toBe(false);
    }),
  );
});
