/**
 * Runs a few fixed seeds of every profile, and expects no violation. New seeds are the job of
 * `npm run simulate -- --cpu-minutes N`.
 */
import { expect, test } from 'vitest';
import { isLong } from '#tests/long-form.ts';
import { formatCommand } from './campaign/tally.ts';
import { profileNames, profiles } from './faults/profiles.ts';
import { run } from './run.ts';

test.each(profileNames)('the first seeds of %s find nothing', (profile) => {
  // A seed with masters costs several times as much.
  const seeds = (profiles[profile].masters === 0 ? 2 : 1) * (isLong ? 10 : 1);
  // No campaign, because each of its processes spends seconds on compiling the actors again.
  for (let seed = 1; seed <= seeds; seed++)
    expect(run({ seed, profile }).violations, formatCommand({ seed, profile })).toEqual([]);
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

// A change of the code can lead these seeds elsewhere. The mutant `late-worker-death-excused` stays.
test.each([
  ['a worker that dies before its agent is removed repeats no call', 131_858_283],
  ['a call that a standby forwards while its service is removed ends too', 10_636],
])('%s', (_, seed) => {
  expect(run({ seed, profile: 'calls' }).violations).toEqual([]);
});
