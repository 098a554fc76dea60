/**
 * Measures the time since the last activity. Reading the clock for every request would be too
 * expensive, so activity is only flagged, and gets its timestamp at the next `sample`.
 */
export class IdleTimer {
  private lastActivityMs: number;
  private hasNewActivity = false;

  constructor(nowMs: number) {
    this.lastActivityMs = nowMs;
  }

  recordActivity(): void {
    this.hasNewActivity = true;
  }

  /** Returns the idle time in milliseconds. */
  sample(nowMs: number): number {
    if (this.hasNewActivity) this.lastActivityMs = nowMs;
    this.hasNewActivity = false;
    return nowMs - this.lastActivityMs;
  }
}
