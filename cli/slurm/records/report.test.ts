import { expect, test } from 'vitest';
import { limits } from '#protocol/core/limits.ts';
import { EMPTY_REPORT, formatReport, parseReport, type StepRecord, withRecord } from './report.ts';

const step: StepRecord = {
  ...{
    id: 0,
    name: 'größe',
    startSeconds: 1_800_000_000,
    tasks: 4,
    nodes: '0-1',
    cpus: 4,
    gpus: 0,
  },
  ...{ memMiB: 0, limitSeconds: 0, pid: 0, elapsedSeconds: 60, status: 0, timedOut: 0 },
  ...{ userMs: 200_000, systemMs: 1000, maxKiB: 100_000, meanKiB: 90_000 },
};

test('a full report keeps the running, the failed and the latest steps', () => {
  const special: Record<number, Partial<StepRecord>> = { 1: { pid: 99 }, 2: { status: 256 } };
  const steps = Array.from({ length: 2000 }, (_, id) => ({ ...step, id, ...special[id] }));
  const text = formatReport(steps.reduce(withRecord, EMPTY_REPORT));
  expect(Buffer.byteLength(text)).toBeLessThanOrEqual(limits.reportBytes);
  const kept = parseReport(text).steps.length;
  expect(kept).toBeGreaterThan(350);
  expect(parseReport(text)).toEqual({
    count: 2000,
    status: 256,
    steps: [steps[1], steps[2], ...steps.slice(2 - kept)],
  });
});

test.each(['text', 'null', '{"count":1,"status":0,"steps":[[1]]}'])('%s is no report', (text) => {
  expect(parseReport(text)).toEqual(EMPTY_REPORT);
});
