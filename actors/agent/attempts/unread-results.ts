/**
 * The batch attempts that the master has given up, but that may have succeeded
 * (docs/design/tasks.md#late-successes).
 *
 * The master abandons every attempt of our report that it has given up. But the report can lack a
 * success: a restarted agent may still be storing the artifacts, the wrapper may be syncing the
 * files, or the updates did not fit into the message. Abandoning would discard the success, and the
 * task would run again. So we keep such an attempt until it fails, or its success is acknowledged.
 */
import { type AttemptId, getTaskId } from '#protocol/core/ids.ts';
import { type Attempt, isBatch, isLive } from '../model/attempt.ts';
import type { StatusUpdateManager } from '../status-updates/status-update-manager.ts';
import type { AttemptRunner } from './attempt-runner.ts';

export class UnreadResults {
  readonly attemptIds = new Set<AttemptId>();
  private readonly heldLaunches = new Set<AttemptId>();
  private readonly updates: StatusUpdateManager;
  private readonly runner: AttemptRunner;

  constructor(updates: StatusUpdateManager, runner: AttemptRunner) {
    this.updates = updates;
    this.runner = runner;
  }

  /** Returns false if the attempt cannot have succeeded, and so must be abandoned now. */
  keep(attempt: Attempt): boolean {
    const isKept = this.mayHaveSucceeded(attempt);
    if (isKept) this.attemptIds.add(attempt.attemptId);
    else this.attemptIds.delete(attempt.attemptId);
    return isKept;
  }

  /**
   * The master may launch the task here again before it has the result, and that launch would
   * truncate the output. We ignore it meanwhile, and the master repeats it. We then reject it, so
   * that the master decides again with what it knows by now.
   */
  checkLaunch(attemptId: AttemptId): 'ignore' | 'reject' | undefined {
    if (!this.attemptIds.values().some((id) => getTaskId(id) === getTaskId(attemptId)))
      return this.heldLaunches.delete(attemptId) ? 'reject' : undefined;
    this.heldLaunches.add(attemptId);
    return 'ignore';
  }

  private mayHaveSucceeded(attempt: Attempt): boolean {
    if (!isBatch(attempt) || attempt.stopping !== undefined) return false;
    if (!isLive(attempt)) return this.updates.last(attempt.attemptId)?.state === 'TASK_FINISHED';
    // A command has no usage once it has exited, also before we learn how.
    return attempt.started !== undefined && this.runner.getUsage(attempt) === undefined;
  }
}
