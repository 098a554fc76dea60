/** How tasks are spoken of: their state, and what the command line exits with. */

import { styleText } from 'node:util';
import type { TaskSummary } from '../../protocol/tasks/task-endings.ts';
import type { TaskState } from '../../protocol/tasks/task-states.ts';
import { exitCodeOfSignal, exitCodes } from '../core/exit-codes.ts';

type Colour = Parameters<typeof styleText>[0];
const colours: Partial<Record<TaskState, Colour>> = {
  TASK_RUNNING: 'green',
  TASK_FINISHED: 'dim',
  TASK_FAILED: 'red',
  TASK_ERROR: 'red',
  TASK_LOST: 'red',
  TASK_KILLED: 'yellow',
  TASK_KILLING: 'yellow',
  TASK_UNREACHABLE: 'yellow',
};

export function stateText(state: TaskState, coloured: boolean): string {
  const colour = colours[state];
  return coloured && colour !== undefined
    ? styleText(colour, state, { validateStream: false })
    : state;
}

/** The task's own exit code, 128+N for a signal; 1 where it ended otherwise than by itself. */
export function exitCodeOfTask(task: TaskSummary): number {
  if (task.state === 'TASK_FINISHED') return exitCodes.ok;
  if (task.signal !== undefined) return exitCodeOfSignal(task.signal);
  if (task.exitCode !== undefined && task.exitCode !== 0) return task.exitCode;
  return exitCodes.failed;
}
