/**
 * A process's clock in virtual time, with its own monotonic origin, drift and wall-clock offset.
 */
import type { Clock, Timer } from '#actors/ports/actor.ts';
import type { Lifetime } from './lifetime.ts';
import type { Scheduler } from './scheduler.ts';

export interface ClockError {
  /** Milliseconds of this clock per virtual millisecond; 1.0 means no drift. */
  readonly rate: number;
  /** Added to the wall clock. */
  readonly wallOffsetMs: number;
}

export const PERFECT_CLOCK: ClockError = { rate: 1, wallOffsetMs: 0 };

/** Wall-clock time at which every simulation starts; the value is arbitrary. */
export const WALL_START_MS = 1_800_000_000_000;

/** Returns what a clock with this error shows at the virtual time `nowMs`. */
export function toWallMs(nowMs: number, { rate, wallOffsetMs }: ClockError): number {
  return Math.round(WALL_START_MS + nowMs * rate + wallOffsetMs);
}

export class SimulatedClock implements Clock {
  readonly scheduler: Scheduler;
  private readonly lifetime: Lifetime;
  private readonly error: ClockError;
  private readonly startMs: number;

  constructor(scheduler: Scheduler, lifetime: Lifetime, error: ClockError = PERFECT_CLOCK) {
    this.scheduler = scheduler;
    this.lifetime = lifetime;
    this.error = error;
    this.startMs = scheduler.nowMs;
  }

  monotonicMs(): number {
    return 1000 + (this.scheduler.nowMs - this.startMs) * this.error.rate;
  }

  wallMs(): number {
    return toWallMs(this.scheduler.nowMs, this.error);
  }

  uptimeMs(): number {
    return 1000 + this.scheduler.nowMs * this.error.rate;
  }

  after(delayMs: number, handler: () => void): Timer {
    // A timer that is due while its process is paused can still be cancelled.
    let isCancelled = false;
    const event = this.scheduler.after((delayMs * 1000) / this.error.rate, () =>
      this.lifetime.input(() => isCancelled || handler()),
    );
    return {
      cancel: () => {
        isCancelled = true;
        this.scheduler.cancel(event);
      },
    };
  }
}
