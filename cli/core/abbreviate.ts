/** Rewrites the ids in a master's message as task numbers and agent names, which it looks up over NATS. */

import type { TaskView } from '../../protocol/tasks/task-views.ts';
import { Abbreviator } from '../../protocol/tasks/text/abbreviate.ts';
import type { Connection } from '../../runtime/nats/client-connection.ts';
import { orUndefined } from './cluster-status.ts';

/** The lookup is cosmetic, so it must not delay the message for long. */
const LOOKUP = { deadlineMs: 1_000, retryTimeoutMs: 0 };

export function createAbbreviator(connection: Connection): Abbreviator {
  return new Abbreviator((taskId) =>
    orUndefined(connection.request<TaskView>(connection.subjects.task('get'), { taskId }, LOOKUP)),
  );
}

/** Replaces task ids by `12 (report)` and TASK_RUNNING by `running`. An id that cannot be looked up stays. */
export function abbreviateTaskIds(connection: Connection, text: string): Promise<string> {
  return createAbbreviator(connection).replaceTaskIds(text);
}

/** Like `abbreviateTaskIds`, and also replaces agent ids by agent names. */
export function abbreviateIds(connection: Connection, text: string): Promise<string> {
  return createAbbreviator(connection).replaceIds(text);
}
