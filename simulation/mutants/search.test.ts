import { expect, test } from 'vitest';
import { getMutant } from './catalog.ts';
import { type SearchOptions, search } from './search.ts';
import { ENDLESS_LOOP, type SeedOutcome, type Trial } from './seed-runner.ts';
import { isLost, isReliablyFound } from './survivors.ts';

type Script = (trial: Trial) => SeedOutcome;

const passes = (cpuSeconds: number): SeedOutcome => ({ cpuSeconds, failure: undefined });
const fails = (cpuSeconds: number, checker = 'liveness'): SeedOutcome => ({
  cpuSeconds,
  failure: { checker, text: '' },
});

const toRunner = (script: Script) => ({
  run: async (trial: Trial) => script(trial),
});

function searchWith(mutated: Script, original: Script, budgetCpuSeconds = 60) {
  const options = { from: 1, budgetCpuSeconds };
  return search(getMutant('repeat-applied'), options, toRunner(mutated), toRunner(original));
}

test.each([
  ['fails only with the mutant', fails(1), passes(1), true, 0],
  ['also fails without it', fails(20), fails(1), false, 3],
  ['fails after the budget is spent', fails(61), passes(1), false, 0],
  ['is endless only with the mutant', fails(30, ENDLESS_LOOP), passes(1), true, 0],
  ['is also long without it', fails(30, ENDLESS_LOOP), passes(20), false, 0],
])('a seed that %s', async (_, mutated, original, isFound, unrelated) => {
  const result = await searchWith(
    () => mutated,
    () => original,
  );
  expect(result.found !== undefined).toBe(isFound);
  expect(result.unrelated).toHaveLength(unrelated);
});

test('profiles share the cpu time, and no seed is used twice', async () => {
  const trials: Trial[] = [];
  const script: Script = (trial) => {
    trials.push(trial);
    return passes(trial.profile === 'disks' ? 5 : 1);
  };
  await searchWith(script, script, 5000);
  const count = (name: string) => trials.filter(({ profile }) => profile === name).length;
  expect(count('partitions') / count('disks')).toBeCloseTo(5, 0);
  expect(new Set(trials.map(({ seed }) => seed)).size).toBe(trials.length);
});

test.each([
  { failingSeeds: [3, 8], seedCpuSeconds: 1, reliable: true, lost: false },
  { failingSeeds: [3], seedCpuSeconds: 1, reliable: false, lost: false },
  { failingSeeds: [90, 180], seedCpuSeconds: 0.01, reliable: false, lost: false },
  { failingSeeds: [1000], seedCpuSeconds: 25, reliable: false, lost: false },
  { failingSeeds: [], seedCpuSeconds: 1, reliable: false, lost: true },
])('finds at the seeds $failingSeeds: reliable $reliable, lost $lost', async (row) => {
  const failing = new Set<number>(row.failingSeeds);
  let seeds = 0;
  const mutated = toRunner(() => (failing.has(++seeds) ? fails : passes)(row.seedCpuSeconds));
  const original = toRunner(() => passes(1));
  const run = (given: SearchOptions) =>
    search(getMutant('repeat-applied'), given, mutated, original);
  const options = { from: 1, budgetCpuSeconds: 60 };
  const first = await run(options);
  expect(await isReliablyFound(run, options, first)).toBe(row.reliable);
  expect(await isLost(run, options, first)).toBe(row.lost);
});
