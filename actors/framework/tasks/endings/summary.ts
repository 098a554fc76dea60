/** The little that is told of a task's end. */
import type { TaskView } from '../../../../protocol/tasks/task-api.ts';
import type { TaskSummary } from '../../../../protocol/tasks/task-endings.ts';

/** So that the summaries of one wait fit a message. */
const MESSAGE_CHARACTERS_MAX = 300;

export function summaryOf(view: TaskView): TaskSummary {
  const { taskId, number, name, state, attempts, endedAtMs, exitCode, signal, reason, array } =
    view;
  return {
    taskId,
    number,
    name,
    state,
    attempts,
    endedAtMs,
    exitCode,
    signal,
    reason,
    array,
    message: view.message?.slice(0, MESSAGE_CHARACTERS_MAX),
  };
}
