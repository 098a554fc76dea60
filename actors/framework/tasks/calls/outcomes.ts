/** Turns what a worker reports, and the end of a worker, into events of its calls' statecharts. */

import { toWorkerEnd } from '#actors/shared/worker-end.ts';
import { shorten } from '#protocol/core/format.ts';
import { limits } from '#protocol/core/limits.ts';
import { JSON_EXPECTED, parseJsonValue } from '#protocol/tasks/calls/json-values.ts';
import type {
  CallError,
  CallResult,
  CallUpdate,
  Printed,
} from '#protocol/tasks/calls/worker-messages.ts';
import type { Call } from '../model/calls.ts';
import type { TaskEventType } from '../model/chart.ts';
import type { TransitionDetails } from '../model/task.ts';
import type { Worker } from './worker.ts';

export type Ending = { readonly event: TaskEventType } & Omit<TransitionDetails, 'atMs'>;

/** The record of a call must fit into a message, so only its last attempts keep their output. */
const OUTPUTS_KEPT = 2;
const MESSAGE_CHARACTERS_MAX = 300;
const INVALID_RESULT: CallError = {
  name: 'TypeError',
  message: `the result is not valid: ${JSON_EXPECTED}, of at most ${limits.callResultBytes} bytes`,
};

/** Records the progress and output of the call's attempt. */
export function recordUpdate(task: Call, { progress, stdout, stderr }: CallUpdate): void {
  if (progress !== undefined)
    task.attempt!.progress = parseJsonValue(progress, limits.callProgressBytes);
  if ((stdout ?? stderr) === undefined) return;
  const { outputs = [], attempts: attempt } = task;
  const before = outputs.find((one) => one.attempt === attempt);
  const output = {
    attempt,
    stdout: toBounded(stdout) ?? before?.stdout,
    stderr: toBounded(stderr) ?? before?.stderr,
  };
  task.outputs = [...outputs.filter((one) => one !== before), output].slice(-OUTPUTS_KEPT);
}

/** The message's check counts characters, each of which may take three bytes. */
function toBounded(printed: Printed | undefined): Printed | undefined {
  const isTooLarge = printed && Buffer.byteLength(printed.tail) > limits.callOutputBytes;
  return isTooLarge ? undefined : printed && { tail: printed.tail, bytes: printed.bytes };
}

/** Records the result in the call's attempt. */
export function recordResult(task: Call, reported: CallResult): Ending {
  const attempt = task.attempt!;
  const { outcome, startedAtMs, durationMs, result, retryAfterMs } = reported;
  if (outcome === 'refused') return describeUnstarted('its worker was stopping');
  recordUpdate(task, reported);
  attempt.startedAtMs = startedAtMs;
  attempt.endedAtMs = startedAtMs + durationMs;
  switch (outcome) {
    case 'finished':
      if (result === undefined) return { event: 'ATTEMPT_FINISHED' };
      attempt.result = parseJsonValue(result, limits.callResultBytes);
      if (attempt.result !== undefined) return { event: 'ATTEMPT_FINISHED' };
      // The work is done, so another attempt would repeat it.
      return fail(task, INVALID_RESULT, 'ATTEMPT_FAILED_PERMANENTLY');
    case 'failed': {
      const { name = 'Error', message = '', stack } = reported.error ?? {};
      attempt.retryAfterMs =
        retryAfterMs && Math.min(retryAfterMs, 1000 * limits.retryDelaySeconds);
      const event = reported.isPermanent ? 'ATTEMPT_FAILED_PERMANENTLY' : 'ATTEMPT_FAILED';
      return fail(task, { name, message, stack }, event);
    }
    case 'timedOut':
      return failAtTimeLimit(task);
    case 'aborted':
      return { event: 'ATTEMPT_KILLED', reason: 'REASON_TASK_KILLED' };
  }
}

/** Records the end of a call whose worker has no process any more, and has left no result. */
export function recordWorkerEnd(task: Call, worker: Worker): Ending {
  const attempt = task.attempt!;
  const ended = worker.task?.attempt?.attemptId === worker.attemptId ? worker.task : undefined;
  const status = { ...ended?.attempt, state: ended?.chart.state, reason: ended?.reason };
  const { hasDied, journal } = worker.end ?? toWorkerEnd(status);
  const name = `its worker${ended ? ` (task ${ended.order})` : ''}`;
  if (journal !== undefined && attempt.sequence! > journal.started)
    return describeUnstarted(`${name} has ended`);
  if (journal?.timedOut?.includes(attempt.sequence!)) return failAtTimeLimit(task);
  if (task.chart.state === 'TASK_KILLING')
    return { event: 'ATTEMPT_KILLED', reason: 'REASON_TASK_KILLED' };
  if (ended === undefined || ended.chart.state === 'TASK_LOST' || !ended.chart.isFinal) {
    if (hasDied) return failAtDeath(task, `${name} has died while its host was unreachable`);
    attempt.loss = ended?.attempt?.loss;
    return describeLoss(task, `${name} was lost with its host`);
  }
  // A kill of the worker's task proves nothing: the process may have died before it arrived.
  if (!hasDied) {
    const event = task.request.requeue === false ? 'ATTEMPT_KILLED' : 'ATTEMPT_DRAINED';
    const message = `${name} was stopped before the call had ended`;
    return { event, reason: 'REASON_EXECUTOR_TERMINATED', message };
  }
  const message = `${name} has died: ${ended.message ?? ended.reason}; see "mesozoo logs ${ended.order}"`;
  return failAtDeath(task, message);
}

function failAtDeath(task: Call, message: string): Ending {
  // Any of the calls that had started may be the cause.
  task.runsAlone = true;
  const ending = fail(task, { name: 'WorkerDiedError', message }, 'ATTEMPT_FAILED');
  return { ...ending, reason: 'REASON_EXECUTOR_TERMINATED' };
}

/** For a call that may have run, or may still. */
export function describeLoss({ request, holdCause }: Call, message: string): Ending {
  const mayRequeue = request.requeue !== false || holdCause !== undefined;
  const event = mayRequeue ? 'AGENT_LOST' : 'ATTEMPT_LOST';
  return { event, reason: 'REASON_AGENT_REMOVED', message };
}

function describeUnstarted(cause: string): Ending {
  const message = `${cause}, and the call had not started`;
  return { event: 'ATTEMPT_DRAINED', reason: 'REASON_EXECUTOR_TERMINATED', message };
}

function failAtTimeLimit(task: Call): Ending {
  const message = `the call has reached its time limit of ${task.request.timeoutSeconds} s`;
  const ending = fail(task, { name: 'TimeoutError', message }, 'ATTEMPT_FAILED');
  return { ...ending, reason: 'REASON_MAX_COMPLETION_TIME_REACHED' };
}

function fail(task: Call, error: CallError, event: TaskEventType): Ending {
  task.attempt!.error = error;
  const text = `${error.name}: ${error.message}`.replace(/[\p{Cc}\p{Cs}]/gu, ' ');
  const message = shorten(text, MESSAGE_CHARACTERS_MAX).toWellFormed();
  return { event, reason: 'REASON_FUNCTION_FAILED', message };
}
