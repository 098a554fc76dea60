/**
 * Counts, by digest, the receipts that have removed no retained request. Either this master has
 * missed the request, or NATS has delayed it. Nothing tells the two apart, so that many equal
 * requests are *in doubt*: each is either new, or the late copy of a handled one.
 */
import { limits } from '#protocol/core/limits.ts';

export const TICK_MS = 1_000;
/**
 * How long after a receipt an equal request may still be its late copy. The age is counted in ticks,
 * because a paused process runs its timers before it reads the requests that have arrived meanwhile.
 * The first tick may come at once, and the last must follow a read.
 */
export const LATE_TICKS = limits.requestDelayMs / TICK_MS + 2;
/** A standby doubts for longer than the contract requires, because that rarely holds a task. */
export const STANDBY_DOUBT_TICKS = 30;

export class UnmatchedReceipts {
  /** Each `count` is positive. `ticks` have passed since the last `add` or `renew`. */
  private readonly byDigest = new Map<string, { count: number; ticks: number }>();

  get isEmpty(): boolean {
    return this.byDigest.size === 0;
  }

  count(digest: string): number {
    return this.byDigest.get(digest)?.count ?? 0;
  }

  add(digest: string): void {
    this.byDigest.set(digest, { count: this.count(digest) + 1, ticks: 0 });
  }

  /** A receipt has removed a copy. If that was a late one, the receipt's own request may be late too. */
  renew(digest: string): void {
    const entry = this.byDigest.get(digest);
    if (entry !== undefined) entry.ticks = 0;
  }

  /** Uses up a receipt for a copy that is held or discarded. Returns false if there is none. */
  take(digest: string): boolean {
    const entry = this.byDigest.get(digest);
    if (entry === undefined) return false;
    entry.count -= 1;
    if (entry.count === 0) this.byDigest.delete(digest);
    return true;
  }

  /** After `keptTicks` no late copy is expected any more, and only the retained ones stay in doubt. */
  tick(keptTicks: number, requests: { countCopies(digest: string): number }): void {
    for (const [digest, entry] of this.byDigest) {
      entry.ticks += 1;
      if (entry.ticks < keptTicks) continue;
      entry.count = Math.min(entry.count, requests.countCopies(digest));
      if (entry.count === 0) this.byDigest.delete(digest);
    }
  }
}
