import { describe, expect, it } from 'vitest';
import { SyncPace } from './sync-pace.ts';

/** How many of these syncs were waited for, and how long altogether. `overheadMs`: of another thread. */
function played(syncsMs: readonly number[], pace = new SyncPace(), overheadMs = 0) {
  let waits = 0;
  let waitedMs = 0;
  for (const tookMs of syncsMs) {
    if (pace.isQuick) {
      waits += 1;
      waitedMs += tookMs;
      pace.took(tookMs);
    } else pace.took(tookMs + overheadMs);
  }
  return { waits, waitedMs, pace };
}

const times = (count: number, ms: number) => Array.from({ length: count }, () => ms);

describe('a sync', () => {
  it('is waited for on a quick disk, from the second on', () => {
    expect(played(times(10_000, 0.1)).waits).toBe(9999);
  });

  it('of a quick disk is waited for where most have to wait for a processor too', () => {
    const some = Array.from({ length: 10_000 }, (_, index) => (index % 20 === 0 ? 0.3 : 2));
    expect(played(some, new SyncPace(), 0.1).waits).toBe(9999);
  });

  it('of a quick disk is waited for where another thread takes far longer', () => {
    expect(played(times(10_000, 0.3), new SyncPace(), 2).waits).toBe(9999);
  });

  it('of a disk of a millisecond is tried now and then', () => {
    expect(played(times(6400, 1)).waits).toBe(100);
  });

  it.each([4, 200])('of a disk that takes %d ms is never waited for', (ms) => {
    expect(played(times(10_000, ms)).waits).toBe(0);
  });

  it.each([4, 30, 200])('of a disk that comes to take %d ms is soon done elsewhere', (ms) => {
    expect(played([0.1, ...times(10_000, ms)]).waitedMs).toBeLessThanOrEqual(256);
  });

  it.each([
    ['slow, and now and then quick', (index: number) => (index % 50 === 0 ? 0.3 : 5)],
    ['quick, and often very slow', (index: number) => (index % 20 === 19 ? 90 : 0.2)],
  ])('of a disk that is %s is waited for ever more rarely', (_, tookMs) => {
    const some = Array.from({ length: 100_000 }, (_, index) => tookMs(index));
    expect(played(some).waits).toBeLessThan(1000);
  });

  it('is waited for again once the disk is quick again', () => {
    const { pace } = played([...times(100, 0.1), 100, ...times(10_000, 200)]);
    expect(pace.isQuick).toBe(false);
    expect(played(times(1000, 0.1), pace).waits).toBeGreaterThan(500);
  });

  it('may be late once in a while', () => {
    const some = Array.from({ length: 10_000 }, (_, index) => (index % 500 === 499 ? 4 : 0.1));
    expect(played(some).waits).toBe(9999);
  });

  it('that stalls now and then is waited for ever more rarely', () => {
    const some = Array.from({ length: 200_000 }, (_, index) => (index % 200 === 199 ? 500 : 0.1));
    expect(played(some).waitedMs).toBeLessThan(30_000);
  });
});
