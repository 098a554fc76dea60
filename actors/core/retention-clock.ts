import type { Clock } from '../ports/actor.ts';

/** A smaller change of the wall clock is drift, or an ordinary correction. */
const STEP_MS = 60_000;
/** The time that an operator or NTP has to undo a step. */
const PROBATION_MS = 86_400_000;

/**
 * The wall time by which old data is deleted. It follows a forward step of the wall clock only after
 * a day, so that a clock that is wrong for a while deletes nothing early.
 */
export class RetentionClock {
  private readonly clock: Pick<Clock, 'wallMs' | 'monotonicMs'>;
  /** The trusted difference between the wall clock and the monotonic clock. */
  private offsetMs: number;
  private steppedAtMs: number | undefined;

  constructor(clock: Pick<Clock, 'wallMs' | 'monotonicMs'>) {
    this.clock = clock;
    this.offsetMs = clock.wallMs() - clock.monotonicMs();
  }

  nowMs(): number {
    const [wallMs, monotonicMs] = [this.clock.wallMs(), this.clock.monotonicMs()];
    if (wallMs - monotonicMs > this.offsetMs + STEP_MS) {
      this.steppedAtMs ??= monotonicMs;
      if (monotonicMs - this.steppedAtMs < PROBATION_MS)
        return Math.floor(monotonicMs + this.offsetMs);
    }
    this.steppedAtMs = undefined;
    this.offsetMs = wallMs - monotonicMs;
    return wallMs;
  }
}
