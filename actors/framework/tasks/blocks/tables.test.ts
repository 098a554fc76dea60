/** The compact tables against plain sets, with seeded random content. */

import { expect, test } from 'vitest';
import { SeededRandom } from '#simulation/core/random.ts';
import { FINGERPRINT_BYTES, KeyTable } from './key-table.ts';
import { findRank, listNumbers, toNumberSet } from './number-set.ts';

test.each([1, 2, 3, 4])('a set of numbers has exactly its numbers, seed %i', (seed) => {
  const random = new SeededRandom(String(seed));
  const numbers = [1];
  for (let count = 0; count < 300; count++)
    numbers.push(
      numbers.at(-1)! + (random.next() < 0.6 ? 1 : Math.ceil(2 ** (36 * random.next() ** 4))),
    );
  const set = JSON.parse(JSON.stringify(toNumberSet(numbers)));
  expect(listNumbers(set)).toEqual(numbers);
  for (const number of numbers.flatMap((one) => [one - 1, one, one + 1])) {
    expect(findRank(set, number)).toBe(numbers.indexOf(number));
    const within = numbers.filter((one) => one >= number && one <= number + 40);
    expect(listNumbers(set, { first: number, last: number + 40 })).toEqual(within);
  }
});

test('the table of keys finds and lists the keys of the blocks that exist', () => {
  const random = new SeededRandom('keys');
  const blocks = new Map<number, number[]>();
  const table = new KeyTable((handle) => blocks.has(handle));
  const deleted: number[] = [];
  for (let handle = 1; handle <= 120; handle++) {
    const fingerprints = Array.from({ length: 500 }, () => Math.floor(random.next() * 2 ** 40));
    const bytes = Buffer.alloc(fingerprints.length * FINGERPRINT_BYTES);
    for (const [index, one] of fingerprints.entries())
      bytes.writeUIntBE(one, index * FINGERPRINT_BYTES, FINGERPRINT_BYTES);
    blocks.set(handle, fingerprints);
    table.add(bytes, handle);
    if (handle % 3 !== 0) continue;
    deleted.push(...blocks.get(handle - 1)!);
    blocks.delete(handle - 1);
    table.sweep();
  }
  for (const [handle, fingerprints] of blocks)
    expect(fingerprints.filter((one) => !table.find(one).includes(handle))).toEqual([]);
  expect(deleted.flatMap((one) => table.find(one))).toEqual([]);
  const listed: number[] = [];
  for (let first = 0; first < 2 ** 40;) {
    const { entries, last } = table.list({ first, last: 2 ** 40 - 1 }, 1000, () => true);
    listed.push(...entries.map(({ fingerprint }) => fingerprint));
    first = last + 1;
  }
  expect(listed).toEqual([...blocks.values()].flat().sort((a, b) => a - b));
});
