/** Builds the summary of a task that `wait` returns and webhooks receive. */

import { limits } from '#protocol/core/limits.ts';
import type { TaskSummary } from '#protocol/tasks/task-completion.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { toTaskResult } from '#protocol/tasks/text/task-results.ts';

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

/** Like `toSummary`, with the report and labels of an ended task unless the view is redacted. */
export function toSummaryWithResult(view: TaskView): TaskSummary {
  const summary = toSummary(view);
  return isFinal(view.state) && !view.redacted ? { ...summary, ...toTaskResult(view) } : summary;
}

/** Limits the reports and labels in one `wait` reply. Those of the first task always fit. */
export class ResultBudget {
  private bytesLeft = limits.waitResultBytes;

  /** Returns the summary, or one that names its report and labels in `omitted`. */
  admit(summary: TaskSummary): TaskSummary {
    const { report, labels, omitted = [], ...rest } = summary;
    if (report === undefined && labels === undefined) return summary;
    if (this.bytesLeft >= 0)
      this.bytesLeft -= Buffer.byteLength(JSON.stringify({ report, labels }));
    if (this.bytesLeft >= 0) return summary;
    const fields = (['report', 'labels'] as const).filter((field) => summary[field] !== undefined);
    return { ...rest, omitted: [...fields, ...omitted] };
  }
}
