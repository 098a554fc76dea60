import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { SilenceWatch } from './nats-silence.ts';

const told: string[] = [];
let watch: SilenceWatch;

beforeEach(() => {
  vi.useFakeTimers();
  told.length = 0;
  watch = new SilenceWatch({
    quietMs: 1000,
    ping: () => told.push('ping'),
    giveUp: () => told.push('give up'),
  });
  watch.start();
});
afterEach(() => vi.useRealTimers());

test('a server that keeps sending is never pinged', () => {
  for (let beat = 0; beat < 20; beat++) {
    vi.advanceTimersByTime(500);
    watch.heard();
  }
  expect(told).toEqual([]);
});

test('a quiet one is pinged again after each answer, and given up when none comes', () => {
  vi.advanceTimersByTime(2700);
  watch.heard();
  vi.advanceTimersByTime(2700);
  expect(told).toEqual(['ping', 'ping']);
  vi.advanceTimersByTime(10_000);
  expect(told).toEqual(['ping', 'ping', 'give up']);
});

test('without a connection nothing is asked, whatever still comes', () => {
  watch.stop();
  watch.heard();
  vi.advanceTimersByTime(10_000);
  expect(told).toEqual([]);
});
