import type { TaskSummary } from '#protocol/tasks/task-completion.ts';

/** A call has ended without a result. If its function has thrown, this has that name, message and stack. */
export class CallError extends Error {
  /** The call's number, final state and reason. */
  readonly task: TaskSummary;

  constructor(task: TaskSummary) {
    const { number, state, message } = task;
    // A call that was killed while it waited for a retry still has the error of its last attempt.
    const thrown = state === 'TASK_FAILED' ? task.error : undefined;
    const ending = `call ${number} has ended as ${state}${message ? `: ${message}` : ''}`;
    super(thrown?.message ?? ending);
    this.name = thrown?.name ?? 'CallError';
    this.stack = thrown?.stack || `${this.name}: ${this.message}`;
    this.task = task;
  }
}
