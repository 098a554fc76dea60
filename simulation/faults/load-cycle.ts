/**
 * The load cycle of the `day` profile: busy periods with faults and many requests alternate with
 * quiet periods in which the cluster can settle.
 */
export interface LoadPeriods {
  readonly busyMs: number;
  readonly quietMs: number;
}

/** Leaves the cluster time to recover before the checkers of its steady state begin. */
const FAULT_OVERLAP_MS = 5_000;

export class LoadCycle {
  private readonly nowMs: () => number;
  private readonly periods: LoadPeriods | undefined;
  private beganAtMs = Number.POSITIVE_INFINITY;
  private endedAtMs = Number.POSITIVE_INFINITY;

  /** Without `periods`, the whole run is busy until `end` is called. */
  constructor(nowMs: () => number, periods: LoadPeriods | undefined) {
    this.nowMs = nowMs;
    this.periods = periods;
  }

  begin(): void {
    this.beganAtMs = this.nowMs();
  }

  /** Shortens a fault that begins now, in a busy period, so that the next period is really quiet. */
  limitFaultMs(durationMs: number): number {
    if (this.periods === undefined) return durationMs;
    const { busyMs, quietMs } = this.periods;
    const busyForMs = (this.nowMs() - this.beganAtMs) % (busyMs + quietMs);
    return Math.min(durationMs, busyMs - busyForMs + FAULT_OVERLAP_MS);
  }

  /** Starts the final quiet period. */
  end(): void {
    this.endedAtMs = this.nowMs();
  }

  /**
   * Length of the current quiet period so far; 0 in a busy period. Earlier faults may last for some
   * more seconds.
   */
  get quietForMs(): number {
    const { periods, beganAtMs, endedAtMs } = this;
    const nowMs = this.nowMs();
    if (nowMs >= endedAtMs) return nowMs - endedAtMs;
    if (periods === undefined || nowMs < beganAtMs) return 0;
    return Math.max(0, ((nowMs - beganAtMs) % (periods.busyMs + periods.quietMs)) - periods.busyMs);
  }
}
