/**
 * A clock whose timers advance only while the master is reachable. A framework must not time out
 * because the master itself was cut off. Delays may be arbitrarily long.
 */
import type { Clock, Timer } from '../../ports/actor.ts';

interface PendingTimer {
  leftMs: number;
  readonly handler: () => void;
}

export class PausableClock implements Clock {
  private readonly clock: Clock;
  private readonly timers = new Set<PendingTimer>();

  constructor(clock: Clock) {
    this.clock = clock;
  }

  monotonicMs(): number {
    return this.clock.monotonicMs();
  }

  wallMs(): number {
    return this.clock.wallMs();
  }

  uptimeMs(): number {
    return this.clock.uptimeMs();
  }

  after(delayMs: number, handler: () => void): Timer {
    const timer: PendingTimer = { leftMs: delayMs, handler };
    this.timers.add(timer);
    return { cancel: () => void this.timers.delete(timer) };
  }

  /** Advances all timers. */
  advance(ms: number): void {
    for (const timer of [...this.timers]) {
      timer.leftMs -= ms;
      if (timer.leftMs > 0 || !this.timers.delete(timer)) continue;
      timer.handler();
    }
  }
}
