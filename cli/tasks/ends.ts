/** Reads the ends of tasks by position, so that no lost message can leave a gap. */

import type { EndsReply, TaskEnd } from '#protocol/tasks/task-ends.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { isTransient, LONG_POLL_MS, RETRY_MS, SLACK_MS } from './requests.ts';

const OLDEST_DEADLINE_MS = 30_000;

export interface FollowEndsOptions {
  /** A position, `now` or `oldest`. */
  readonly after: string;
  readonly owner?: string | undefined;
  /** Called for each request that fails and is repeated. */
  onNoAnswer?(): void;
}

/**
 * Sends the first request at once, and each further one when the caller has taken all ends. Keeps
 * trying while no master answers. Fails with POSITION_EXPIRED, POSITION_INVALID, NO_HISTORY or
 * NOT_FINALIZED, or when `request` is aborted.
 */
export function followEnds(
  connection: Connection,
  options: FollowEndsOptions,
): AsyncIterable<TaskEnd> {
  // The first request does not wait: repeating it later would move "now".
  const first = readPage(connection, options, 0);
  // The loop reports the error, but may start only after it.
  first.catch(() => undefined);
  return (async function* () {
    let page = await first;
    for (;;) {
      yield* page.ends;
      page = await readPage(connection, { ...options, after: page.position }, LONG_POLL_MS);
    }
  })();
}

async function readPage(
  { request, subjects, ports }: Connection,
  { after, owner, onNoAnswer }: FollowEndsOptions,
  waitMs: number,
): Promise<EndsReply> {
  // The search for the oldest position reads the index of the whole history.
  const deadlineMs = after === 'oldest' ? OLDEST_DEADLINE_MS : LONG_POLL_MS + SLACK_MS;
  for (;;) {
    try {
      return await request<EndsReply>(
        subjects.task('ends'),
        { after, owner, timeoutSeconds: waitMs / 1000 },
        { deadlineMs, retryTimeoutMs: 0, isLongRunning: true },
      );
    } catch (error) {
      if (!isTransient(error)) throw error;
      onNoAnswer?.();
      await new Promise<void>((resolve) => ports.clock.after(RETRY_MS, resolve));
    }
  }
}
