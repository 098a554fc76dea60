/** Reads the ends of tasks by position, so that no lost message can leave a gap. */

import type { EndsReply, TaskEnd } from '#protocol/tasks/task-ends.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { type PollOptions, poll } from '#runtime/nats/poll.ts';
import { LONG_POLL_MS, SLACK_MS } from './requests.ts';

const OLDEST_DEADLINE_MS = 30_000;

interface PageRequest {
  /** A position, `now` or `oldest`. */
  readonly after: string;
  readonly timeoutSeconds: number;
  readonly owner?: string | undefined;
}

/** Reads the first page at once, and each further one when the caller has taken all ends. */
export function followEnds(
  after: string,
  readPage: (page: PageRequest) => Promise<EndsReply>,
): AsyncIterable<TaskEnd> {
  // The first request does not wait: repeating it later would move "now".
  const first = readPage({ after, timeoutSeconds: 0 });
  // The loop reports the error, but may start only after it.
  first.catch(() => undefined);
  return (async function* () {
    let page = await first;
    for (;;) {
      yield* page.ends;
      page = await readPage({ after: page.position, timeoutSeconds: LONG_POLL_MS / 1000 });
    }
  })();
}

/**
 * Keeps trying while no master answers. Fails with POSITION_EXPIRED, POSITION_INVALID or NO_HISTORY.
 */
export function readEnds(
  connection: Connection,
  page: PageRequest,
  options?: PollOptions,
): Promise<EndsReply> {
  // The search for the oldest position reads the index of the whole history.
  const deadlineMs = page.after === 'oldest' ? OLDEST_DEADLINE_MS : LONG_POLL_MS + SLACK_MS;
  return poll(
    connection,
    (once) => connection.call('task.ends', page, { ...once, deadlineMs }),
    options,
  );
}
