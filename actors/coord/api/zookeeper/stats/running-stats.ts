/** Minimum, average, maximum and last value of the samples since the last reset. */
export class RunningStats {
  last = -1;
  private count = 0;
  private sum = 0;
  private min = -1;
  private max = -1;

  add(value: number): void {
    this.last = value;
    this.sum += value;
    this.min = this.count === 0 ? value : Math.min(this.min, value);
    this.max = Math.max(this.max, value);
    this.count += 1;
  }

  /** Without samples, all fields are `none`. */
  report(none = 0): { min: number; avg: number; max: number; last: number } {
    if (this.count === 0) return { min: none, avg: none, max: none, last: none };
    return { min: this.min, avg: this.sum / this.count, max: this.max, last: this.last };
  }

  reset(): void {
    this.last = -1;
    this.count = 0;
    this.sum = 0;
    this.min = -1;
    this.max = -1;
  }
}
