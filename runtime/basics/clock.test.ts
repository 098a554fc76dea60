import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { pauseEventLoop, systemClock } from './clock.ts';

const YEAR_MS = 365 * 24 * 3600 * 1000;

beforeEach(() => {
  vi.useFakeTimers();
});
afterEach(() => {
  vi.useRealTimers();
});

test('a timer can wait for a year, and can be cancelled at any time', () => {
  const [waited, cancelled] = [vi.fn(), vi.fn()];
  systemClock.after(YEAR_MS, waited);
  const { cancel } = systemClock.after(YEAR_MS, cancelled);
  vi.advanceTimersByTime(YEAR_MS - 1);
  expect(waited).not.toHaveBeenCalled();
  cancel();
  vi.advanceTimersByTime(1);
  expect(waited).toHaveBeenCalledOnce();
  expect(cancelled).not.toHaveBeenCalled();
});

test('a pause begins after all pending microtasks, and before the next input', async () => {
  vi.useRealTimers();
  using wait = vi.spyOn(Atomics, 'wait');
  pauseEventLoop(1.5);
  for (let microtasks = 0; microtasks < 10; microtasks++) await undefined;
  expect(wait).not.toHaveBeenCalled();
  await new Promise(setImmediate);
  expect(wait).toHaveBeenCalledExactlyOnceWith(expect.anything(), 0, 0, 1.5);
  expect(wait).toHaveReturnedWith('timed-out');
});
