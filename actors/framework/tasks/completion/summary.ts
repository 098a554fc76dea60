/** Builds the summary of a task that `wait` returns and webhooks receive. */

import { limits } from '#protocol/core/limits.ts';
import type { TaskSummary } from '#protocol/tasks/task-completion.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { toTaskResult } from '#protocol/tasks/text/task-results.ts';
import type { Task } from '../model/task.ts';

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

/** Like `toSummaryWithResult`, for those who may read the call. It spares decoding the input. */
export function toCallSummary(task: Task): TaskSummary {
  const { id: taskId, order: number, request, chart, attempts, attempt, endedAtMs, reason } = task;
  const { name, labels } = request;
  const { state } = chart;
  const message = task.message?.slice(0, MESSAGE_CHARACTERS_MAX);
  if (!chart.isFinal) return { taskId, number, name, state, attempts, reason, message };
  const { result, error } = attempt ?? {};
  return {
    taskId,
    number,
    name,
    state,
    attempts,
    endedAtMs,
    reason,
    message,
    result,
    error,
    labels,
  };
}

const BUDGETED_FIELDS = ['report', 'labels', 'result', 'error'] as const;

/** Limits the reports, results and labels in one `wait` reply. Those of the first task always fit. */
export class ResultBudget {
  private bytesLeft: number = limits.waitResultBytes;

  /** Returns the summary, or one that names those fields in `omitted`. */
  admit(summary: TaskSummary): TaskSummary {
    const fields = BUDGETED_FIELDS.filter((field) => summary[field] !== undefined);
    if (fields.length === 0) return summary;
    const isFirst = this.bytesLeft === limits.waitResultBytes;
    if (this.bytesLeft >= 0)
      for (const field of fields)
        this.bytesLeft -= Buffer.byteLength(JSON.stringify(summary[field]));
    if (this.bytesLeft >= 0 || isFirst) return summary;
    const { report, labels, result, error, omitted = [], ...rest } = summary;
    return { ...rest, omitted: [...fields, ...omitted] };
  }
}
