/** Builds the public view of a task. */

import type { TaskView } from '#protocol/tasks/task-views.ts';
import { toArrayView } from './array-progress.ts';
import { toAttemptView } from './earlier-attempts.ts';
import { toPayloadView } from './submission.ts';
import { getSubmittedTask, type Task } from './task.ts';

export function toTaskView(task: Task): TaskView {
  return {
    taskId: task.id,
    number: task.order,
    owner: task.owner,
    name: task.request.name,
    state: task.chart.state,
    request: task.request,
    ...getSubmittedTask(task).trace,
    ...(task.chart.context.held && !task.chart.isFinal && !task.array && { held: true }),
    ...(task.chart.value === 'lost' && task.chart.context.killRequested && { killRequested: true }),
    ...(task.heldBy !== undefined && { heldBy: task.heldBy }),
    payload: task.payload && toPayloadView(task.payload),
    ...(task.payload?.notify !== undefined && {
      notification: task.chart.isFinal ? task.notification : { state: 'waiting' },
    }),
    submittedAtMs: task.submittedAtMs,
    endedAtMs: task.endedAtMs,
    reason: task.reason,
    message: task.message,
    exitCode: task.exitCode,
    signal: task.signal,
    killedAfterSeconds: task.killedAfterSeconds,
    memoryKill: task.memoryKill,
    attempt: task.attempt && toAttemptView(task.attempt),
    ...(task.earlier && { earlierAttempts: task.earlier.attempts }),
    attempts: task.attempts,
    history: task.history,
    ...(task.array !== undefined && { array: toArrayView(task.array) }),
  };
}
