/** Rewrites the ids in a master's message as task numbers and agent names, which it looks up over NATS. */

import { ignoreFailure } from '#protocol/core/errors.ts';
import {
  type KnownTasks,
  listTaskIds,
  replaceIds,
  replaceTaskIds,
} from '#protocol/tasks/text/abbreviate.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';

/** The lookup is cosmetic, so it must not delay the message for long. */
const LOOKUP = { deadlineMs: 1_000, retryTimeoutMs: 0 };

/** Looks up the tasks that the text names. */
export function lookUpTasks(connection: Connection, text: string): Promise<KnownTasks> {
  const lookUp = (taskId: string) =>
    connection.call('task.get', { taskId }, LOOKUP).catch(ignoreFailure);
  return Promise.all(listTaskIds(text).map(lookUp));
}

/** Replaces task ids by `12 (report)` and TASK_RUNNING by `running`. An id that cannot be looked up stays. */
export async function abbreviateTaskIds(connection: Connection, text: string): Promise<string> {
  return replaceTaskIds(text, await lookUpTasks(connection, text));
}

/** Like `abbreviateTaskIds`, and also replaces agent ids by agent names. */
export async function abbreviateIds(connection: Connection, text: string): Promise<string> {
  return replaceIds(text, await lookUpTasks(connection, text));
}
