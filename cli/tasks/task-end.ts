/** Reports how a task ended: as a message and as the command's exit code. */

import type { TaskSummary } from '#protocol/tasks/task-completion.ts';
import { formatFailure } from '#protocol/tasks/text/format-result.ts';
import { formatTaskLabel } from '#protocol/tasks/text/task-label.ts';
import type { Context } from '../core/context.ts';
import { exitCodes, signalToExitCode } from '../core/exit-codes.ts';
import { formatState } from '../format/labels.ts';

/** Prints a line such as `mesozoo: task 12 (report) failed: exit code 3` to stderr. */
export function reportTaskEnd(
  context: Context,
  task: TaskSummary,
  detail = formatFailure(task),
): void {
  context.report(`mesozoo: task ${formatTaskLabel(task)} ${formatState(task.state)}: ${detail}`);
}

/**
 * Returns the task's exit code, 128+N if signal N ended it, or 1 if it ended for another reason.
 */
export function taskToExitCode(task: TaskSummary): number {
  if (task.state === 'TASK_FINISHED') return exitCodes.ok;
  if (task.signal !== undefined) return signalToExitCode(task.signal);
  if (task.exitCode !== undefined && task.exitCode !== 0) return task.exitCode;
  return exitCodes.failed;
}
