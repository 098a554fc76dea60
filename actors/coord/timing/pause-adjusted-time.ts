/**
 * Pause-adjusted time: a clock that omits pauses of this process (garbage collection, SIGSTOP, an
 * overloaded host). Paxos runs on it, so a member that could not read its messages for a while does
 * not conclude that its peers have failed.
 */
export class PauseAdjustedTime {
  nowMs: number;
  private lastMonotonicMs: number;

  constructor(monotonicMs: number) {
    this.nowMs = monotonicMs;
    this.lastMonotonicMs = monotonicMs;
  }

  /** Advances by the time since the last call. Anything above `stepMaxMs` counts as a pause. */
  advance(monotonicMs: number, stepMaxMs: number): void {
    this.nowMs += Math.min(monotonicMs - this.lastMonotonicMs, stepMaxMs);
    this.lastMonotonicMs = monotonicMs;
  }

  /** Adds time that was omitted as a pause although the process was listening. */
  add(ms: number): void {
    this.nowMs += ms;
  }
}
