/** Implements the Clock port with Node's timers. */
import os from 'node:os';
import { performance } from 'node:perf_hooks';
import type { Clock } from '#actors/ports/actor.ts';

/**
 * `setTimeout` fires immediately for larger delays. Longer waits, such as a framework's failover
 * timeout, chain several timers.
 */
const DELAY_MAX_MS = 2 ** 31 - 1;

const startUptimeMs = os.uptime() * 1000 - performance.now();

export const systemClock: Clock = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  // The uptime is coarse, and some containers emulate it, so the monotonic clock is its minimum.
  uptimeMs: () => Math.max(os.uptime() * 1000, startUptimeMs + performance.now()),
  after(delayMs, handler) {
    // A timer takes at least a millisecond, so time-sliced work would be idle for a third of the
    // time.
    if (delayMs <= 0) {
      const immediate = setImmediate(handler);
      return { cancel: () => clearImmediate(immediate) };
    }
    let timer: NodeJS.Timeout;
    const wait = (remainingMs: number) => {
      if (remainingMs <= DELAY_MAX_MS) timer = setTimeout(handler, remainingMs);
      else timer = setTimeout(() => wait(remainingMs - DELAY_MAX_MS), DELAY_MAX_MS);
    };
    wait(delayMs);
    return { cancel: () => clearTimeout(timer) };
  },
};

const neverNotified = new Int32Array(new SharedArrayBuffer(4));

/** Blocks the event loop, after the pending microtasks have started their socket and file writes. */
export function pauseEventLoop(durationMs: number): void {
  queueMicrotask(() => process.nextTick(() => Atomics.wait(neverNotified, 0, 0, durationMs)));
}
