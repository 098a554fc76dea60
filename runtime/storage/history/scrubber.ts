/**
 * Verifies the whole history in small steps, at the start and once a day. Otherwise damage would be
 * found only when a task is read, by which time the other replicas may have lost it too.
 */

/** A step takes a few milliseconds of the master's thread. A million tasks take 40 minutes. */
const STEP_INTERVAL_MS = 250;
const PASS_INTERVAL_MS = 86_400_000;

export class Scrubber {
  private timer: NodeJS.Timeout | undefined;

  /** `step` verifies the records after a cursor, and returns the next; undefined ends the pass. */
  constructor(step: (after: string) => string | undefined) {
    const schedule = (after: string, delayMs: number) => {
      this.timer = setTimeout(() => {
        const next = step(after);
        schedule(next ?? '', next === undefined ? PASS_INTERVAL_MS : STEP_INTERVAL_MS);
      }, delayMs).unref();
    };
    schedule('', 0);
  }

  stop(): void {
    clearTimeout(this.timer);
  }
}
