/**
 * Learns which tasks are short enough for a series. backfill/run-times.ts cannot tell: it measures
 * how long an allocation is held, in whole seconds, and only for equal names.
 */

import { BoundedMap } from '#actors/shared/bounded-map.ts';
import type { TaskProfile } from '../backfill/run-times.ts';

/** A series of longer tasks would have too few to save much. */
const SHORT_MS_MAX = 50;
/** The time between the exit of a task and the start of the next. */
const START_MS = 2;
/** A mean is trusted after this many tasks, and averages over about as many. */
const SAMPLES = 8;
/** The oldest sweeps are forgotten. */
const SWEEPS_MAX = 10_000;

interface RunTimes {
  samples: number;
  meanMs: number;
}

export class ShortTasks {
  /** A sweep is the tasks of one user whose names differ only in numbers. */
  private readonly bySweep = new BoundedMap<string, RunTimes>(SWEEPS_MAX);
  /** The first task of each of a user's sweeps, which tells what to expect of a new name. */
  private readonly firstByUser = new BoundedMap<string, RunTimes>(SWEEPS_MAX);
  /**
   * All tasks of a user, which confirm the first ones of a sweep. Otherwise a user who mixes names
   * would get series later than another, by luck, and fall behind.
   */
  private readonly byUser = new BoundedMap<string, RunTimes>(SWEEPS_MAX);

  record(task: TaskProfile, runMs: number): void {
    const sweep = getSweep(task);
    if (!this.bySweep.has(sweep)) addSample(this.firstByUser, task.user, runMs);
    addSample(this.bySweep, sweep, runMs);
    addSample(this.byUser, task.user, runMs);
  }

  /** Returns the time that the task would take in a series, or undefined unless it is short. */
  estimateMs(task: TaskProfile): number | undefined {
    const own = this.bySweep.get(getSweep(task));
    const evidence = [own, this.firstByUser.get(task.user), own && this.byUser.get(task.user)].find(
      (known) => known !== undefined && known.samples >= SAMPLES,
    );
    if (evidence === undefined) return undefined;
    const ms = Math.max(evidence.meanMs, own?.meanMs ?? 0) + START_MS;
    return ms <= SHORT_MS_MAX ? ms : undefined;
  }
}

function addSample(all: Map<string, RunTimes>, key: string, runMs: number): void {
  const known = all.get(key) ?? { samples: 0, meanMs: 0 };
  known.samples += 1;
  known.meanMs += (runMs - known.meanMs) / Math.min(known.samples, SAMPLES);
  all.set(key, known);
}

function getSweep({ user, kind = '' }: TaskProfile): string {
  return `${user} ${kind.replace(/\d+/g, '')}`;
}
