/** The Clock port over the process's own timers. */
import { performance } from 'node:perf_hooks';
import type { Clock } from '../../actors/ports/actor.ts';

/** setTimeout fires at once above this: a longer wait, such as a framework's failover timeout, is several. */
const DELAY_MAX_MS = 2 ** 31 - 1;

export const systemClock: Clock = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  after(delayMs, handler) {
    // A timer takes a millisecond at the least: work in slices would stand still for a third of its time.
    if (delayMs <= 0) {
      const soon = setImmediate(handler);
      return { cancel: () => clearImmediate(soon) };
    }
    let timer: NodeJS.Timeout;
    const wait = (leftMs: number) => {
      if (leftMs <= DELAY_MAX_MS) timer = setTimeout(handler, leftMs);
      else timer = setTimeout(() => wait(leftMs - DELAY_MAX_MS), DELAY_MAX_MS);
    };
    wait(delayMs);
    return { cancel: () => clearTimeout(timer) };
  },
};
