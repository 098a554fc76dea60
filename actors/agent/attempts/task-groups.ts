/**
 * Task groups: tasks that start together and fail together. Each is its own attempt with its own
 * executor. Members wait for each other and for their custom executor, and one that ends
 * unsuccessfully kills the others.
 *
 * All state is derived from the attempts, so groups need no recovery of their own.
 */
import type { AttemptId } from '#protocol/core/ids.ts';
import type { CustomExecutors } from '../executors/custom/custom-executors.ts';
import { type Attempt, enterWait, getKillGraceMs, isLive, isWaiting } from '../model/attempt.ts';
import type { Verdict } from '../model/status.ts';
import type { StatusUpdateManager } from '../status-updates/status-update-manager.ts';
import type { AttemptManager } from './attempt-manager.ts';

export interface TaskGroupsDeps {
  readonly attempts: AttemptManager;
  readonly updates: StatusUpdateManager;
  readonly custom: CustomExecutors;
}

export class TaskGroups {
  /** The verdicts of members that were killed because another member had ended. */
  private readonly groupVerdicts = new WeakSet<Verdict>();
  private readonly deps: TaskGroupsDeps;
  private readonly members = new Set<Attempt>();
  /**
   * The members whose group was found complete. They pass through the launch queue a second time,
   * where they may wait again, but not for the group.
   */
  private readonly released = new WeakSet<Attempt>();
  private hasChanged = false;

  constructor(deps: TaskGroupsDeps) {
    this.deps = deps;
  }

  admitted(attempt: Attempt): void {
    if (attempt.task?.membership !== undefined) this.members.add(attempt);
  }

  /** Called when an attempt is admitted or ends, or an executor subscribes. */
  changed(): void {
    this.hasChanged = true;
  }

  /**
   * Returns true if the launch must wait for the group. The attempt is queued again when the others
   * are ready.
   */
  defersLaunch(attempt: Attempt): boolean {
    if (!this.members.has(attempt) || this.released.has(attempt)) return false;
    enterWait(attempt, 'waiting.forGroup');
    this.changed();
    return true;
  }

  /**
   * Must run before the journal's commit, so that one member's failure and the kill of the others
   * are checkpointed together.
   */
  endTurn(): void {
    // Stopping a member that has not started ends it at once, which is another change.
    while (this.hasChanged) {
      this.hasChanged = false;
      for (const attempt of this.members) this.reconcile(attempt);
    }
  }

  private reconcile(attempt: Attempt): void {
    const { attempts } = this.deps;
    if (!isLive(attempt) || attempt.stopping !== undefined) {
      this.members.delete(attempt);
      return;
    }
    const verdict = this.findKillReason(attempt);
    if (verdict !== undefined)
      attempts.runner.stop(attempt, 'failed', getKillGraceMs(attempt), verdict);
    else if (isWaiting(attempt, 'waiting.forGroup') && this.mayStart(attempt)) {
      this.released.add(attempt);
      attempts.enqueueLaunch(attempt);
    }
  }

  private mayStart({ task }: Attempt): boolean {
    const { attempts, custom } = this.deps;
    const { executor, isCustom, group = [] } = task!.membership!;
    const isReady = (attemptId: AttemptId) => {
      const other = attempts.get(attemptId);
      // Each member has its own launch message. An unknown one is yet to come, or has come and gone.
      if (other === undefined) return attempts.hasTombstone(attemptId);
      return !isWaiting(other) || isWaiting(other, 'waiting.forGroup') || this.released.has(other);
    };
    return (!isCustom || custom.isSubscribed(executor)) && group.every(isReady);
  }

  private findKillReason({ attemptId, task, started }: Attempt): Verdict | undefined {
    const { attempts, updates, custom } = this.deps;
    const { executor, isCustom, group = [] } = task!.membership!;
    if (isCustom) {
      // This is defined once the executor has ended, which ends all of its tasks.
      const end = custom.getOrphanedTaskStatus(executor);
      // Once an executor has received a group, it handles the group's failures itself.
      if (end !== undefined || custom.wasDelivered(executor, attemptId)) return end;
    }
    for (const otherId of group) {
      // A member has no update before it starts, and none after it has ended and been removed.
      const { state, message } = updates.last(otherId) ?? {};
      if (state !== 'TASK_FAILED' && state !== 'TASK_KILLED' && state !== 'TASK_LOST') continue;
      const other = attempts.get(otherId);
      // That member was itself killed because of the group. Report the original cause.
      const verdict = other?.stopping?.verdict;
      if (verdict !== undefined && this.groupVerdicts.has(verdict)) return verdict;
      const own: Verdict = {
        state: 'TASK_KILLED',
        reason: started && !isCustom ? 'REASON_TASK_KILLED' : 'REASON_TASK_KILLED_DURING_LAUNCH',
        message: `Its group has ended with ${other?.task?.info.task_id.value ?? 'another task'}: ${message ?? state}`,
      };
      this.groupVerdicts.add(own);
      return own;
    }
    return undefined;
  }
}
