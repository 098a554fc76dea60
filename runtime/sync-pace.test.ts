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

  it.each([0.8, 4, 200])('of a disk that takes %d ms is never waited for', (ms) => {
    expect(played(times(10_000, ms)).waits).toBe(0);
  });

  it.each([
    [0.8, 52],
    [4, 260],
    [30, 151],
    [200, 201],
  ])('of a disk that comes to take %d ms holds the loop for less than %d ms', (ms, heldMs) => {
    expect(played([0.1, ...times(10_000, ms)]).waitedMs).toBeLessThan(heldMs + 0.1);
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
