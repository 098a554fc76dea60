/** Builds the public view of a task. */

import { maskUrisOf } from '#protocol/tasks/spec/uris.ts';
import type { AttemptView, TaskView } from '#protocol/tasks/task-views.ts';
import { toArrayView } from './array-progress.ts';
import { withInput } from './calls.ts';
import { toAttemptView } from './earlier-attempts.ts';
import { findRequeue } from './requeues.ts';
import { toPayloadView } from './submission.ts';
import { getHoldCause, getSubmittedTask, type Task } from './task.ts';

/** Uses no spread, which makes building the object several times slower. */
export function toTaskView(task: Task): TaskView {
  const { chart } = task;
  const request = task.call ? toCallRequestView(task) : maskUrisOf(task.request);
  const { trace } = getSubmittedTask(task);
  const notification = chart.isFinal ? task.notification : ({ state: 'waiting' } as const);
  return {
    taskId: task.id,
    number: task.order,
    owner: task.owner,
    name: task.request.name,
    state: chart.state,
    // A client may submit this request again, so it has only the fields of a submission.
    request: request.memMiBPerCpu ? { ...request, memMiBPerCpu: undefined } : request,
    traceparent: trace?.traceparent,
    tracestate: trace?.tracestate,
    held: (chart.context.held && !chart.isFinal && !task.array) || undefined,
    killRequested: (chart.value === 'lost' && chart.context.killRequested) || undefined,
    heldBy: task.heldBy,
    holdCause: getHoldCause(task),
    payload: task.payload && toPayloadView(task.payload),
    notification:
      task.payload?.notify === undefined && !task.isCompacted ? undefined : notification,
    submittedAtMs: task.submittedAtMs,
    endedAtMs: task.endedAtMs,
    reason: task.reason,
    message: task.message,
    exitCode: task.exitCode,
    signal: task.signal,
    killedAfterSeconds: task.killedAfterSeconds,
    memoryKill: task.memoryKill,
    attempt: task.attempt && withRequeue(task, toAttemptView(task.attempt), task.attempts),
    earlierAttempts: task.earlier?.attempts.map((one, at, { length }) =>
      withRequeue(task, one, task.attempts - length + at),
    ),
    attempts: task.attempts,
    history: task.history,
    array: task.array && toArrayView(task.array),
  };
}

function toCallRequestView(task: Task): TaskView['request'] {
  const { retentionSeconds, throttle, ...request } = withInput(task);
  return throttle?.owner === undefined ? { ...request, throttle } : request;
}

function withRequeue(task: Task, view: AttemptView, number: number): AttemptView {
  const requeue = findRequeue(task, number);
  return requeue === undefined ? view : { ...view, requeue };
}
