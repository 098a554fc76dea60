import { expect, test, vi } from 'vitest';
import { WAITING_MAX } from '#actors/core/time-slicer.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import { ResponseSlicer } from './response-slicer.ts';

/** Each step takes a millisecond. A result is the time at which its computation began. */
function createSlicer() {
  let nowMs = 0;
  const due: (() => void)[] = [];
  const slicer = new ResponseSlicer({
    monotonicMs: () => nowMs,
    wallMs: () => nowMs,
    uptimeMs: () => nowMs,
    after: (_, handler) => {
      due.push(handler);
      return { cancel: () => due.pop() };
    },
  });
  function* work(steps: number): Steps<number> {
    const beganMs = nowMs;
    for (let step = 0; step < steps; step++) yield void nowMs++;
    return beganMs;
  }
  const answered = vi.fn();
  return {
    due,
    results: () => answered.mock.calls.flat(),
    ask: (key: string, steps = 100) => slicer.make(key, work(steps), answered, answered),
    turn() {
      const beganMs = nowMs;
      due.shift()!();
      expect(nowMs - beganMs).toBeLessThan(10);
    },
  };
}

test('concurrent requests share a response, but never one that began before the request', () => {
  const { ask: request, turn, due, results } = createSlicer();
  for (let round = 0; round < 3; round++) {
    request('state');
    request('state');
    turn();
  }
  while (due.length > 0) turn();
  expect(results()).toEqual([0, 0, 100, 100, 100, 100]);
});

test('a short response does not wait for a long one', () => {
  const { ask: request, turn, results } = createSlicer();
  request('state');
  request('roles', 1);
  turn();
  turn();
  expect(results()).toHaveLength(1);
});

test('too many different requests are rejected', () => {
  const { ask: request, results } = createSlicer();
  for (let count = 0; count <= WAITING_MAX; count++) request(`${count}`);
  expect(results()).toMatchObject([{ status: 503 }]);
});
