/**
 * Decides whether a sync runs inline on the event loop or in the thread pool. If the disk takes 0.1
 * ms, the handoff to a thread costs more than the sync, in both latency and CPU time. A slow disk
 * must not block the event loop.
 *
 * On a busy host, most of a sync's latency is the wait for a CPU, which a thread handoff would
 * incur twice. The disk is therefore judged by its fastest syncs; the slower ones count only if
 * they add up to a stall.
 */

/** A disk is fast if one of the last FAST_WINDOW syncs took at most FAST_MS. */
const FAST_MS = 0.5;
const FAST_WINDOW = 64;
/**
 * Inline time beyond ALLOWED_MS accumulates as debt, which faster syncs repay. Debt above
 * DEBT_MS_MAX is a stall.
 */
const ALLOWED_MS = 3;
const DEBT_MS_MAX = 100;
/** Exponential backoff: the number of syncs that use the thread pool after a stall. */
const BACKOFF_INITIAL = 64;
const BACKOFF_MAX = 16_384;
/** The backoff is reset after this many inline syncs without a stall. */
const BACKOFF_RESET_AFTER = 1024;

export class SyncPolicy {
  private syncsSinceFast = FAST_WINDOW;
  private lastMs = Number.POSITIVE_INFINITY;
  private debtMs = 0;
  private backoff = BACKOFF_INITIAL;
  /** The number of syncs that must still use the thread pool. */
  private backoffRemaining = 0;
  private syncsSinceStall = 0;

  /** Whether the next sync should run inline. */
  get shouldSyncInline(): boolean {
    if (this.backoffRemaining > 0) return false;
    // Occasionally try an inline sync, because the thread pool may be the slow part rather than the
    // disk.
    const isTrial = this.syncsSinceFast % FAST_WINDOW === 1 && this.lastMs <= ALLOWED_MS;
    return this.syncsSinceFast < FAST_WINDOW || isTrial;
  }

  /** Records the duration of a sync, including the handoff if it ran in the thread pool. */
  record(ms: number): void {
    if (this.shouldSyncInline) this.recordInline(ms);
    else if (this.backoffRemaining > 0) this.backoffRemaining -= 1;
    this.syncsSinceFast = ms <= FAST_MS ? 0 : this.syncsSinceFast + 1;
    this.lastMs = ms;
  }

  private recordInline(ms: number): void {
    this.debtMs = Math.max(0, this.debtMs + ms - ALLOWED_MS);
    this.syncsSinceStall += 1;
    if (this.debtMs <= DEBT_MS_MAX) return;
    if (this.syncsSinceStall > BACKOFF_RESET_AFTER) this.backoff = BACKOFF_INITIAL;
    this.debtMs = 0;
    this.syncsSinceStall = 0;
    this.backoffRemaining = this.backoff;
    this.backoff = Math.min(BACKOFF_MAX, this.backoff * 2);
  }
}
