/**
 * A series is a run of short tasks that the master sends in advance, so that the next one starts
 * without a round trip (docs/design/scheduling.md#series-of-short-tasks). This class runs its
 * attempts one after another. The master holds one allocation for a series until all its attempts
 * have ended, so only one of them has resources at a time.
 */
import type { AttemptId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Clock, Timer } from '../../ports/actor.ts';
import { type Attempt, enterWait, isLive } from '../model/attempt.ts';
import { insufficientResources } from '../model/launch-rejections.ts';
import type { Verdict } from '../model/status.ts';

/** How often a series is checked within `seriesWaitMs`. */
const CHECKS = 4;

export const returnedFromSeries: Verdict = insufficientResources(
  'it was sent to the agent in advance, and the tasks before it took longer than expected',
);

export interface SeriesManagerDeps {
  readonly clock: Clock;
  getAttempt(attemptId: AttemptId): Attempt | undefined;
  /** Allocates the attempt's resources and launches it. Returns false if they are not free. */
  start(attempt: Attempt): boolean;
  reject(attempt: Attempt, verdict: Verdict): void;
  /** The last attempt of a series has ended. */
  onDrained(): void;
}

interface Series {
  /** The attempt that has the resources, or had them last. */
  current: Attempt | undefined;
  /** In the order in which they run. One that was killed stays here until its turn comes. */
  readonly waiting: Set<Attempt>;
  timer?: Timer | undefined;
}

export class SeriesManager {
  private readonly deps: SeriesManagerDeps;
  /** By the id of the first attempt. */
  private readonly all = new Map<AttemptId, Series>();

  constructor(deps: SeriesManagerDeps) {
    this.deps = deps;
  }

  get waitingCount(): number {
    let count = 0;
    for (const { waiting } of this.all.values()) count += waiting.size;
    return count;
  }

  /** Queues a checkpointed attempt that has no resources yet. */
  enqueue(attempt: Attempt): void {
    const series = this.getOrCreate(getSeriesId(attempt));
    series.waiting.add(attempt);
    enterWait(attempt, 'waiting.forPredecessor');
    series.timer ??= this.watch(series, 1);
  }

  /** Call for each attempt of a series that was running before the agent restarted. */
  adopt(attempt: Attempt): void {
    this.getOrCreate(getSeriesId(attempt)).current = attempt;
  }

  /** Whether other attempts wait for this one. */
  hasSuccessors(attempt: Attempt): boolean {
    return (this.all.get(getSeriesId(attempt))?.waiting.size ?? 0) > 0;
  }

  /** Starts the next attempt of each series whose resources are free. */
  endTurn(): void {
    for (const [id, series] of this.all) {
      if (series.current !== undefined && isLive(series.current)) continue;
      series.current = this.startNext(series.waiting);
      if (series.current !== undefined) continue;
      series.timer?.cancel();
      this.all.delete(id);
      this.deps.onDrained();
    }
  }

  private startNext(waiting: Set<Attempt>): Attempt | undefined {
    for (const attempt of waiting) {
      waiting.delete(attempt);
      if (!isLive(attempt)) continue;
      // We accept the later attempts of a series without checking that their resources are free.
      // They are not, for example, if we have rejected the first attempt for lack of them. This
      // attempt would then overcommit the host, so it goes back to the master.
      if (!this.deps.start(attempt)) this.deps.reject(attempt, returnedFromSeries);
      // The attempt can end within `start`: the host is unfit to launch it, or its executor is
      // `noop`, which runs no process. The next one then takes its place at once.
      else if (isLive(attempt)) return attempt;
    }
    return undefined;
  }

  private getOrCreate(id: AttemptId): Series {
    const known = this.all.get(id);
    if (known !== undefined) return known;
    const series: Series = { current: this.deps.getAttempt(id), waiting: new Set() };
    this.all.set(id, series);
    return series;
  }

  /**
   * The master expected these tasks to be short. If one is not, those behind it would wait here while
   * other agents are idle. So we give them back to the master when one attempt has run from one check
   * to the next, and at the last check in any case.
   */
  private watch(series: Series, check: number): Timer {
    const { current } = series;
    return this.deps.clock.after(limits.seriesWaitMs / CHECKS, () => {
      // The first interval includes the launch of the series.
      const isStuck = check > 1 && series.current === current;
      if (isStuck || check === CHECKS) this.returnWaiting(series);
      else series.timer = this.watch(series, check + 1);
    });
  }

  private returnWaiting(series: Series): void {
    const attempts = [...series.waiting].filter(isLive);
    series.waiting.clear();
    series.timer = undefined;
    for (const attempt of attempts) this.deps.reject(attempt, returnedFromSeries);
  }
}

function getSeriesId({ task, attemptId }: Attempt): AttemptId {
  return (task?.info.series as AttemptId | undefined) ?? attemptId;
}
