import { expect, test } from 'vitest';
import { RecentSums } from './recent-sums.ts';

const NOW = Date.UTC(2026, 0, 2, 3, 4, 5);
const HOUR = 3_600_000;

test('a minute and an hour have what happened in them, and lose it when it is over', () => {
  const recent = new RecentSums();
  recent.add('a', { ended: 1 }, NOW, NOW);
  recent.add('a', { ended: 2, finished: 1 }, NOW - 1000, NOW);
  recent.add('b', { ended: 5 }, NOW - HOUR / 2, NOW);
  recent.add('b', { ended: 7 }, NOW - 2 * HOUR, NOW);
  const told = (span: 'lastMinute' | 'lastHour', afterMs: number) =>
    Object.fromEntries(recent.over(span, NOW + afterMs));
  expect(told('lastMinute', 0)).toEqual({ a: { ended: 3, finished: 1 } });
  expect(told('lastHour', 0)).toEqual({ a: { ended: 3, finished: 1 }, b: { ended: 5 } });
  expect(told('lastMinute', 59_000)).toEqual({ a: { ended: 3, finished: 1 } });
  expect(told('lastMinute', 70_000)).toEqual({});
  expect(told('lastHour', 0.6 * HOUR)).toEqual({ a: { ended: 3, finished: 1 } });
  expect(told('lastHour', 2 * HOUR)).toEqual({});
});

test('pieces are used again, each for its own time', () => {
  const recent = new RecentSums();
  for (let second = 0; second < 7200; second++)
    recent.add('a', { seconds: 1 }, NOW + second * 1000, NOW + second * 1000);
  const endMs = NOW + 7199 * 1000;
  const told = (span: 'lastMinute' | 'lastHour') => recent.over(span, endMs).get('a')!.seconds!;
  expect(told('lastMinute')).toBe((endMs - recent.beginningOf('lastMinute', endMs)) / 1000 + 1);
  expect(told('lastMinute')).toBeGreaterThanOrEqual(60);
  expect(told('lastMinute')).toBeLessThanOrEqual(65);
  expect(told('lastHour')).toBeGreaterThanOrEqual(3600);
  expect(told('lastHour')).toBeLessThanOrEqual(3660);
});

test('what went on for some time counts where it did; a clock that is ahead changes nothing', () => {
  const recent = new RecentSums();
  recent.addStretches(
    ['a'],
    [{ perSecond: { cpus: 2 }, fromMs: NOW - 30_000, toMs: NOW - 10_000 }],
    NOW,
  );
  recent.addStretches(
    ['b'],
    [{ perSecond: { cpus: 1 }, fromMs: NOW - 5 * HOUR, toMs: NOW + HOUR }],
    NOW,
  );
  const sinceMs = (span: 'lastMinute' | 'lastHour') => NOW - recent.beginningOf(span, NOW);
  for (const span of ['lastMinute', 'lastHour'] as const) {
    expect(recent.over(span, NOW).get('a')?.cpus).toBeCloseTo(40, 6);
    expect(recent.over(span, NOW).get('b')?.cpus).toBeCloseTo(sinceMs(span) / 1000, 6);
  }
  recent.add('c', { ended: 1 }, NOW + 10 * HOUR, NOW);
  expect(recent.over('lastMinute', NOW).get('c')).toEqual({ ended: 1 });
  expect(recent.over('lastMinute', NOW + 10 * HOUR).get('c')).toBeUndefined();
});

test('stretches that overlap leave the last hour piece by piece', () => {
  const recent = new RecentSums();
  const kinds = [{ cpus: 1 }, { cpus: 3 }];
  const stretches = Array.from({ length: 200 }, (_, index) => {
    const fromMs = NOW - index * 23_456;
    return { perSecond: kinds[index % 2]!, fromMs, toMs: fromMs + (index % 17) ** 5 };
  });
  recent.addStretches(['a', 'b'], stretches, NOW);
  for (let nowMs = NOW; nowMs < NOW + HOUR; nowMs += 60_000) {
    const sinceMs = recent.beginningOf('lastHour', nowMs);
    let expected = 0;
    for (const { perSecond, fromMs, toMs } of stretches)
      expected +=
        (perSecond.cpus * Math.max(0, Math.min(toMs, NOW) - Math.max(fromMs, sinceMs))) / 1000;
    expect(recent.over('lastHour', nowMs).get('b')?.cpus ?? 0).toBeCloseTo(expected, 6);
  }
});
