import { expect, test } from 'vitest';
import type { Clock } from '../ports/actor.ts';
import { inSteps, SlicedWork } from './sliced-work.ts';

/** Each item takes a hundredth of a millisecond; `waiting` are the slices that are to come. */
function begin(count: number) {
  const waiting = new Set<() => void>();
  const seen = { items: 0, isDone: false };
  const clock: Clock = {
    monotonicMs: () => seen.items / 100,
    wallMs: () => 0,
    after(_, handler) {
      waiting.add(handler);
      return { cancel: () => void waiting.delete(handler) };
    },
  };
  const work = new SlicedWork(clock);
  const steps = inSteps(new Array(count).fill(0), () => void seen.items++);
  work.begin('all', steps, () => {
    seen.isDone = true;
  });
  const goOn = () => {
    for (const slice of waiting) if (waiting.delete(slice)) slice();
  };
  return { work, seen, goOn };
}

test('little work is done when it has been begun', () => {
  expect(begin(100).seen).toEqual({ items: 100, isDone: true });
});

test('much work lets others have their turn in between', () => {
  const { seen, goOn } = begin(100_000);
  expect(seen).toEqual({ items: 2000, isDone: false });
  goOn();
  expect(seen).toEqual({ items: 100_000, isDone: true });
});

test('work that is ended goes no further', () => {
  const { work, seen, goOn } = begin(100_000);
  work.end();
  goOn();
  expect(seen).toEqual({ items: 2000, isDone: false });
});
