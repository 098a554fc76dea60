/** Follows the events and the output of one task. */

import { MesozooError } from '#protocol/core/errors.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { TaskEvent, TaskView } from '#protocol/tasks/task-views.ts';
import { toTaskResult } from '#protocol/tasks/text/task-results.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { followTask } from './stream.ts';
import type { TaskStreamHandlers, TaskStreamOptions } from './stream-options.ts';
import { watchTaskEvents } from './task-events.ts';

/** The first and the final state come from requests, which are repeated if they are lost. */
export async function followEvents(
  connection: Connection,
  taskId: string,
  emit: (event: TaskEvent) => void,
  signal: AbortSignal,
): Promise<void> {
  let last: TaskEvent | undefined;
  const report = (event: TaskEvent) => {
    if (last !== undefined && isFinal(last.state)) return;
    last = event;
    emit(event);
  };
  // An event that precedes the first reply is not newer than that reply.
  const subscription = watchTaskEvents(connection, taskId, (event) => last && report(event));
  signal.addEventListener('abort', () => subscription.unsubscribe());
  const changed = (view: TaskView) =>
    (last === undefined || isFinal(view.state)) && report(toEvent(view));
  await followTask(connection, taskId, { streams: [], untilEnd: true, signal }, { changed });
}

/** Returns the event of the task's current state, in place of one that may have been lost. */
export function toEvent(task: TaskView): TaskEvent {
  const { taskId, number, name, state, reason, message, exitCode, signal, attempt } = task;
  const atMs = task.endedAtMs ?? task.history.at(-1)?.atMs ?? task.submittedAtMs;
  const { attemptId, agentId, used } = attempt ?? {};
  return {
    taskId,
    number,
    name,
    state,
    atMs,
    reason,
    message,
    exitCode,
    signal,
    killedAfterSeconds: task.killedAfterSeconds,
    memoryKill: task.memoryKill,
    attemptId,
    agentId,
    used,
    ...(isFinal(state) && !task.redacted && toTaskResult(task)),
    traceparent: task.traceparent,
    tracestate: task.tracestate,
  };
}

/** Emits all that can be read, and then rejects if the output of a task that has run is incomplete. */
export async function readOutput(
  connection: Connection,
  taskId: string,
  options: TaskStreamOptions,
  emit: (chunk: {
    stream: 'stdout' | 'stderr';
    data: Uint8Array;
    droppedBytes?: number;
    newAttempt?: number;
  }) => void,
  waitForReader?: TaskStreamHandlers['waitForReader'],
): Promise<void> {
  let missed: MesozooError | undefined;
  await followTask(
    connection,
    taskId,
    { ...options, waitsForOutput: options.untilEnd },
    {
      output: (stream, data) => emit({ stream, data }),
      waitForReader,
      restarted: ({ attempt: newAttempt }) => {
        for (const stream of options.streams) emit({ stream, data: new Uint8Array(0), newAttempt });
      },
      dropped: (stream, droppedBytes) => {
        emit({ stream, data: new Uint8Array(0), droppedBytes });
        missed = new MesozooError(
          'NO_OUTPUT',
          `${droppedBytes} bytes of the ${stream} of task ${taskId} were dropped; follow() yields the rest`,
        );
      },
      missed: (error) => {
        missed = error;
      },
    },
  );
  if (missed !== undefined) throw missed;
}
