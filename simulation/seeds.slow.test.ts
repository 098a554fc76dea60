/**
 * Runs seeds across the profiles and expects no violation. A failing seed is printed with
 * the command that reproduces it. `npm run simulate -- --seeds 1000` runs more.
 */
import { expect, test } from 'vitest';
import { isLong } from '#tests/long-form.ts';
import { campaign } from './campaign.ts';
import { run } from './run.ts';

/** The short form goes through the rotation of profiles twice. */
const SEEDS = isLong ? 80 : 38;

test(`${SEEDS} seeds find nothing`, async () => {
  const { results, failed } = await campaign({ from: 1, seeds: SEEDS });
  const sum = (of: (result: (typeof results)[number]) => number) =>
    results.reduce((total, result) => total + of(result), 0);
  console.log(
    `${results.length} seeds: ${Math.round(sum(({ virtualMs }) => virtualMs) / 1000)} virtual seconds, ${sum(({ steps }) => steps)} events, ${sum(({ slots }) => slots)} slots, ${sum(({ operations }) => operations)} operations, ${sum(({ tasks }) => tasks)} tasks, ${sum(({ launches }) => launches)} launches of frameworks, ${sum(({ faults }) => Object.values(faults).reduce((a, b) => a + b, 0))} faults`,
  );
  expect(results.length).toBe(SEEDS);
  expect(
    failed.map(({ seed, profile, violations: [first] }) => ({
      command: `npm run simulate -- --seed ${seed} --profile ${profile}`,
      found: `${first?.checker}: ${first?.text}`,
    })),
  ).toEqual([]);
});

/**
 * Lock violations have narrow time windows and need more seeds than the rotation gives them. `day`,
 * `restarts`, `busy`, `backfill`, `full-queue`, `preemption`, `shutdown`, `stateful`, `upgrade` and
 * those with bursts, publishes or lending are not in the rotation.
 */
test.each([
  { profile: 'locks', seeds: isLong ? 200 : 60 },
  { profile: 'long-sessions', seeds: isLong ? 12 : 4 },
  { profile: 'slow-disks', seeds: isLong ? 100 : 10 },
  { profile: 'day', seeds: isLong ? 6 : 2 },
  { profile: 'restarts', seeds: isLong ? 5 : 2 },
  { profile: 'busy', seeds: isLong ? 2 : 1 },
  { profile: 'backfill', seeds: isLong ? 4 : 2 },
  { profile: 'lending', seeds: isLong ? 12 : 2 },
  { profile: 'rough-lending', seeds: isLong ? 12 : 1 },
  { profile: 'backfill-lending', seeds: isLong ? 4 : 1 },
  { profile: 'shutdown', seeds: isLong ? 20 : 4 },
  { profile: 'full-queue', seeds: isLong ? 12 : 3 },
  { profile: 'preemption', seeds: isLong ? 12 : 2 },
  { profile: 'stateful', seeds: isLong ? 20 : 3 },
  { profile: 'publishes', seeds: isLong ? 40 : 4 },
  { profile: 'rough-publishes', seeds: isLong ? 20 : 2 },
  { profile: 'bursts', seeds: isLong ? 3 : 1 },
  { profile: 'day-of-bursts', seeds: isLong ? 3 : 1 },
  { profile: 'upgrade', seeds: isLong ? 20 : 4 },
] as const)('$seeds seeds of $profile find nothing', ({ profile, seeds }) => {
  // No campaign, because each of its processes spends seconds on compiling the actors again.
  for (let seed = 1; seed <= seeds; seed++)
    expect(run({ seed, profile }).violations, `seed ${seed}`).toEqual([]);
});

/** Regression seeds: each exposed a bug that no other test had found. */
test.each([
  // A second instance subscribed while the first one's record was being written, and was treated as
  // permanently rejected.
  { seed: 5013, profile: 'frameworks' },
  // A crash left zeros after a record's marker in the agent's journal, and they were read as an
  // empty record.
  { seed: 6116, profile: 'cluster' },
] as const)('regression: seed $seed of $profile has no violation', (options) => {
  expect(run(options).violations).toEqual([]);
});

test.each(['quorum', 'cluster', 'late', 'frameworks', 'zookeeper'] as const)(
  'a seed has the same trace whether or not it is printed: %s',
  (profile) => {
    let lines = 0;
    const read = run({ seed: 11, profile, print: () => lines++ });
    const unread = run({ seed: 11, profile });
    expect(unread.traceHash).toBe(read.traceHash);
    expect(unread.steps).toBe(read.steps);
    expect(lines).toBeGreaterThan(100);
    expect(run({ seed: 12, profile }).traceHash).not.toBe(read.traceHash);
  },
);
