import type { TaskRequest } from '#protocol/tasks/task-request.ts';
import type { TaskEventType } from './chart.ts';
import type { Task, TransitionDetails } from './task.ts';

/**
 * What one task's transition may cause in another: through its array, a dependency or a lease.
 * lifecycle/task-lifecycle.ts implements it.
 */
export interface TaskTransitions {
  /** Throws InvariantError if the task's current state does not accept the event. */
  send(task: Task, event: TaskEventType, details: TransitionDetails): void;
  /** Adds a validated new task to the store, and queues it unless it is blocked. */
  admit(task: Task, details: TransitionDetails): void;
  /** Starts a new statechart for an ended task, with all of its retries. A hold is kept. */
  reopen(task: Task): void;
  /** Called when all dependencies of a blocked task are satisfied. */
  unblock(task: Task, details: TransitionDetails): void;
  /** Replaces the request of a task that has not ended. */
  change(task: Task, request: TaskRequest): void;
  /** Re-evaluates the tasks that depend on individual elements of the array. */
  onElementsEnded(array: Task): void;
  /** Requests that a task be killed. A repeated request can only shorten the grace period. */
  kill(task: Task, graceSeconds: number | undefined): void;
}
