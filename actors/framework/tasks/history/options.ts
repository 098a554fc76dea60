/** Retention settings for ended tasks. */

import { DAY_MS } from '#protocol/core/units.ts';

/** Ended tasks move from the tree to the history when they exceed this age or count. */
export interface Retention {
  readonly timeMs: number;
  readonly count: number;
  /** The number of ended tasks that may stay in the tree while the history is not writable. */
  readonly countMax: number;
  /** How long a few ended calls may wait for others to share their block. */
  readonly callIntervalMs: number;
  /**
   * The characters of outdated rows that the segments may have. The default covers the time until
   * ended calls are archived, so that a steady flow needs no rewriting.
   */
  readonly segmentWasteLength: number;
}
export const defaultRetention: Retention = {
  timeMs: 3_600_000,
  count: 10_000,
  countMax: 100_000,
  callIntervalMs: 30_000,
  segmentWasteLength: 16 * 1024 * 1024,
};

export interface HistoryLimits {
  /** Measured from the task's end. */
  readonly timeMs: number;
  /** How long a record stays full, so that the task can be retried. Also the lifetime of its key. */
  readonly fullMs: number;
  /** Tasks are evicted beyond it, but never idempotency keys. */
  readonly bytesMax: number;
  /** The blocks of calls count only here. None is evicted: beyond it, new calls are refused. */
  readonly callBytesMax: number;
}
export const defaultHistoryLimits: HistoryLimits = {
  timeMs: 1096 * DAY_MS,
  fullMs: 7 * DAY_MS,
  bytesMax: 1024 ** 3,
  callBytesMax: 1024 ** 3,
};

/** A `timeMs` that is given alone applies to keys and retries too. */
export function resolveHistoryLimits(given: Partial<HistoryLimits> = {}): HistoryLimits {
  const { timeMs = defaultHistoryLimits.timeMs, bytesMax = defaultHistoryLimits.bytesMax } = given;
  const fullMs = given.fullMs ?? given.timeMs ?? defaultHistoryLimits.fullMs;
  const { callBytesMax = defaultHistoryLimits.callBytesMax } = given;
  return { timeMs, fullMs: Math.min(fullMs, timeMs), bytesMax, callBytesMax };
}
