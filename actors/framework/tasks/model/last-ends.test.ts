import { expect, test } from 'vitest';
import { LastEnds } from './last-ends.ts';

test('the stored table is bounded, and never understates the last end of an evicted owner', () => {
  const [ends, restored] = [new LastEnds(), new LastEnds()];
  for (let number = 1; number <= 5000; number++) ends.raise(`user${number}`, number);
  for (const entry of ends) restored.raise(...entry);
  expect([...restored]).toHaveLength(4001);
  expect(['user7', 'user1001'].map((owner) => restored.get(owner))).toEqual([1000, 1001]);
});
