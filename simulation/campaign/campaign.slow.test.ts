import { expect, test } from 'vitest';
import type { ProfileName } from '../faults/profile.ts';
import { type Job, runCampaign } from './campaign.ts';

const JOB: Job = { seed: 1, profile: 'quorum' };
const NO_LIMIT = Infinity;

async function listFailures(
  jobs: Job[],
  seedCpuSecondsMax: number,
  signal = new AbortController().signal,
) {
  const failures: (readonly string[])[] = [];
  await runCampaign({
    nextJob: () => jobs.shift(),
    onOutcome: (outcome) => failures.push(outcome.failures),
    workers: 1,
    seedCpuSecondsMax,
    signal,
  });
  return failures;
}

test('a worker that exits fails its seed, and another one continues', async () => {
  const throwing = { seed: 1, profile: 'missing' as ProfileName };
  expect(await listFailures([throwing, JOB], NO_LIMIT)).toEqual([
    ['the worker exited with code 1'],
    [],
  ]);
});

test('a worker that does not answer fails its seed', async () => {
  const failure = ['no result after 0 cpu seconds'];
  expect(await listFailures([JOB, JOB], 0)).toEqual([failure, failure]);
});

test('an interruption ends the campaign, and fails no seed', async () => {
  const interruption = new AbortController();
  const failures = listFailures([JOB, JOB], NO_LIMIT, interruption.signal);
  interruption.abort();
  expect(await failures).toEqual([]);
});
