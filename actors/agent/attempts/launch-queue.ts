/** The checkpointed attempts that wait to be launched. Every start of a process passes through here. */
import type { Logger } from '../../ports/actor.ts';
import { type Attempt, enterWait, isWaiting, type Wait } from '../model/attempt.ts';
import type { Verdict } from '../model/status.ts';
import type { AssignedTask } from '../model/task.ts';
import type { AttemptRunner } from './attempt-runner.ts';

/**
 * Further launches wait in the queue, where they can still be cancelled: one that an executor has
 * accepted will start.
 */
const LAUNCHING_MAX = 8;

export interface LaunchQueueDeps {
  readonly log: Logger;
  /** False while the agent may have missed an `abandon` message: see `Registration.mayLaunch`. */
  mayLaunch(): boolean;
  /** True while the last reading of the host is older than a task's failure. */
  awaitsReading(): boolean;
  /** Returns the rejection of a task whose host or GPU has failed. */
  checkHealth(task: AssignedTask): Verdict | undefined;
}

export class LaunchQueue {
  private readonly deps: LaunchQueueDeps;
  private readonly runner: AttemptRunner;
  /** The order of the launches. An attempt that is killed stays here until its turn comes. */
  private readonly queued: Attempt[] = [];

  constructor(deps: LaunchQueueDeps, runner: AttemptRunner) {
    this.deps = deps;
    this.runner = runner;
  }

  add(attempt: Attempt): void {
    this.queued.push(attempt);
    const wait = this.advance();
    if (wait !== undefined) enterWait(attempt, wait);
  }

  /** Puts those of `attempts` that waited for the registration first in the next `advance`. */
  resume(attempts: Iterable<Attempt>): void {
    const deferred = [...attempts].filter(
      (attempt) => isWaiting(attempt, 'waiting.forRegistration') && !this.queued.includes(attempt),
    );
    for (const { attemptId } of deferred)
      this.deps.log.info('resuming deferred launch', { attemptId });
    this.queued.unshift(...deferred);
  }

  /**
   * Launches as many attempts as it may, and returns what the others wait for. It checks each
   * attempt again: the agent may have been paused meanwhile, or its host have failed.
   */
  advance(): Wait | undefined {
    while (this.queued.length > 0) {
      if (this.runner.launching() >= LAUNCHING_MAX) return this.holdAll('waiting.forLaunchSlot');
      if (this.deps.awaitsReading()) return this.holdAll('waiting.forHostReading');
      const attempt = this.queued.shift()!;
      if (!isWaiting(attempt)) continue;
      const rejection = this.deps.checkHealth(attempt.task!);
      if (rejection !== undefined) this.runner.stop(attempt, 'failed', 0, rejection);
      else if (this.deps.mayLaunch()) this.runner.begin(attempt);
      else enterWait(attempt, 'waiting.forRegistration');
    }
    return undefined;
  }

  /**
   * This runs in every turn while the queue is blocked, and the queue may be long. All its attempts
   * wait for the same thing, so the first one shows whether their charts know the reason already.
   */
  private holdAll(wait: Wait): Wait {
    const first = this.queued.find((attempt) => isWaiting(attempt));
    if (first !== undefined && !isWaiting(first, wait))
      for (const attempt of this.queued) enterWait(attempt, wait);
    return wait;
  }
}
