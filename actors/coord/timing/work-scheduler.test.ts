import { expect, test } from 'vitest';
import type { Steps } from '../znodes/model/steps.ts';
import { WorkScheduler } from './work-scheduler.ts';

function createScheduler() {
  const time = { nowMs: 0 };
  const readMs = () => time.nowMs;
  const clock = {
    monotonicMs: readMs,
    wallMs: readMs,
    uptimeMs: readMs,
    after: () => ({ cancel: () => undefined }),
  };
  return { time, scheduler: new WorkScheduler(clock, 1000) };
}

test('requests wait in order for a long read, and for one more turn in which writes are applied', () => {
  const { scheduler } = createScheduler();
  const order: string[] = [];
  scheduler.read(
    (function* (): Steps {
      yield* [1000, 500];
      order.push('read');
    })(),
  );
  for (const name of ['first', 'second']) scheduler.whenAvailable(() => order.push(name));
  expect(scheduler.isReading).toBe(true);
  scheduler.resume();
  expect(order).toEqual(['read']);
  expect(scheduler.isAvailable).toBe(false);
  scheduler.resume();
  expect(order).toEqual(['read', 'first', 'second']);
});

test('the clock ends a slice whose estimates are far too low', () => {
  const { scheduler, time } = createScheduler();
  scheduler.read(
    (function* (): Steps {
      for (; time.nowMs < 1000; time.nowMs += 1) yield 0.1;
    })(),
  );
  expect(time.nowMs).toBeLessThan(100);
});
