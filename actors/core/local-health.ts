/**
 * Local health (Dadgar, Phillips and Currey 2018, "Lifeguard"): a process whose own timers fire
 * late runs on a busy host, so it expects pauses of its peers, and longer ones of its own. The
 * allowance is added to timeouts that detect failures. It is zero on a host that keeps up, and no
 * safety argument depends on it (docs/design/actors.md#busy-hosts).
 */

/** Any host makes a timer this late now and then. */
const NORMAL_LATENESS_MS = 20;
const HALF_LIFE_MS = 60_000;

export interface LocalHealthOptions {
  /** The allowance for each millisecond of the longest recent pause. */
  readonly factor: number;
  readonly allowanceMaxMs: number;
}

export class LocalHealth {
  private readonly options: LocalHealthOptions;
  private peakMs = 0;
  private peakAtMs = 0;

  constructor(options: LocalHealthOptions) {
    this.options = options;
  }

  /** Records that a timer or a reply was `latenessMs` late. */
  record(latenessMs: number, nowMs: number): void {
    if (latenessMs <= NORMAL_LATENESS_MS) return;
    const { factor, allowanceMaxMs } = this.options;
    const neededMs = Math.min(allowanceMaxMs, factor * (latenessMs - NORMAL_LATENESS_MS));
    if (neededMs < this.getAllowanceMs(nowMs)) return;
    this.peakMs = neededMs;
    this.peakAtMs = nowMs;
  }

  /** Returns whole milliseconds. The allowance halves with every minute without a pause. */
  getAllowanceMs(nowMs: number): number {
    if (this.peakMs === 0) return 0;
    return Math.round(this.peakMs * 2 ** ((this.peakAtMs - nowMs) / HALF_LIFE_MS));
  }
}
