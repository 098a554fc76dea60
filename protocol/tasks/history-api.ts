/** Public types for the replies of `mz.task.usage` and `mz.task.history`. */

/** Resource usage, summed over attempts from their start to their end. */
export interface Spent {
  readonly wallSeconds: number;
  /** Measured CPU time. */
  readonly cpuSeconds: number;
  /** Allocated amount × wall time. */
  readonly allocatedCpuSeconds: number;
  readonly allocatedMemMiBSeconds: number;
  readonly allocatedGpuSeconds: number;
}

export interface Usage extends Spent {
  /** Each element of an array counts as one task. */
  readonly tasks: number;
  readonly finished: number;
}

/** The usage of one owner's tasks that ended on one day. */
export interface UsageRow extends Usage {
  /** The start of the day in UTC, in ms since 1970. */
  readonly dayMs: number;
  readonly owner: string;
}

export interface HistoryView {
  readonly keptMs: number;
  /** How long a task can be retried, and keeps its idempotency key. */
  readonly retryMs: number;
  readonly bytesMax: number;
  /** The number of ended tasks that are not archived yet. */
  readonly tasksInTree: number;
  /** Calls have their own retention and size. Omitted by release 1.5. */
  readonly calls?: {
    /** Unless their function has a shorter time. */
    readonly keptMs: number;
    readonly bytesMax: number;
    readonly inTree: number;
  };
  /** The replicas of the reachable masters, the leader's first. */
  readonly copies: readonly {
    readonly masterId: string;
    readonly tasks: number;
    /** How many of them have lost their script, environment and files. */
    readonly compactedTasks?: number | undefined;
    readonly bytes: number;
    /** They count neither in `tasks` nor in `bytes`. */
    readonly calls?: number | undefined;
    readonly callBytes?: number | undefined;
    /** The number of archived tasks, and of blocks of calls, that this replica lacks. */
    readonly missing: number;
    /** The reason why the replica cannot be written. */
    readonly writeError?: string | undefined;
  }[];
  /** Human-readable problems, each with its remedy. */
  readonly warnings: readonly string[];
}

/**
 * The prefix of idempotency keys that clients generate only to retry a request safely. Such keys
 * expire early.
 */
export const AUTOMATIC_KEY_PREFIX = 'mesozoo-auto/';

/** Adds two usage records field by field. */
export function addUsageRecords<Sums extends Spent>(before: Sums | undefined, more: Sums): Sums {
  if (before === undefined) return more;
  const sum = { ...before } as Record<keyof Spent, number>;
  for (const field of Object.keys(more) as (keyof Spent)[]) sum[field] += more[field];
  return sum as Sums;
}
