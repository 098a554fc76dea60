/** What an agent shows of its attempts: those that it has, and the last that it had. In memory only. */

import type { StatusUpdate } from '../../../protocol/agents/orders.ts';
import type { AttemptId } from '../../../protocol/core/ids.ts';
import { limits } from '../../../protocol/core/limits.ts';
import type { TaskInfo } from '../../../protocol/tasks/spec/task-info.ts';
import type { OrderedTask } from '../launch/task-process.ts';
import type { Attempt } from './attempt.ts';
import type { Attempts } from './attempts.ts';
import type { Status, StatusUpdates } from './status-updates.ts';

export interface AttemptRecord
  extends Pick<OrderedTask, 'attemptId' | 'membership' | 'program' | 'origin' | 'owner'> {
  /** Without its data, and of its command only the words and the account. */
  readonly info: TaskInfo;
  /** The latest of each state, in order. */
  readonly updates: readonly StatusUpdate[];
  /** Undefined while it lives. */
  readonly end: Status | undefined;
}

export class Chronicle {
  /** Since this process began: tasks by their last state; executors; launches that failed. */
  readonly ends = { tasks: new Map<string, number>(), executors: 0, failedLaunches: 0 };
  private readonly attempts: Attempts;
  private readonly updates: StatusUpdates;
  private readonly completed = new Map<AttemptId, AttemptRecord>();

  constructor(attempts: Attempts, updates: StatusUpdates) {
    this.attempts = attempts;
    this.updates = updates;
  }

  /** Its last update has been made. */
  ended(attempt: Attempt, end: Status): void {
    const { state, reason } = end;
    const { ends, completed } = this;
    const { task, attemptId } = attempt;
    if (task === undefined) return;
    if (task.program === undefined) ends.tasks.set(state, (ends.tasks.get(state) ?? 0) + 1);
    if (task.membership === undefined) ends.executors += 1;
    if (reason?.endsWith('LAUNCH_FAILED')) ends.failedLaunches += 1;
    completed.set(attemptId, this.recordOf(attempt, end));
    if (completed.size > limits.completedPerAgent) completed.delete(completed.keys().next().value!);
  }

  /** Those that have ended, the oldest first; then those that live. */
  all(): AttemptRecord[] {
    return [...this.completed.values(), ...this.live()];
  }

  live(): AttemptRecord[] {
    return [...this.attempts.live()].flatMap((attempt) =>
      attempt.task ? [this.recordOf(attempt)] : [],
    );
  }

  private recordOf({ attemptId, task }: Attempt, end?: Status): AttemptRecord {
    const { membership, program, origin, owner, forExecutor } = task!;
    const { shell, value, arguments: argv, user } = task!.info.command!;
    const command = { shell, value, arguments: argv, user };
    const info = { ...(forExecutor ?? task!.info), command, data: undefined, executor: undefined };
    return {
      attemptId,
      membership,
      program,
      origin,
      owner,
      info,
      updates: this.updates.history(attemptId),
      end,
    };
  }
}
