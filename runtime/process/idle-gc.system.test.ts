import { expect, it, onTestFinished, vi } from 'vitest';
import { startIdleGc } from './idle-gc.ts';

const collections = vi.hoisted(() => [] as { readonly type: string }[]);
vi.mock('./v8-flags.ts', () => ({
  collectGarbage: (how: { type: string }) => collections.push(how),
}));
vi.mock('node:v8', () => ({
  getHeapStatistics: () => ({ used_heap_size: 0 }),
}));

/**
 * Each call simulates a period of work, and returns the seconds from its end to the next major GC.
 */
function processThatWorks(keepCodeFromMs?: number) {
  vi.useFakeTimers();
  onTestFinished(() => {
    vi.useRealTimers();
    vi.restoreAllMocks();
  });
  let [usedUs, residentBytes] = [0, 0];
  vi.spyOn(process, 'cpuUsage').mockImplementation((before) => ({
    user: usedUs - (before?.user ?? 0),
    system: 0,
  }));
  vi.spyOn(process.memoryUsage, 'rss').mockImplementation(() => residentBytes);
  startIdleGc(keepCodeFromMs);
  return (cpuMs: number) => {
    collections.length = 0;
    usedUs += 1000 * cpuMs;
    residentBytes += 10 * 1024 ** 2;
    vi.advanceTimersToNextTimer();
    const endedMs = Date.now();
    for (let looks = 0; looks < 100 && !collections.some(({ type }) => type === 'major'); looks++)
      vi.advanceTimersToNextTimer();
    const seconds = (Date.now() - endedMs) / 1000;
    // The `malloc_trim` step.
    vi.advanceTimersToNextTimer();
    return seconds;
  };
}

it('collects soon after light work, later after more, and about a minute after a burst', () => {
  const secondsAfter = processThatWorks();
  expect(secondsAfter(400)).toBe(5);
  expect(secondsAfter(2000)).toBe(20);
  expect(secondsAfter(100_000)).toBe(65);
  expect(secondsAfter(400)).toBe(5);
});

it('keeps the compiled code of a process that has once been busy', () => {
  const work = processThatWorks(3000);
  const listCollectionsAfter = (cpuMs: number) => {
    work(cpuMs);
    return collections;
  };
  expect(listCollectionsAfter(2000)).toMatchObject([{ flavor: 'last-resort' }]);
  expect(listCollectionsAfter(2000)).toMatchObject([{ flavor: 'last-resort' }]);
  expect(listCollectionsAfter(4000)).toMatchObject([{ flavor: 'regular' }]);
  expect(listCollectionsAfter(400)).toMatchObject([{ flavor: 'regular' }]);
});
