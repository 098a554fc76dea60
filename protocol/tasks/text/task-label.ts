/** The short forms in which text output shows a task and its state. JSON keeps full ids and `TASK_…` states. */

import type { TaskState } from '../task-states.ts';
import type { TaskWith } from '../task-views.ts';

export interface TaskRef {
  readonly taskId: string;
  readonly number?: number | undefined;
}

/** `12`, or `12_3` for element 3 of array 12. Falls back to the id if the number is unknown. */
export function formatTaskNumber({ taskId, number }: TaskRef): string {
  return number === undefined ? taskId : `${number}${/_\d+$/.exec(taskId)?.[0] ?? ''}`;
}

interface Named {
  readonly name: string;
  readonly labels?: { readonly service?: string; readonly instance?: string } | undefined;
}

/** Returns the index of the service's instance that runs the task, from the labels that it sets. */
export function getInstanceIndex({
  name,
  labels: { service, instance = '' } = {},
}: Named): string | undefined {
  return service === name && /^\d{1,4}$/.test(instance) ? instance : undefined;
}

/** The task's name, or `web[0]` for an instance of a service. */
export function formatTaskName({
  name,
  request,
}: TaskWith<'name' | 'request.labels.service' | 'request.labels.instance'>): string {
  const index = getInstanceIndex({ name, labels: request.labels });
  return index === undefined ? name : `${name}[${index}]`;
}

/** `12 (report)`, for use in a sentence. */
export function formatTaskLabel(task: TaskRef & { readonly name: string }): string {
  return `${formatTaskNumber(task)} (${task.name})`;
}

/** `running` for TASK_RUNNING. */
export function formatStateName(state: TaskState): string {
  return state.replace('TASK_', '').toLowerCase();
}

export function hasLabels(
  { labels: own = {} }: { readonly labels?: Readonly<Record<string, string>> | undefined },
  wanted: Readonly<Record<string, string>> = {},
): boolean {
  return Object.entries(wanted).every(([name, value]) => own[name] === value);
}
