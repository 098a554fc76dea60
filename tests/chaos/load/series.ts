/**
 * Time series of writes and task starts, for the downtime of each fault and for the report's
 * charts.
 */
import { median } from '#bench/load/histogram.ts';
import type { LoadObserver } from '../../cluster/load.ts';

const SECOND_MS = 1000;

/** One second of the run. The latencies are undefined if no write completed in it. */
export interface Second {
  readonly writes: number;
  readonly starts: number;
  readonly medianMs: number | undefined;
  readonly slowestMs: number | undefined;
}

export class TimeSeries implements LoadObserver {
  readonly beganMs: number;
  private readonly completed: Second[] = [];
  private latencies: number[] = [];
  private starts = 0;
  private readonly writeTimes: number[] = [];
  private readonly startTimes: number[] = [];

  constructor(nowMs: number) {
    this.beganMs = nowMs;
  }

  onWrite(beganMs: number, answeredMs: number): void {
    this.advanceTo(answeredMs);
    this.latencies.push(answeredMs - beganMs);
    this.writeTimes.push(answeredMs);
  }

  onTaskStart(atMs: number): void {
    this.advanceTo(atMs);
    this.starts += 1;
    this.startTimes.push(atMs);
  }

  /** Returns the completed seconds. */
  seconds(nowMs: number): readonly Second[] {
    this.advanceTo(nowMs);
    return this.completed;
  }

  /**
   * Returns the longest intervals without a write and without a task start that overlap the window.
   */
  longestGaps(
    fromMs: number,
    toMs: number,
  ): { readonly writeMs: number; readonly startMs: number } {
    return {
      writeMs: longestGap(this.writeTimes, fromMs, toMs),
      startMs: longestGap(this.startTimes, fromMs, toMs),
    };
  }

  /** Clears the individual timestamps, which are needed only for the current fault. */
  clearTimestamps(): void {
    this.writeTimes.length = 0;
    this.startTimes.length = 0;
  }

  private advanceTo(nowMs: number): void {
    while (this.beganMs + (this.completed.length + 1) * SECOND_MS <= nowMs) {
      const { latencies } = this;
      this.completed.push({
        writes: latencies.length,
        starts: this.starts,
        medianMs: latencies.length === 0 ? undefined : median(latencies),
        slowestMs: latencies.length === 0 ? undefined : Math.max(...latencies),
      });
      this.latencies = [];
      this.starts = 0;
    }
  }
}

/** `times` must be ascending. The last gap extends to the end of the window. */
export function longestGap(times: readonly number[], fromMs: number, toMs: number): number {
  let longest = 0;
  let before: number | undefined;
  for (const time of [...times, toMs]) {
    if (time > toMs) break;
    if (time >= fromMs) longest = Math.max(longest, time - (before ?? fromMs));
    before = time;
  }
  return longest;
}
