/**
 * Decides when a leader that keeps pausing resigns (docs/design/actors.md#busy-hosts). Such a
 * master can renew its session between its pauses, and still serve next to nothing.
 */

/** A timer that is later than this was delayed by a pause, and not by an ordinary turn. */
const PAUSE_MIN_MS = 500;
/** More than the longest single pause that a session survives. */
const FIRST_BUDGET_MS = 12_000;

/** A leaky bucket: it fills only while a leader pauses for longer than it runs. */
export class PauseBudget {
  private budgetMs = FIRST_BUDGET_MS;
  private usedMs = 0;

  get isExhausted(): boolean {
    return this.usedMs >= this.budgetMs;
  }

  /** Records that a timer of `delayMs` fired after `elapsedMs`. */
  record(delayMs: number, elapsedMs: number): void {
    const changeMs = elapsedMs - delayMs > PAUSE_MIN_MS ? elapsedMs : -elapsedMs;
    this.usedMs = Math.min(this.budgetMs, Math.max(0, this.usedMs + changeMs));
  }

  onElected(): void {
    this.usedMs = 0;
  }

  /** The budget doubles, so that equally slow masters pass the leadership around ever more rarely. */
  onResigned(): void {
    this.budgetMs *= 2;
  }
}
