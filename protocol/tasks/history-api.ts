/** What is told about tasks that have ended (public): the answers of `mz.task.usage` and `mz.task.history`. */

/** Sums over tries, from their start to their end. */
export interface Spent {
  readonly wallSeconds: number;
  /** As it was measured. */
  readonly cpuSeconds: number;
  /** What was asked for × wall time. */
  readonly allocatedCpuSeconds: number;
  readonly allocatedMemMiBSeconds: number;
  readonly allocatedGpuSeconds: number;
}

export interface Usage extends Spent {
  /** Of an array each element counts. */
  readonly tasks: number;
  readonly finished: number;
}

/** Of the tasks of one owner that ended on one day. */
export interface UsageRow extends Usage {
  /** When the day began in UTC, since 1970. */
  readonly dayMs: number;
  readonly owner: string;
}

export interface HistoryView {
  readonly keptMs: number;
  readonly bytesMax: number;
  /** Ended tasks that the tree still has. */
  readonly tasksInTree: number;
  /** Of the masters that are heard, the leader first. */
  readonly copies: readonly {
    readonly masterId: string;
    readonly tasks: number;
    readonly bytes: number;
    /** Tasks that have left the tree and have not reached it. */
    readonly missing: number;
    /** Why it cannot be written. */
    readonly problem?: string | undefined;
  }[];
  /** For people: what is wrong, and what to do. */
  readonly warnings: readonly string[];
}

export const DAY_MS = 86_400_000;

/** Begins the keys that a client makes up only in order to repeat a request safely: they need not hold for long. */
export const AUTOMATIC_KEY_PREFIX = 'mesozoo-auto/';

/** Field by field. */
export function sumOf<Sums extends Spent>(before: Sums | undefined, more: Sums): Sums {
  if (before === undefined) return more;
  const sum = { ...before } as Record<keyof Spent, number>;
  for (const field of Object.keys(more) as (keyof Spent)[]) sum[field] += more[field];
  return sum as Sums;
}
