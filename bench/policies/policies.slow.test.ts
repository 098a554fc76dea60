/** The short form of `npm run bench -- policies`. Time is virtual, so the results are exact. */
import { expect, test } from 'vitest';
import { policyNames } from '#actors/master/scheduling/policies/contract.ts';
import { createEasy } from './easy.ts';
import { generateTrace } from './lublin.ts';
import { createOurs } from './ours.ts';
import { computeMetrics, replay } from './replay.ts';
import { parseTrace, scaleToLoad } from './trace.ts';

const formatJob = ([submit, run, cpus, limit]: readonly number[]) =>
  `1 ${submit} -1 ${run} ${cpus} -1 -1 -1 ${limit} -1 1 1 1 -1 -1 -1 -1 -1`;

test('EASY and our scheduler agree on a schedule that was worked out by hand', () => {
  const jobs = [
    [0, 100, 10, 100],
    [1, 50, 14, 50],
    // Too long for the gap, and larger than what the reservation leaves over.
    [2, 200, 3, 200],
    [3, 200, 2, 200],
    [4, 90, 4, 90],
  ];
  const trace = parseTrace(['; MaxProcs: 16', ...jobs.map(formatJob)].join('\n'));
  for (const scheduler of [createEasy(trace), createOurs(trace, 'fcfs', true)]) {
    const starts = replay(trace, scheduler);
    expect(trace.jobs.map((job) => starts.get(job))).toEqual([0, 100, 150, 3, 4]);
    expect(computeMetrics(trace, starts).maxWaitHours).toBe(148 / 3600);
  }
});

test('a malformed trace is refused with its line', () => {
  expect(() => parseTrace('; header\n1 2 3\n')).toThrow('line 2');
  expect(() => parseTrace('; header\n')).toThrow('no job');
});

test.each(policyNames)('%s starts every job, and backfill lowers the slowdown', (name) => {
  const trace = scaleToLoad(generateTrace(1, 300, true), 0.9);
  const [withBackfill, without] = [true, false].map((backfills) =>
    computeMetrics(trace, replay(trace, createOurs(trace, name, backfills))),
  );
  expect(withBackfill!.meanBoundedSlowdown).toBeLessThan(without!.meanBoundedSlowdown);
});
