import { expect, test } from 'vitest';
import { SegmentedMap } from './segmented-map.ts';

test('entries are found in every segment, and an iteration survives their deletion', () => {
  const map = new SegmentedMap<number, string>(2);
  for (const key of [1, 2, 3, 4, 5]) map.add(key, `v${key}`);
  map.delete(2);
  map.add(6, 'v6');
  expect([1, 2, 5, 6].map((key) => map.get(key))).toEqual(['v1', undefined, 'v5', 'v6']);
  expect([...map.values()]).toEqual(['v1', 'v6', 'v3', 'v4', 'v5']);
  expect(map.size).toBe(5);
  for (const key of map.keys()) map.delete(key);
  expect(map.size).toBe(0);
});
