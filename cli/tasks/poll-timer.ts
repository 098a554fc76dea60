import type { Clock, Timer } from '#actors/ports/actor.ts';

const POLL_INTERVAL_MS = 1_000;

/** The pause between two polls of a task, which an event or a gap in a stream cuts short. */
export class PollTimer {
  private readonly clock: Clock;
  private wake: (() => void) | undefined;
  private isWakePending = false;
  private timer: Timer | undefined;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** Call before a poll, which covers whatever has happened so far. */
  beginRound(): void {
    this.isWakePending = false;
  }

  skipNextSleep(): void {
    this.isWakePending = true;
  }

  cancel(): void {
    this.timer?.cancel();
  }

  wakeUp(): void {
    this.isWakePending = true;
    this.wake?.();
  }

  sleep(): Promise<void> {
    if (this.isWakePending) return Promise.resolve();
    return new Promise((resolve) => {
      this.timer = this.clock.after(POLL_INTERVAL_MS, () => done());
      const done = () => {
        this.timer?.cancel();
        this.wake = undefined;
        resolve();
      };
      this.wake = done;
    });
  }
}
