/** Builds the summary of a task that `wait` returns and webhooks receive. */

import type { TaskSummary } from '#protocol/tasks/task-completion.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';

/** Messages are truncated so that all summaries of one `wait` reply fit into a NATS message. */
const MESSAGE_CHARACTERS_MAX = 300;

export function toSummary(view: TaskView): TaskSummary {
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
    memoryKill: view.memoryKill,
    reason,
    array,
    message: view.message?.slice(0, MESSAGE_CHARACTERS_MAX - (view.memoryKill?.length ?? 0)),
  };
}
