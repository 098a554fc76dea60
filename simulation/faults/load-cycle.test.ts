import { expect, test } from 'vitest';
import { LoadCycle } from './load-cycle.ts';

test('busy and quiet periods alternate, and it stays quiet after the end', () => {
  let nowMs = 0;
  const loadCycle = new LoadCycle(() => nowMs, { busyMs: 10, quietMs: 20 });
  const quietAt = (atMs: number) => {
    nowMs = atMs;
    return loadCycle.quietForMs;
  };
  expect([0, 50].map(quietAt)).toEqual([0, 0]);
  quietAt(100);
  loadCycle.begin();
  expect([100, 109, 110, 115, 129, 130, 141].map(quietAt)).toEqual([0, 0, 0, 5, 19, 0, 1]);
  quietAt(165);
  loadCycle.end();
  expect([165, 200].map(quietAt)).toEqual([0, 35]);
});

test('without periods the whole run is busy until the end', () => {
  let nowMs = 0;
  const loadCycle = new LoadCycle(() => nowMs, undefined);
  loadCycle.begin();
  nowMs = 1000;
  expect(loadCycle.quietForMs).toBe(0);
  loadCycle.end();
  nowMs = 1500;
  expect(loadCycle.quietForMs).toBe(500);
});

test('a fault ends early in the next quiet period', () => {
  let nowMs = 0;
  const loadCycle = new LoadCycle(() => nowMs, { busyMs: 12_000, quietMs: 20_000 });
  loadCycle.begin();
  nowMs = 34_000;
  expect([500, 45_000].map((ms) => loadCycle.limitFaultMs(ms))).toEqual([500, 15_000]);
  expect(new LoadCycle(() => nowMs, undefined).limitFaultMs(45_000)).toBe(45_000);
});
