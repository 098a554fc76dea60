/**
 * Stops a running attempt at its deadline, and sends its warning signal beforehand. The deadline is
 * its time limit, or the end of the time that an eviction leaves it
 * (docs/design/tasks.md#time-to-save).
 */

import type { TaskSignal } from '#protocol/tasks/spec/signals.ts';
import type { Clock } from '../../ports/actor.ts';
import type { ProcessUsage, Recipients } from '../../ports/processes.ts';
import type { Journal } from '../checkpoint/journal.ts';
import { getLimitMs } from '../launch/launch-spec.ts';
import { type Attempt, getInstance, getKillGraceMs, isLive } from '../model/attempt.ts';
import type { AttemptControl } from '../model/attempt-control.ts';

/** Node's timers support at most 2^31 ms. */
const DEADLINE_STEP_MS = 2 ** 30;
/**
 * The retry interval at a deadline if no process is visible, for example because it has only just
 * started.
 */
const DEADLINE_RETRY_MS = 100;

interface Runner extends Pick<AttemptControl, 'stop'> {
  getAgeMs(attempt: Attempt): number;
  getUsage(attempt: Attempt): ProcessUsage | undefined;
  forwardSignal(attempt: Attempt, signal: TaskSignal, to: Recipients): void;
}

export class Deadlines {
  private readonly deps: { readonly clock: Clock; readonly journal: Journal };
  private readonly runner: Runner;

  constructor(deps: Deadlines['deps'], runner: Runner) {
    this.deps = deps;
    this.runner = runner;
  }

  /** Replaces the timer of an attempt that has started. */
  arm(attempt: Attempt): void {
    attempt.deadline?.cancel();
    const evictionMs = attempt.stopping?.atAgeMs;
    const limitMs = Math.min(getLimitMs(attempt) ?? Infinity, evictionMs ?? Infinity);
    if (limitMs === Infinity) return;
    const startMs = this.deps.clock.monotonicMs() - this.runner.getAgeMs(attempt);
    const awaitEnd = () => this.at(attempt, startMs + limitMs, () => this.onReached(attempt));
    const warning = attempt.task!.info.completion_warning;
    if (warning === undefined) {
      awaitEnd();
      return;
    }
    const beforeMs = warning.before.nanoseconds / 1e6;
    // A task may ask to be warned 60 s before a limit of 30 s. A signal at its very start would kill
    // it, because it has not installed its handler yet, so we warn at half time. An evicted attempt
    // is warned at once.
    const dueMs = beforeMs < limitMs ? limitMs - beforeMs : limitMs / 2;
    this.at(attempt, startMs + (evictionMs === undefined ? dueMs : 0), () => {
      awaitEnd();
      this.warn(attempt);
    });
  }

  /** Warns once for each time limit. The record follows the signal, so that a crash cannot lose it. */
  private warn(attempt: Attempt): void {
    const { attemptId, task, lifecycle, amendment } = attempt;
    const limitMs = getLimitMs(attempt) ?? 0;
    if (attempt.warnedLimitMs === limitMs || !lifecycle.matches('running')) return;
    const { signal, to = getInstance(attempt) ? 'all' : 'handlers' } =
      task!.info.completion_warning!;
    this.runner.forwardSignal(attempt, signal, to);
    if (amendment?.isSuspended) this.runner.forwardSignal(attempt, 'SIGCONT', 'all');
    attempt.warnedLimitMs = limitMs;
    // With a callback, the record is written in this turn.
    this.deps.journal.add({ kind: 'warned', attemptId, limitMs }, () => undefined);
  }

  private at(attempt: Attempt, atMs: number, due: () => void): void {
    const delayMs = Math.max(0, atMs - this.deps.clock.monotonicMs());
    attempt.deadline = this.deps.clock.after(Math.min(delayMs, DEADLINE_STEP_MS), () => {
      if (delayMs > DEADLINE_STEP_MS) this.at(attempt, atMs, due);
      else if (isLive(attempt)) due();
    });
  }

  /**
   * An agent that was paused (SIGSTOP, a suspended host) runs its timers before it learns which
   * processes exited meanwhile. An attempt without processes is therefore assumed to have ended in
   * time, and its exit is awaited.
   */
  private onReached(attempt: Attempt): void {
    if (this.runner.getUsage(attempt) !== undefined)
      this.runner.stop(attempt, 'timedOut', getKillGraceMs(attempt));
    else
      attempt.deadline = this.deps.clock.after(DEADLINE_RETRY_MS, () => {
        if (isLive(attempt)) this.onReached(attempt);
      });
  }
}
