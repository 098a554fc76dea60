import { expect, test } from 'vitest';
import type { ProfileName } from '../faults/profile.ts';
import { type Job, runCampaign } from './campaign.ts';

const JOB: Job = { seed: 1, profile: 'quorum' };
const NEVER_MS = 86_400_000;

async function listFailures(
  jobs: Job[],
  seedTimeoutMs: number,
  signal = new AbortController().signal,
) {
  const failures: (readonly string[])[] = [];
  await runCampaign({
    nextJob: () => jobs.shift(),
    onOutcome: (outcome) => failures.push(outcome.failures),
    workers: 1,
    seedTimeoutMs,
    signal,
  });
  return failures;
}

test('a worker that exits fails its seed, and another one continues', async () => {
  const throwing = { seed: 1, profile: 'missing' as ProfileName };
  expect(await listFailures([throwing, JOB], NEVER_MS)).toEqual([
    ['the worker exited with code 1'],
    [],
  ]);
});

test('a worker that does not answer fails its seed', async () => {
  const failure = ['no result after 0 ms'];
  expect(await listFailures([JOB, JOB], 0)).toEqual([failure, failure]);
});

test('an interruption ends the campaign, and fails no seed', async () => {
  const interruption = new AbortController();
  const failures = listFailures([JOB, JOB], NEVER_MS, interruption.signal);
  interruption.abort();
  expect(await failures).toEqual([]);
});
