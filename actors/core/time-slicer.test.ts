import { expect, test } from 'vitest';
import type { Clock } from '../ports/actor.ts';
import { forEachInSteps, TimeSlicer } from './time-slicer.ts';

/** Each item takes 0.01 ms. `waiting` holds the scheduled slices. */
function begin(count: number) {
  const waiting = new Set<() => void>();
  const seen = { items: 0, isDone: false };
  const clock: Clock = {
    monotonicMs: () => seen.items / 100,
    wallMs: () => 0,
    uptimeMs: () => 0,
    after(_, handler) {
      waiting.add(handler);
      return { cancel: () => void waiting.delete(handler) };
    },
  };
  const work = new TimeSlicer(clock);
  const steps = forEachInSteps(new Array(count).fill(0), () => void seen.items++);
  work.begin('all', steps, () => {
    seen.isDone = true;
  });
  const goOn = () => {
    for (const slice of waiting) if (waiting.delete(slice)) slice();
  };
  return { work, seen, goOn };
}

test('a small job is finished when `begin` returns', () => {
  expect(begin(100).seen).toEqual({ items: 100, isDone: true });
});

test('a large job yields between slices', () => {
  const { seen, goOn } = begin(100_000);
  expect(seen).toEqual({ items: 2000, isDone: false });
  goOn();
  expect(seen).toEqual({ items: 100_000, isDone: true });
});

test('a job does not continue after `end`', () => {
  const { work, seen, goOn } = begin(100_000);
  work.end();
  goOn();
  expect(seen).toEqual({ items: 2000, isDone: false });
});
