/** Collects latencies in milliseconds and computes percentiles. */
export class Histogram {
  private readonly values: number[] = [];
  private sorted = true;

  add(milliseconds: number): void {
    this.values.push(milliseconds);
    this.sorted = false;
  }

  get count(): number {
    return this.values.length;
  }

  /** `fraction` is in [0, 1]. Returns NaN if there are no values. */
  percentile(fraction: number): number {
    if (!this.sorted) {
      this.values.sort((a, b) => a - b);
      this.sorted = true;
    }
    return (
      this.values[Math.min(this.values.length - 1, Math.floor(this.values.length * fraction))] ??
      Number.NaN
    );
  }
}

export function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b);
  if (sorted.length === 0) return Number.NaN;
  const middle = (sorted.length - 1) / 2;
  return (sorted[Math.floor(middle)]! + sorted[Math.ceil(middle)]!) / 2;
}
