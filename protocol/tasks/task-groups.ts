/** The five words by which people tell states apart. The page's browser runs this file too. */
import { type TaskState, taskStates } from './task-states.ts';

/** What needs a look comes first. */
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

/** Of a group (`waiting`) or of one state (`blocked`, `TASK_LOST`); none for another word. */
export function statesCalled(word: string): readonly TaskState[] {
  const name = word.toUpperCase();
  return taskStates.filter(
    (state) => groupOfState[state] === word.toLowerCase() || [name, `TASK_${name}`].includes(state),
  );
}
