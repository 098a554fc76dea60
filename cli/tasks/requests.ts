/** Submits tasks and waits for them, across the failover of a master. */

import { ignoreCodes, isTransient, MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { AUTOMATIC_KEY_PREFIX } from '#protocol/tasks/history-api.ts';
import type { TaskReplies } from '#protocol/tasks/task-api.ts';
import type { TaskSummary, WaitReply } from '#protocol/tasks/task-completion.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import { readRandomBytes } from '#runtime/basics/entropy.ts';
import type { Connection, RequestOptions } from '#runtime/nats/client-connection.ts';
import { poll } from '#runtime/nats/poll.ts';
import { type Context, InterruptError } from '../core/context.ts';

/** Allows for a leader election. */
export const SUBMIT: RequestOptions = { retryTimeoutMs: 30_000 };
/**
 * The duration of one long poll. A killed leader never replies; that is detected after this time
 * plus the slack.
 */
export const LONG_POLL_MS = 3_000;
export const SLACK_MS = 2_000;

export async function submitTask(
  connection: Connection,
  request: SubmitInput,
  options = SUBMIT,
): Promise<TaskReplies['submit']> {
  const reply = await connection
    .call(
      'task.submit',
      request.idempotencyKey === undefined
        ? { ...request, idempotencyKey: createRunKey() }
        : request,
      options,
    )
    .catch((error: unknown) => {
      // The outcome is unknown, so the task may exist. If we removed its marker file, no agent
      // could prove that it sees the task's directory, so the file stays.
      if (error instanceof MesozooError && !error.definite) keptMarkers.add(request.cwdMarker);
      throw error;
    });
  if (reply.keepsMarker) keptMarkers.add(request.cwdMarker);
  return reply;
}

/** Like `submitTask`. After an interrupt, the user learns whether the task may exist, and its key. */
export async function submitUnlessInterrupted(
  { connection, onInterrupt }: Pick<Context, 'connection' | 'onInterrupt'>,
  request: SubmitInput,
): Promise<TaskReplies['submit']> {
  const interrupted = new AbortController();
  const listener = onInterrupt((name) => interrupted.abort(new InterruptError(name)));
  try {
    return await submitTask(connection, request, { ...SUBMIT, signal: interrupted.signal });
  } finally {
    listener.stop();
  }
}

/**
 * The marker files that this process must not remove. `submit` puts a marker file into the working
 * directory, by which an agent proves that it sees the same directory. If a host has yet to look
 * for it when the command ends, the file stays, and the agent removes it.
 */
export const keptMarkers = new Set<string | undefined>();

/** Returns a random idempotency key. For a job it is the common prefix of the tasks' keys. */
export function createRunKey(): string {
  return `${AUTOMATIC_KEY_PREFIX}${Buffer.from(readRandomBytes(9)).toString('base64url')}`;
}

export async function killUnlessEnded(
  { call }: Connection,
  taskId: string,
  options: { readonly graceSeconds?: number } = {},
): Promise<void> {
  await call('task.kill', { ...options, taskId }).catch(ignoreCodes('TASK_ENDED'));
}

interface WaitOptions {
  /** Waits only for the first task to end, of at most `limits.tasksPerWait`. */
  readonly any?: boolean;
  readonly timeoutSeconds?: number | undefined;
  /** Called at most once. */
  onNoAnswer?(): void;
}

/** Like `waitForTasks`, and asks again for each report and set of labels that a reply had no room for. */
export async function waitForResults(
  connection: Connection,
  ids: readonly string[],
  options: WaitOptions,
): Promise<WaitReply> {
  const { clock } = connection.ports;
  const untilMs = clock.monotonicMs() + (options.timeoutSeconds ?? Number.POSITIVE_INFINITY) * 1000;
  const reply = await waitForTasks(connection, ids, options);
  const tasks = [...reply.tasks];
  for (const [at, { taskId, omitted }] of tasks.entries()) {
    if (omitted === undefined) continue;
    const timeoutSeconds = (untilMs - clock.monotonicMs()) / 1000;
    const single = await waitForTasks(connection, [taskId], { timeoutSeconds });
    if (!single.ended) return { ended: false, tasks };
    tasks[at] = single.tasks[0]!;
  }
  return { ended: reply.ended, tasks };
}

/** Long-polls. Keeps trying while no master leads, because tasks keep running then. */
export async function waitForTasks(
  connection: Connection,
  ids: readonly string[],
  { any = false, timeoutSeconds = Number.POSITIVE_INFINITY, onNoAnswer }: WaitOptions,
): Promise<WaitReply> {
  const { clock } = connection.ports;
  const untilMs = clock.monotonicMs() + timeoutSeconds * 1000;
  const tasks: TaskSummary[] = [];
  let ended = true;
  let hasWarned = false;
  const warnOnce = () => {
    if (!hasWarned) onNoAnswer?.();
    hasWarned = true;
  };
  for (let from = 0; from < ids.length; from += limits.tasksPerWait) {
    const taskIds = ids.slice(from, from + limits.tasksPerWait);
    const wait = (once: RequestOptions) => {
      const roundMs = Math.max(0, Math.min(LONG_POLL_MS, untilMs - clock.monotonicMs()));
      const request = { taskIds, any, timeoutSeconds: roundMs / 1000 };
      return connection.call('task.wait', request, { ...once, deadlineMs: roundMs + SLACK_MS });
    };
    let reply: WaitReply = { ended: false, tasks: [] };
    do {
      try {
        const timeoutMs = untilMs - clock.monotonicMs();
        reply = await poll(connection, wait, { timeoutMs, onNoAnswer: warnOnce });
      } catch (error) {
        // A transient error means that the time is up, and the last reply stands.
        if (!isTransient(error)) throw error;
      }
    } while (!reply.ended && clock.monotonicMs() < untilMs);
    tasks.push(...reply.tasks);
    ended &&= reply.ended;
  }
  return { ended, tasks };
}
