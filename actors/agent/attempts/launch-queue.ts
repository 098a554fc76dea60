/** The checkpointed attempts that wait to be launched. Every start of a process passes through here. */
import type { Logger } from '../../ports/actor.ts';
import type { Attempt } from '../model/attempt.ts';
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
  private readonly queued: Attempt[] = [];
  /** Not started before a restart or a pause of the agent. */
  private readonly deferred = new Set<Attempt>();

  constructor(deps: LaunchQueueDeps, runner: AttemptRunner) {
    this.deps = deps;
    this.runner = runner;
  }

  add(attempt: Attempt): void {
    this.queued.push(attempt);
    this.advance();
  }

  /** Holds the attempt until `resume`. */
  defer(attempt: Attempt): void {
    this.deferred.add(attempt);
  }

  /** Queues the deferred attempts for the next `advance`. */
  resume(): void {
    for (const { attemptId } of this.deferred)
      this.deps.log.info('resuming deferred launch', { attemptId });
    this.queued.unshift(...this.deferred);
    this.deferred.clear();
  }

  /** Checks each attempt again: the agent may have been paused meanwhile, or its host have failed. */
  advance(): void {
    while (this.queued.length > 0 && this.runner.launching() < LAUNCHING_MAX) {
      if (this.deps.awaitsReading()) return;
      const attempt = this.queued.shift()!;
      if (!attempt.lifecycle.matches('checkpointing')) continue;
      const rejection = this.deps.checkHealth(attempt.task!);
      if (rejection !== undefined) this.runner.stop(attempt, 'failed', 0, rejection);
      else if (this.deps.mayLaunch()) this.runner.begin(attempt);
      else this.defer(attempt);
    }
  }
}
