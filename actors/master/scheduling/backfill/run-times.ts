/**
 * Predicts run times from history, after Tsafrir, Etsion and Feitelson, "Backfilling using
 * system-generated predictions rather than user runtime estimates" (IEEE TPDS 18(6), 2007): a task
 * is expected to run for the mean of the last two similar tasks. A prediction only orders the
 * candidates for backfill and gives expected starts. Reservations use time limits.
 */

import { BoundedMap } from '#actors/shared/bounded-map.ts';
import type { Allocation } from '../ledger/ledger.ts';

/** Tasks are similar if all three fields are equal. `kind` is the task's name. */
export interface TaskProfile {
  readonly user: string;
  readonly kind?: string | undefined;
  readonly timeLimitMs?: number | undefined;
}

/** The run times of a profile's last two tasks, oldest first. */
export type RunTimeRecord = readonly [profile: string, earlierMs: number, laterMs: number];

/** The least recently ended profiles are forgotten. */
const PROFILES_MAX = 10_000;
/** Starting and reporting a task can take this long on a busy host. */
const PREDICTION_MS_MIN = 1_000;
/** A time limit is replaced by the prediction only if it is at least this many times longer. */
const OVERESTIMATE_FACTOR = 2;
/** Half of all tasks exceed a mean, so a small excess must not make an end unknown. */
const DOUBLINGS_MAX = 3;

export class RunTimePredictor {
  /** Incremented when a prediction may have changed. */
  version = 0;
  private readonly history = new BoundedMap<string, readonly number[]>(PROFILES_MAX);

  /**
   * Records a task that has ended. One that was cut short shows only that tasks run at least this
   * long, so it can raise a prediction but not lower it.
   */
  record(task: TaskProfile, runMs: number, isComplete: boolean): void {
    if (task.kind === undefined) return;
    const key = getKey(task);
    const lastMs = this.history.get(key)?.at(-1);
    if (!isComplete && (lastMs === undefined || runMs <= lastMs)) return;
    const ms = Math.max(PREDICTION_MS_MIN, Math.round(runMs));
    const runs = lastMs === undefined ? [ms] : [lastMs, ms];
    if (lastMs !== undefined && this.history.get(key)!.join() !== runs.join()) this.version += 1;
    this.history.delete(key);
    this.history.set(key, runs);
  }

  /** Returns the predicted run time, or else the time limit, or else infinity. */
  estimateMs(task: TaskProfile): number {
    const limitMs = getLimitMs(task);
    const runs = task.kind === undefined ? undefined : this.history.get(getKey(task));
    if (runs?.length !== 2) return limitMs;
    const predictedMs = (runs[0]! + runs[1]!) / 2;
    return predictedMs * OVERESTIMATE_FACTOR <= limitMs ? predictedMs : limitMs;
  }

  /**
   * Returns the wall time at which a running task is expected to end; never before `nowMs`. A task
   * that has outlived its prediction is expected to run until its time limit. Without a limit, the
   * prediction is doubled a few times before the end counts as unknown.
   */
  estimateEndMs(allocation: Allocation, nowMs: number): number {
    const { startedAtMs, timeLimitMs } = allocation;
    let runMs = this.estimateMs(allocation);
    if (timeLimitMs === undefined)
      for (let count = 0; count < DOUBLINGS_MAX && startedAtMs + runMs <= nowMs; count++)
        runMs *= 2;
    const endMs = startedAtMs + runMs;
    return endMs > nowMs ? endMs : getLimitEndMs(allocation, nowMs);
  }

  /** Returns the most recent profiles that have a prediction. */
  listRecords(countMax: number): readonly RunTimeRecord[] {
    return [...this.history]
      .filter(([, runs]) => runs.length === 2)
      .slice(-countMax)
      .map(([key, runs]) => [key, runs[0]!, runs[1]!]);
  }

  restore(records: readonly RunTimeRecord[]): void {
    for (const [key, ...runs] of records) this.history.set(key, runs);
  }
}

export function getLimitMs({ timeLimitMs }: TaskProfile): number {
  return timeLimitMs ?? Number.POSITIVE_INFINITY;
}

/** Returns the wall time at which the task's time limit ends it; never before `nowMs`. */
export function getLimitEndMs(allocation: Allocation, nowMs: number): number {
  return Math.max(nowMs, allocation.startedAtMs + getLimitMs(allocation));
}

function getKey({ user, kind, timeLimitMs }: TaskProfile): string {
  return `${user} ${timeLimitMs ?? ''} ${kind}`;
}
