import { describe, expect, it, test } from 'vitest';
import { longestGap, TimeSeries } from './series.ts';

describe('the longest gap', () => {
  test.each<[string, number[], number]>([
    ['lies between two successes', [900, 1000, 1100, 1700, 1800, 2000], 600],
    ['counts from the last success before the window', [700, 1200, 2000], 800],
    ['counts up to the end of the window', [900, 1000, 1400], 600],
    ['is the whole window if nothing succeeded', [], 1000],
    ['ignores successes after the window', [1000, 1900, 2500, 9000], 900],
  ])('%s', (_what, times, expected) => {
    expect(longestGap(times, 1000, 2000)).toBe(expected);
  });
});

describe('a series', () => {
  it('counts per second, with the median and the maximum latency', () => {
    const series = new TimeSeries(5000);
    series.onWrite(5000, 5010);
    series.onWrite(5000, 5030);
    series.onWrite(5000, 5020);
    series.onTaskStart(5500);
    series.onWrite(7000, 7500);
    expect(series.seconds(8000)).toEqual([
      { writes: 3, starts: 1, medianMs: 20, slowestMs: 30 },
      { writes: 0, starts: 0, medianMs: undefined, slowestMs: undefined },
      { writes: 1, starts: 0, medianMs: 500, slowestMs: 500 },
    ]);
  });

  it('omits the current second', () => {
    const series = new TimeSeries(0);
    series.onWrite(0, 10);
    expect(series.seconds(999)).toEqual([]);
  });
});
