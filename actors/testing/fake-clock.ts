/** The simulator's clock for unit tests: time passes only when the test says so. */
import { SimulatedClock, WALL_START_MS } from '#simulation/core/clock.ts';
import { Lifetime } from '#simulation/core/lifetime.ts';
import { Scheduler } from '#simulation/core/scheduler.ts';

export class FakeClock extends SimulatedClock {
  /** Change it to set the wall clock, which starts at 2023-11-14T22:13:20Z. */
  wallOffsetMs = 1_700_000_000_000 - WALL_START_MS;
  private suspendedMs = 0;

  constructor() {
    super(new Scheduler(), new Lifetime('test'));
  }

  // Properties, so that a test can spread the clock to replace one of them.
  override monotonicMs = () => super.monotonicMs();
  override wallMs = () => super.wallMs() + this.wallOffsetMs;
  override uptimeMs = () => super.uptimeMs() + this.suspendedMs;
  override after = (delayMs: number, run: () => void) => super.after(delayMs, run);

  soon(run: () => void): void {
    this.after(0, run);
  }

  /** Runs everything that is due within the time, in order. */
  advance(ms: number): void {
    this.scheduler.runUntil(this.scheduler.nowUs + ms * 1000);
  }

  /** Runs until the condition holds. Throws if it does not hold within `withinMs`. */
  advanceUntil(condition: () => boolean, withinMs = 60_000): void {
    let holds = false;
    this.scheduler.runUntil(this.scheduler.nowUs + withinMs * 1000, () => (holds = condition()));
    if (!holds) throw new Error(`did not happen within ${withinMs} ms`);
  }

  /** Lets time pass as in a stopped process: the timers that become due wait for `advance`. */
  skip(ms: number): void {
    this.scheduler.skip(ms * 1000);
  }

  /** Lets time pass as on a suspended host: the monotonic clock and the timers stand still. */
  suspend(ms: number): void {
    this.suspendedMs += ms;
    this.wallOffsetMs += ms;
  }

  /** Drops all timers, as when the process dies. */
  clear(): void {
    this.scheduler.clear();
  }
}
