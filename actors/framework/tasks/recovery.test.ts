import { expect, test } from 'vitest';
import { sortByNumber } from './recovery.ts';

test.each([
  [[]],
  [[10, 9, 100, 9, 0, 9]],
  [[2 ** 40, 1, 2 ** 40 - 1]],
  [[Number.MAX_SAFE_INTEGER, 3, Number.MAX_SAFE_INTEGER - 1, 3, 2]],
])('tasks with the numbers %j are sorted, and none is lost', (numbers) => {
  const tasks = numbers.map((order, index) => ({ order, index }));
  expect(sortByNumber(tasks)).toEqual(tasks.toSorted((a, b) => a.order - b.order));
});
