/** Retention settings for ended tasks. */
import { DAY_MS } from '#protocol/tasks/history-api.ts';

/** Ended tasks move from the tree to the history when they exceed this age or count. */
export interface Retention {
  readonly timeMs: number;
  readonly count: number;
  /** The number of ended tasks that may stay in the tree while the history is not writable. */
  readonly countMax: number;
}
export const defaultRetention: Retention = { timeMs: 3_600_000, count: 10_000, countMax: 100_000 };

export interface HistoryLimits {
  /** Measured from the task's end. Also the lifetime of its idempotency key. */
  readonly timeMs: number;
  /** Applies to task records; idempotency keys are not counted. */
  readonly bytesMax: number;
}
export const defaultHistoryLimits: HistoryLimits = { timeMs: 7 * DAY_MS, bytesMax: 1024 ** 3 };
