/**
 * The live and recently completed attempts that the HTTP API shows, like Mesos' `completed_tasks`.
 * In memory only.
 */

import type { StatusUpdate } from '#protocol/agents/messages.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { TaskInfo } from '#protocol/tasks/spec/task-info.ts';
import { BoundedMap } from '../../shared/bounded-map.ts';
import type { Attempt } from '../model/attempt.ts';
import type { Status } from '../model/status.ts';
import type { AssignedTask } from '../model/task.ts';
import type { StatusUpdateManager } from '../status-updates/status-update-manager.ts';
import type { AttemptManager } from './attempt-manager.ts';

export interface AttemptRecord
  extends Pick<
    AssignedTask,
    'attemptId' | 'membership' | 'program' | 'origin' | 'owner' | 'hasNumericName'
  > {
  /** Without `data`; `command` has only the command line and the user. */
  readonly info: TaskInfo;
  /** The latest update of each state, in order. */
  readonly updates: readonly StatusUpdate[];
  /** Undefined while the attempt is live. */
  readonly end: Status | undefined;
}

export class AttemptHistory {
  /**
   * Counters since the process started: ended tasks by state, ended executors, failed launches, and
   * executors that the agent has revoked.
   */
  readonly ends = {
    tasks: new Map<string, number>(),
    executors: 0,
    failedLaunches: 0,
    preempted: 0,
  };
  private readonly attempts: AttemptManager;
  private readonly updates: StatusUpdateManager;
  private readonly completed = new BoundedMap<AttemptId, AttemptRecord>(limits.completedPerAgent);

  constructor(attempts: AttemptManager, updates: StatusUpdateManager) {
    this.attempts = attempts;
    this.updates = updates;
  }

  /** Records an attempt whose terminal update has been created. */
  ended(attempt: Attempt, end: Status): void {
    const { state, reason } = end;
    const { ends, completed } = this;
    const { task, attemptId } = attempt;
    if (task === undefined) return;
    if (task.program === undefined) ends.tasks.set(state, (ends.tasks.get(state) ?? 0) + 1);
    if (task.membership === undefined) ends.executors += 1;
    if (end.revocation !== undefined && !task.membership?.isCustom) ends.preempted += 1;
    if (reason?.endsWith('LAUNCH_FAILED')) ends.failedLaunches += 1;
    completed.set(attemptId, this.getRecord(attempt, end));
  }

  /** Returns the completed attempts, oldest first, followed by the live ones. */
  all(): AttemptRecord[] {
    return [...this.completed.values(), ...this.live()];
  }

  live(): AttemptRecord[] {
    return [...this.attempts.live()].flatMap((attempt) =>
      attempt.task ? [this.getRecord(attempt)] : [],
    );
  }

  private getRecord({ attemptId, task }: Attempt, end?: Status): AttemptRecord {
    const { membership, program, origin, owner, hasNumericName, forExecutor } = task!;
    const { shell, value, arguments: argv, user } = task!.info.command!;
    const command = { shell, value, arguments: argv, user };
    const info = { ...(forExecutor ?? task!.info), command, data: undefined, executor: undefined };
    return {
      attemptId,
      membership,
      program,
      origin,
      owner,
      hasNumericName,
      info,
      updates: this.updates.history(attemptId),
      end,
    };
  }
}
