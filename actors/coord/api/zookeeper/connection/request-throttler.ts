/**
 * Limits a coord's outstanding requests. To keep the hot path cheap it counts only arrivals, which
 * gives an upper bound. When that reaches the limit it recounts exactly, at most once per turn.
 */
export class RequestThrottler {
  private readonly max: number;
  private readonly count: () => number;
  private upperBound = 0;
  private isCounted = false;

  constructor(max: number, count: () => number) {
    this.max = max;
    this.count = count;
  }

  recordRequest(): void {
    this.upperBound += 1;
  }

  endTurn(): void {
    this.isCounted = false;
  }

  hasCapacity(): boolean {
    if (this.upperBound < this.max) return true;
    if (this.isCounted) return false;
    this.isCounted = true;
    this.upperBound = this.count();
    return this.upperBound < this.max;
  }
}

/**
 * Returns this coord's share of `globalOutstandingLimit`, which ZooKeeper divides by the number of
 * followers.
 */
export function computeRequestLimit(
  settings: { readonly globalOutstandingLimit: number; readonly requestThrottleMax: number },
  members: number,
): number {
  const share = Math.max(1, settings.globalOutstandingLimit / (members > 2 ? members - 1 : 1));
  return settings.requestThrottleMax > 0 ? Math.min(share, settings.requestThrottleMax) : share;
}
