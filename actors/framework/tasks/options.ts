/** What the framework of the task requests is started with. */
import { DAY_MS } from '../../../protocol/tasks/history-api.ts';

/** Ended tasks move from the tree into the history when they are older or more than this. */
export interface Retention {
  readonly timeMs: number;
  readonly count: number;
  /** So many may stay while the history cannot be written. */
  readonly countMax: number;
}
export const defaultRetention: Retention = { timeMs: 3_600_000, count: 10_000, countMax: 100_000 };

export interface HistoryBounds {
  /** From the end of a task; so long its idempotency key holds. */
  readonly timeMs: number;
  /** Of the tasks: keys do not count. */
  readonly bytesMax: number;
}
export const defaultHistoryBounds: HistoryBounds = { timeMs: 7 * DAY_MS, bytesMax: 1024 ** 3 };
