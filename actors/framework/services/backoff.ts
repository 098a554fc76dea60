/** Exponential backoff for relaunching instances that crash soon after they start. */
const HEALTHY_AFTER_MS = 10_000;
const DELAY_MIN_MS = 1000;
const DELAY_MAX_MS = 60_000;

export class CrashBackoff {
  private crashes = 0;
  private readyAtMs = Number.NEGATIVE_INFINITY;

  /** Records that an instance exited on its own. `ranMs` is zero if it never started. */
  ended(nowMs: number, ranMs: number): void {
    if (ranMs >= HEALTHY_AFTER_MS) {
      this.crashes = 0;
      return;
    }
    // Instances that crash during the same backoff period count as one failure.
    if (nowMs < this.readyAtMs) return;
    this.crashes += 1;
    this.readyAtMs = nowMs + Math.min(DELAY_MAX_MS, DELAY_MIN_MS * 2 ** (this.crashes - 1));
  }

  waitMs(nowMs: number): number {
    return Math.max(0, this.readyAtMs - nowMs);
  }
}
