/**
 * The timer of a session. It ticks at a fixed interval while anything is pending, and otherwise sleeps until the next
 * ping, so that an idle session wakes its process only to ping.
 */
import type { Clock, Timer } from '../../ports/actor.ts';

export interface TickerDeps {
  readonly clock: Clock;
  readonly intervalMs: () => number;
  /** Time of the next ping, or undefined while the client is waiting for the owner. */
  readonly nextPingAtMs: () => number | undefined;
  /** Whether a request or a close is pending. */
  readonly isBusy: () => boolean;
  /** `latenessMs`: how long after its due time the timer fired. */
  readonly onTick: (latenessMs: number) => void;
}

export class Ticker {
  private readonly deps: TickerDeps;
  private timer: Timer | undefined;
  private isSleeping = false;

  constructor(deps: TickerDeps) {
    this.deps = deps;
  }

  start(): void {
    this.isSleeping = false;
    this.schedule(this.deps.intervalMs());
  }

  stop(): void {
    this.isSleeping = false;
    this.timer?.cancel();
    this.timer = undefined;
  }

  /** Resumes regular ticks because work is about to start. Never postpones the next ping. */
  wake(): void {
    if (!this.isSleeping) return;
    this.isSleeping = false;
    const { clock, intervalMs, nextPingAtMs } = this.deps;
    const untilPingMs = (nextPingAtMs() ?? Number.POSITIVE_INFINITY) - clock.monotonicMs();
    this.schedule(Math.min(intervalMs(), untilPingMs));
  }

  /** Sleeps until the next ping if nothing is pending, and otherwise makes sure that the ticks are regular. */
  reschedule(): void {
    const { clock, isBusy, nextPingAtMs } = this.deps;
    const wakeAtMs = isBusy() ? undefined : nextPingAtMs();
    if (wakeAtMs !== undefined) {
      this.isSleeping = true;
      this.schedule(wakeAtMs - clock.monotonicMs());
    } else if (this.isSleeping) this.start();
  }

  private schedule(delayMs: number): void {
    this.timer?.cancel();
    const { clock, onTick } = this.deps;
    const dueMs = clock.monotonicMs() + Math.max(0, delayMs);
    this.timer = clock.after(Math.max(0, delayMs), () => {
      this.start();
      onTick(Math.max(0, clock.monotonicMs() - dueMs));
      this.reschedule();
    });
  }
}
