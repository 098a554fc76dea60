import { expect, test } from 'vitest';
import { SlidingWindowSums } from './sliding-window.ts';

const NOW = Date.UTC(2026, 0, 2, 3, 4, 5);
const HOUR = 3_600_000;

test('the minute and hour windows contain recent amounts, and drop them as they expire', () => {
  const recent = new SlidingWindowSums();
  recent.add('a', { ended: 1 }, NOW, NOW);
  recent.add('a', { ended: 2, finished: 1 }, NOW - 1000, NOW);
  recent.add('b', { ended: 5 }, NOW - HOUR / 2, NOW);
  recent.add('b', { ended: 7 }, NOW - 2 * HOUR, NOW);
  const summarize = (span: 'lastMinute' | 'lastHour', afterMs: number) =>
    Object.fromEntries(recent.over(span, NOW + afterMs));
  expect(summarize('lastMinute', 0)).toEqual({ a: { ended: 3, finished: 1 } });
  expect(summarize('lastHour', 0)).toEqual({ a: { ended: 3, finished: 1 }, b: { ended: 5 } });
  expect(summarize('lastMinute', 59_000)).toEqual({ a: { ended: 3, finished: 1 } });
  expect(summarize('lastMinute', 70_000)).toEqual({});
  expect(summarize('lastHour', 0.6 * HOUR)).toEqual({ a: { ended: 3, finished: 1 } });
  expect(summarize('lastHour', 2 * HOUR)).toEqual({});
});

test('buckets are reused for later times', () => {
  const recent = new SlidingWindowSums();
  for (let second = 0; second < 7200; second++)
    recent.add('a', { seconds: 1 }, NOW + second * 1000, NOW + second * 1000);
  const endMs = NOW + 7199 * 1000;
  const summarize = (span: 'lastMinute' | 'lastHour') =>
    recent.over(span, endMs).get('a')!.seconds!;
  expect(summarize('lastMinute')).toBe(
    (endMs - recent.getWindowStartMs('lastMinute', endMs)) / 1000 + 1,
  );
  expect(summarize('lastMinute')).toBeGreaterThanOrEqual(60);
  expect(summarize('lastMinute')).toBeLessThanOrEqual(65);
  expect(summarize('lastHour')).toBeGreaterThanOrEqual(3600);
  expect(summarize('lastHour')).toBeLessThanOrEqual(3660);
});

test('an interval counts in the buckets that it covers, and a clock that is ahead changes nothing', () => {
  const recent = new SlidingWindowSums();
  recent.addIntervals(
    ['a'],
    [{ perSecond: { cpus: 2 }, fromMs: NOW - 30_000, toMs: NOW - 10_000 }],
    NOW,
  );
  recent.addIntervals(
    ['b'],
    [{ perSecond: { cpus: 1 }, fromMs: NOW - 5 * HOUR, toMs: NOW + HOUR }],
    NOW,
  );
  const sinceMs = (span: 'lastMinute' | 'lastHour') => NOW - recent.getWindowStartMs(span, NOW);
  for (const span of ['lastMinute', 'lastHour'] as const) {
    expect(recent.over(span, NOW).get('a')?.cpus).toBeCloseTo(40, 6);
    expect(recent.over(span, NOW).get('b')?.cpus).toBeCloseTo(sinceMs(span) / 1000, 6);
  }
  recent.add('c', { ended: 1 }, NOW + 10 * HOUR, NOW);
  expect(recent.over('lastMinute', NOW).get('c')).toEqual({ ended: 1 });
  expect(recent.over('lastMinute', NOW + 10 * HOUR).get('c')).toBeUndefined();
});

test('overlapping intervals leave the hour window bucket by bucket', () => {
  const recent = new SlidingWindowSums();
  const kinds = [{ cpus: 1 }, { cpus: 3 }];
  const intervals = Array.from({ length: 200 }, (_, index) => {
    const fromMs = NOW - index * 23_456;
    return { perSecond: kinds[index % 2]!, fromMs, toMs: fromMs + (index % 17) ** 5 };
  });
  recent.addIntervals(['a', 'b'], intervals, NOW);
  for (let nowMs = NOW; nowMs < NOW + HOUR; nowMs += 60_000) {
    const sinceMs = recent.getWindowStartMs('lastHour', nowMs);
    let expected = 0;
    for (const { perSecond, fromMs, toMs } of intervals)
      expected +=
        (perSecond.cpus * Math.max(0, Math.min(toMs, NOW) - Math.max(fromMs, sinceMs))) / 1000;
    expect(recent.over('lastHour', nowMs).get('b')?.cpus ?? 0).toBeCloseTo(expected, 6);
  }
});
