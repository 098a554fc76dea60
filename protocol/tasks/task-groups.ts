/**
 * Groups the task states into the five categories shown to users. This file also runs in the
 * browser.
 */
import { type TaskState, taskStates } from './task-states.ts';

/** Ordered by how urgently they need attention. */
export const stateGroups = ['failed', 'running', 'waiting', 'killed', 'finished'] as const;
export type StateGroup = (typeof stateGroups)[number];

export const groupOfState: Readonly<Record<TaskState, StateGroup>> = {
  TASK_BLOCKED: 'waiting',
  TASK_QUEUED: 'waiting',
  TASK_STAGING: 'running',
  TASK_STARTING: 'running',
  TASK_RUNNING: 'running',
  TASK_KILLING: 'running',
  TASK_UNREACHABLE: 'running',
  TASK_FINISHED: 'finished',
  TASK_FAILED: 'failed',
  TASK_KILLED: 'killed',
  TASK_ERROR: 'failed',
  TASK_LOST: 'failed',
};

/**
 * Resolves a group name (`waiting`) or a state name (`blocked`, `TASK_LOST`) to states. Returns
 * none for an unknown name.
 */
export function resolveStates(word: string): readonly TaskState[] {
  const name = word.toUpperCase();
  return taskStates.filter(
    (state) => groupOfState[state] === word.toLowerCase() || [name, `TASK_${name}`].includes(state),
  );
}
