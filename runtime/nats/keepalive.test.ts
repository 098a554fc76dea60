import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { Keepalive } from './keepalive.ts';

const told: string[] = [];
let watch: Keepalive;

beforeEach(() => {
  vi.useFakeTimers();
  told.length = 0;
  watch = new Keepalive({
    idleMs: 1000,
    ping: () => told.push('ping'),
    onStale: () => told.push('give up'),
  });
  watch.start();
});
afterEach(() => vi.useRealTimers());

test('a server that keeps sending is never pinged', () => {
  for (let beat = 0; beat < 20; beat++) {
    vi.advanceTimersByTime(500);
    watch.onData();
  }
  expect(told).toEqual([]);
});

test('an idle server is pinged again after each reply, and declared stale if none arrives', () => {
  vi.advanceTimersByTime(2700);
  watch.onData();
  vi.advanceTimersByTime(2700);
  expect(told).toEqual(['ping', 'ping']);
  vi.advanceTimersByTime(10_000);
  expect(told).toEqual(['ping', 'ping', 'give up']);
});

test('a stopped keepalive sends no pings, even if data still arrives', () => {
  watch.stop();
  watch.onData();
  vi.advanceTimersByTime(10_000);
  expect(told).toEqual([]);
});

test('the ping waits for data that is expected later', () => {
  watch.stop();
  const options = { ping: () => told.push('ping'), onStale: () => told.push('give up') };
  watch = new Keepalive({ ...options, idleMs: 1000, getDataIntervalMs: () => 3000 });
  watch.start();
  for (let beat = 0; beat < 5; beat++) {
    vi.advanceTimersByTime(3050);
    watch.onData();
  }
  expect(told).toEqual([]);
  vi.advanceTimersByTime(5000);
  expect(told).toEqual(['ping', 'give up']);
});
