import { describe, expect, it } from 'vitest';
import { SyncPolicy } from './sync-policy.ts';

/**
 * Returns how many of these syncs ran inline, and their total time. `overheadMs` is the cost of the
 * thread pool.
 */
function played(syncsMs: readonly number[], pace = new SyncPolicy(), overheadMs = 0) {
  let waits = 0;
  let waitedMs = 0;
  for (const tookMs of syncsMs) {
    if (pace.shouldSyncInline) {
      waits += 1;
      waitedMs += tookMs;
      pace.record(tookMs);
    } else pace.record(tookMs + overheadMs);
  }
  return { waits, waitedMs, pace };
}

const times = (count: number, ms: number) => Array.from({ length: count }, () => ms);

describe('a sync', () => {
  it('runs inline on a fast disk, from the second sync on', () => {
    expect(played(times(10_000, 0.1)).waits).toBe(9999);
  });

  it('runs inline on a fast disk even if most syncs wait for a CPU', () => {
    const some = Array.from({ length: 10_000 }, (_, index) => (index % 20 === 0 ? 0.3 : 2));
    expect(played(some, new SyncPolicy(), 0.1).waits).toBe(9999);
  });

  it('runs inline on a fast disk if the thread pool is much slower', () => {
    expect(played(times(10_000, 0.3), new SyncPolicy(), 2).waits).toBe(9999);
  });

  it('is occasionally tried inline on a 1 ms disk', () => {
    expect(played(times(6400, 1)).waits).toBe(100);
  });

  it.each([4, 200])('never runs inline on a disk that takes %d ms', (ms) => {
    expect(played(times(10_000, ms)).waits).toBe(0);
  });

  it.each([4, 30, 200])('soon moves to the thread pool when the disk slows to %d ms', (ms) => {
    expect(played([0.1, ...times(10_000, ms)]).waitedMs).toBeLessThanOrEqual(256);
  });

  it.each([
    ['slow, and now and then quick', (index: number) => (index % 50 === 0 ? 0.3 : 5)],
    ['quick, and often very slow', (index: number) => (index % 20 === 19 ? 90 : 0.2)],
  ])('runs inline less and less often on a disk that is %s', (_, tookMs) => {
    const some = Array.from({ length: 100_000 }, (_, index) => tookMs(index));
    expect(played(some).waits).toBeLessThan(1000);
  });

  it('runs inline again once the disk has recovered', () => {
    const { pace } = played([...times(100, 0.1), 100, ...times(10_000, 200)]);
    expect(pace.shouldSyncInline).toBe(false);
    expect(played(times(1000, 0.1), pace).waits).toBeGreaterThan(500);
  });

  it('may be late once in a while', () => {
    const some = Array.from({ length: 10_000 }, (_, index) => (index % 500 === 499 ? 4 : 0.1));
    expect(played(some).waits).toBe(9999);
  });

  it('runs inline less and less often if the disk stalls repeatedly', () => {
    const some = Array.from({ length: 200_000 }, (_, index) => (index % 200 === 199 ? 500 : 0.1));
    expect(played(some).waitedMs).toBeLessThan(30_000);
  });
});
