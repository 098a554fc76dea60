/**
 * Decides when one problem has begun or ended firmly enough to tell a person. It counts checks
 * rather than reading a clock, so that a pause of the leader does not make anything look lasting.
 */

export const CHECK_INTERVAL_MS = 5_000;
export const LASTING_MS = 20_000;
/** A problem that never lasts is raised at this appearance. */
const FLAPPING_APPEARANCES = 5;
/** Each time that a problem is raised again, its end must last this many times as long. */
const HOLD_FACTOR = 3;
const HOLD_MS_MAX = 30 * 60_000;
/** A problem that stays away this long after its end starts without a past. */
const MEMORY_MS = 10 * 60_000;

export class Damper {
  private isPresent = false;
  private unchangedMs = 0;
  private appearances = 0;
  private raises = 0;

  /** Call it once in every check. */
  observe(isPresent: boolean): void {
    if (isPresent && !this.isPresent) this.appearances += 1;
    this.unchangedMs = isPresent === this.isPresent ? this.unchangedMs + CHECK_INTERVAL_MS : 0;
    this.isPresent = isPresent;
  }

  countRaise(): void {
    this.raises += 1;
  }

  get hasBegun(): boolean {
    const isFlapping = this.appearances >= FLAPPING_APPEARANCES;
    return this.isPresent && (isFlapping || this.unchangedMs >= LASTING_MS);
  }

  get hasEnded(): boolean {
    return !this.isPresent && this.unchangedMs >= this.holdMs;
  }

  get isExpired(): boolean {
    return !this.isPresent && this.unchangedMs >= this.holdMs + MEMORY_MS;
  }

  private get holdMs(): number {
    return Math.min(HOLD_MS_MAX, LASTING_MS * HOLD_FACTOR ** Math.max(0, this.raises - 1));
  }
}
