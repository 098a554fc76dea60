import { expect, test } from 'vitest';
import { PauseBudget } from './pause-budget.ts';

/** Returns how many pauses exhaust the budget, or undefined if 100 do not. */
function countPauses(budget: PauseBudget, pauseMs: number, runMs: number): number | undefined {
  for (let pauses = 1; pauses <= 100; pauses++) {
    budget.record(0, pauseMs);
    if (budget.isExhausted) return pauses;
    budget.record(runMs, runMs);
  }
  return undefined;
}

test('rare or short pauses never exhaust the budget', () => {
  expect(countPauses(new PauseBudget(), 10_000, 60_000)).toBeUndefined();
  expect(countPauses(new PauseBudget(), 400, 5)).toBeUndefined();
});

test('a master that has resigned tolerates twice the pauses in its next term', () => {
  const budget = new PauseBudget();
  expect(countPauses(budget, 3000, 0)).toBe(4);
  budget.onResigned();
  budget.onElected();
  expect(countPauses(budget, 3000, 0)).toBe(8);
});
