/** How long something has taken the last times. */
const KEPT = 1_000;

export class Durations {
  count = 0;
  lastMs = 0;
  private readonly ring = new Float64Array(KEPT);

  add(ms: number): void {
    this.ring[this.count++ % KEPT] = ms;
    this.lastMs = ms;
  }

  /** The shortest first. */
  sortedMs(): Float64Array {
    return this.ring.slice(0, this.count).sort();
  }
}
