/**
 * Tasks that start and die together. Each is an attempt of its own, run by whichever executor it asks for. Here they wait
 * for each other, and for their custom executor if they have one; and one that does not finish ends the others.
 *
 * All follows from the attempts as they are, so after a restart there is nothing else to recover.
 */
import type { AttemptId } from '../../../protocol/core/ids.ts';
import { type Attempt, isLive, killGraceMsOf } from '../attempts/attempt.ts';
import type { Attempts } from '../attempts/attempts.ts';
import type { Verdict } from '../attempts/checkpoint/records.ts';
import type { StatusUpdates } from '../attempts/status-updates.ts';
import type { CustomExecutors } from './custom/custom.ts';

export interface GroupsDeps {
  readonly attempts: Attempts;
  readonly updates: StatusUpdates;
  readonly custom: CustomExecutors;
}

export class Groups {
  private readonly deps: GroupsDeps;
  private readonly members = new Set<Attempt>();
  /** On disk, and held back. */
  private readonly waiting = new WeakSet<Attempt>();
  private readonly released = new WeakSet<Attempt>();
  private hasChanged = false;

  constructor(deps: GroupsDeps) {
    this.deps = deps;
  }

  admitted(attempt: Attempt): void {
    if (attempt.task?.membership !== undefined) this.members.add(attempt);
  }

  /** An attempt has come or ended, or an executor has subscribed. */
  changed(): void {
    this.hasChanged = true;
  }

  /** Of one that could be launched now. True: it is put in line again when the others are ready. */
  holdsBack(attempt: Attempt): boolean {
    if (!this.members.has(attempt) || this.released.has(attempt)) return false;
    this.waiting.add(attempt);
    this.changed();
    return true;
  }

  /** Before the journal's commit: the end of one task and the doom of the others go to disk together. */
  endTurn(): void {
    while (this.hasChanged) {
      this.hasChanged = false;
      for (const attempt of this.members) this.lookAt(attempt);
    }
  }

  private lookAt(attempt: Attempt): void {
    const { attempts } = this.deps;
    if (!isLive(attempt) || attempt.stopping !== undefined) {
      this.members.delete(attempt);
      return;
    }
    const verdict = this.verdictOn(attempt);
    if (verdict !== undefined)
      attempts.execution.stop(attempt, 'failed', killGraceMsOf(attempt), verdict);
    else if (this.waiting.has(attempt) && !this.released.has(attempt) && this.mayStart(attempt)) {
      this.released.add(attempt);
      attempts.putInLine(attempt);
    }
  }

  private mayStart({ task }: Attempt): boolean {
    const { attempts, custom } = this.deps;
    const { executor, isCustom, group = [] } = task!.membership!;
    const isReady = (attemptId: AttemptId) => {
      const other = attempts.get(attemptId);
      if (other === undefined) return attempts.wasForgotten(attemptId);
      return this.waiting.has(other) || !other.lifecycle.matches('checkpointing');
    };
    return (!isCustom || custom.isSubscribed(executor)) && group.every(isReady);
  }

  private verdictOn({ attemptId, task, started }: Attempt): Verdict | undefined {
    const { attempts, updates, custom } = this.deps;
    const { executor, isCustom, group = [] } = task!.membership!;
    if (isCustom) {
      const end = custom.endOfTasks(executor);
      // What becomes of a group that it was given is the executor's own business.
      if (end !== undefined || custom.wasGiven(executor, attemptId)) return end;
    }
    for (const otherId of group) {
      const { state, message } = updates.last(otherId) ?? {};
      if (state !== 'TASK_FAILED' && state !== 'TASK_KILLED' && state !== 'TASK_LOST') continue;
      const other = attempts.get(otherId);
      // It is not the cause, and would hide it.
      if (other?.stopping?.verdict?.message?.startsWith(BROKEN)) return other.stopping.verdict;
      return {
        state: 'TASK_KILLED',
        reason: started && !isCustom ? 'REASON_TASK_KILLED' : 'REASON_TASK_KILLED_DURING_LAUNCH',
        message: `${BROKEN} ${other?.task?.info.task_id.value ?? 'another task'}: ${message ?? state}`,
      };
    }
    return undefined;
  }
}

const BROKEN = 'Its group has ended with';
