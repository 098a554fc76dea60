/** A sample of the most recent durations of an operation. */
const KEPT = 1_000;

export class Durations {
  count = 0;
  lastMs = 0;
  private readonly ring = new Float64Array(KEPT);

  add(ms: number): void {
    this.ring[this.count++ % KEPT] = ms;
    this.lastMs = ms;
  }

  /** Ascending. */
  sortedMs(): Float64Array {
    return this.ring.slice(0, this.count).sort();
  }
}
