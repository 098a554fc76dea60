/**
 * Finds the requests that have waited too long. Fair share can keep a large request of a busy user
 * behind others for weeks, because the user's small ones start and so use up the user's share.
 */

/** In `npm run bench -- policies`, a day halves the longest wait; less raises the mean slowdown. */
export const AGED_MS = 24 * 3_600_000;
const SCAN_INTERVAL_MS = 1_000;

/**
 * A request ages only while it is the first of its group, so the rest of a large array does not. A
 * new leader counts from zero.
 */
export class AgeTracker<Entry extends { readonly order: number }> {
  private readonly listFirsts: () => Iterable<Entry>;
  private readonly firstSinceMs = new WeakMap<Entry, number>();
  private aged: readonly Entry[] = [];
  private scannedAtMs = Number.NEGATIVE_INFINITY;

  /** `listFirsts` returns the first request of each group. */
  constructor(listFirsts: () => Iterable<Entry>) {
    this.listFirsts = listFirsts;
  }

  /** Gives `entry` the age of the one that it replaces. */
  transfer(earlier: Entry, entry: Entry): void {
    const sinceMs = this.firstSinceMs.get(earlier);
    if (sinceMs !== undefined) this.firstSinceMs.set(entry, sinceMs);
  }

  /** Returns the aged requests in order of submission. Some may have left the queue just now. */
  list(nowMs: number): readonly Entry[] {
    if (Math.abs(nowMs - this.scannedAtMs) < SCAN_INTERVAL_MS) return this.aged;
    this.scannedAtMs = nowMs;
    const aged: Entry[] = [];
    for (const entry of this.listFirsts()) {
      const sinceMs = this.firstSinceMs.get(entry);
      if (sinceMs === undefined) this.firstSinceMs.set(entry, nowMs);
      else if (nowMs - sinceMs >= AGED_MS) aged.push(entry);
    }
    this.aged = aged.sort((a, b) => a.order - b.order);
    return this.aged;
  }
}
