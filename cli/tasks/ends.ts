/** Reads the ends of tasks by position, so that no lost message can leave a gap. */

import type { Abortable } from '#actors/client/abort.ts';
import type { EndsReply, TaskEnd } from '#protocol/tasks/task-ends.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { isTransient, LONG_POLL_MS, RETRY_MS, SLACK_MS } from './requests.ts';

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
 * Keeps trying while no master answers, and calls `onNoAnswer` each time. Fails with
 * POSITION_EXPIRED, POSITION_INVALID, NO_HISTORY or NOT_FINALIZED.
 */
export async function readEnds(
  { request, subjects, ports }: Connection,
  page: PageRequest,
  { signal, onNoAnswer }: Abortable & { onNoAnswer?(): void } = {},
): Promise<EndsReply> {
  // The search for the oldest position reads the index of the whole history.
  const deadlineMs = page.after === 'oldest' ? OLDEST_DEADLINE_MS : LONG_POLL_MS + SLACK_MS;
  for (;;) {
    try {
      return await request<EndsReply>(subjects.task('ends'), page, {
        deadlineMs,
        retryTimeoutMs: 0,
        isLongRunning: true,
        signal,
      });
    } catch (error) {
      if (!isTransient(error)) throw error;
      onNoAnswer?.();
      await new Promise<void>((resolve) => ports.clock.after(RETRY_MS, resolve));
    }
  }
}
