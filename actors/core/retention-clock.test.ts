import { expect, test } from 'vitest';
import { RetentionClock } from './retention-clock.ts';

const DAY_MS = 86_400_000;

test('follows a step back at once, and a step forward only when it has lasted a day', () => {
  const time = { monotonicMs: 0, offsetMs: 100 * DAY_MS };
  const clock = new RetentionClock({
    monotonicMs: () => time.monotonicMs,
    uptimeMs: () => time.monotonicMs,
    wallMs: () => time.monotonicMs + time.offsetMs,
  });
  const readDays = (monotonicDays: number, offsetDays: number) => {
    Object.assign(time, { monotonicMs: monotonicDays * DAY_MS, offsetMs: offsetDays * DAY_MS });
    return clock.nowMs() / DAY_MS;
  };
  expect(readDays(1, 500)).toBe(101);
  expect(readDays(1.5, 100)).toBe(101.5);
  expect(readDays(2, 500)).toBe(102);
  expect(readDays(2.5, 500)).toBe(102.5);
  expect(readDays(3, 500)).toBe(503);
  expect(readDays(4, 50)).toBe(54);
});
