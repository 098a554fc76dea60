/** The short forms in which text output shows a task and its state. JSON keeps full ids and `TASK_…` states. */
import type { TaskState } from '../task-states.ts';

export interface TaskRef {
  readonly taskId: string;
  readonly number?: number | undefined;
}

/** `12`, or `12_3` for element 3 of array 12. Falls back to the id if the number is unknown. */
export function formatTaskNumber({ taskId, number }: TaskRef): string {
  return number === undefined ? taskId : `${number}${/_\d+$/.exec(taskId)?.[0] ?? ''}`;
}

/** `12 (report)`, for use in a sentence. */
export function formatTaskLabel(task: TaskRef & { readonly name: string }): string {
  return `${formatTaskNumber(task)} (${task.name})`;
}

/** `running` for TASK_RUNNING. */
export function formatStateName(state: TaskState): string {
  return state.replace('TASK_', '').toLowerCase();
}
