import { expect, test } from 'vitest';
import { situationNames } from '../core/situations.ts';
import type { RunResult } from '../run.ts';
import { LONG_CAMPAIGN_SEEDS, Tally } from './tally.ts';

test('the profiles share the cpu time equally', () => {
  const tally = new Tally(['quorum', 'cluster']);
  for (let seed = 1; tally.cpuMs < 20_000; seed++) {
    const profile = tally.startProfile();
    tally.add({ seed, profile, cpuMs: profile === 'quorum' ? 100 : 2000, failures: [] });
  }
  expect(tally.format()).toMatch(/ 100 +10 +quorum\n +5 +10 +cluster\n/);
});

test('seeds make a campaign long, and cpu time does not', () => {
  const tally = new Tally(['quorum']);
  for (let seed = 1; !tally.isLong; seed++)
    tally.add({ seed, profile: 'quorum', cpuMs: 1e9, failures: [] });
  expect(tally.seeds).toBe(LONG_CAMPAIGN_SEEDS);
});

test('it lists the failed seeds, and the situations that no seed has reached', () => {
  const tally = new Tally(['quorum']);
  const result = { situations: { 'a session expires': 2 } } as RunResult;
  tally.add({ seed: 7, profile: 'quorum', cpuMs: 1, failures: ['liveness'], result });
  expect(tally.format()).toContain('npm run simulate -- --seed 7 --profile quorum');
  expect(tally.listUnreached()).toEqual(
    situationNames.filter((name) => name !== 'a session expires'),
  );
});
