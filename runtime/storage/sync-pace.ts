/**
 * Where a sync is waited for. A disk that is done in a tenth of a millisecond is best waited for at once: to hand the
 * call to another thread and to hear of its end costs more than that, and as much again of processor time. A slow disk
 * must keep nobody waiting but who needs it.
 *
 * On a busy machine most of a sync is the wait for a processor, which another thread would have twice. So the disk is
 * judged by its quickest syncs, and the others only by whether they add up to a stall.
 */

/** A disk is quick as long as one of so many syncs is done within this time. */
const QUICK_MS = 0.5;
const QUICK_ONE_OF = 64;
/** What syncs take beyond the one is a debt, which quicker ones pay; with more of it than the other the disk stalls. */
const ALLOWED_MS = 3;
const DEBT_MS_MAX = 100;
/** Syncs elsewhere after a stall; twice as many after each further one. */
const PAUSE_FIRST = 64;
const PAUSE_MAX = 16_384;
/** After so many that were waited for the pauses begin short again. */
const FORGIVEN_AFTER = 1024;

export class SyncPace {
  private sinceQuick = QUICK_ONE_OF;
  private lastMs = Number.POSITIVE_INFINITY;
  private debtMs = 0;
  private pause = PAUSE_FIRST;
  /** Above 0: so many more are done elsewhere. */
  private paused = 0;
  private sinceStall = 0;

  /** Whether the next sync is to be waited for. */
  get isQuick(): boolean {
    if (this.paused > 0) return false;
    // Now and then one is tried: it may be the other thread that is slow, and not the disk.
    const isTrial = this.sinceQuick % QUICK_ONE_OF === 1 && this.lastMs <= ALLOWED_MS;
    return this.sinceQuick < QUICK_ONE_OF || isTrial;
  }

  /** Of one on another thread with all that it took to hear of it. */
  took(ms: number): void {
    if (this.isQuick) this.waited(ms);
    else if (this.paused > 0) this.paused -= 1;
    this.sinceQuick = ms <= QUICK_MS ? 0 : this.sinceQuick + 1;
    this.lastMs = ms;
  }

  private waited(ms: number): void {
    this.debtMs = Math.max(0, this.debtMs + ms - ALLOWED_MS);
    this.sinceStall += 1;
    if (this.debtMs <= DEBT_MS_MAX) return;
    if (this.sinceStall > FORGIVEN_AFTER) this.pause = PAUSE_FIRST;
    this.debtMs = 0;
    this.sinceStall = 0;
    this.paused = this.pause;
    this.pause = Math.min(PAUSE_MAX, this.pause * 2);
  }
}
