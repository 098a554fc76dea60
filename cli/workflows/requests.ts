/** The requests for runs that the command line and the library share. */

import { IndefiniteError } from '#protocol/core/errors.ts';
import type { CallRequest } from '#protocol/nats/calls.ts';
import type { RunSummary } from '#protocol/workflows/run-views.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { pages } from '#runtime/nats/pages.ts';
import { createRunKey, LONG_POLL_MS, SLACK_MS, SUBMIT } from '../tasks/requests.ts';

const SEND_TIMEOUT_SECONDS = 60;

/**
 * Resolves when the event has been applied. Rejects with an indefinite TIMEOUT, which has the
 * event's key, if the event is stored and still waits.
 */
export async function sendEvent(
  connection: Connection,
  request: CallRequest<'workflow.send'>,
): Promise<{ readonly isTaken: boolean; readonly run: RunSummary }> {
  const { idempotencyKey = createRunKey(), timeoutSeconds = SEND_TIMEOUT_SECONDS } = request;
  const { clock } = connection.ports;
  const untilMs = clock.monotonicMs() + timeoutSeconds * 1000;
  for (;;) {
    const roundMs = Math.max(0, Math.min(LONG_POLL_MS, untilMs - clock.monotonicMs()));
    const { outcome, run } = await connection.call(
      'workflow.send',
      { ...request, idempotencyKey, timeoutSeconds: roundMs / 1000 },
      { ...SUBMIT, deadlineMs: roundMs + SLACK_MS },
    );
    if (outcome !== 'queued') return { isTaken: outcome === 'taken', run };
    if (run.status === 'active' && clock.monotonicMs() < untilMs) continue;
    const cause = run.status === 'active' ? 'no worker has applied it' : `the run is ${run.status}`;
    throw new IndefiniteError(
      'TIMEOUT',
      `the event ${request.event.type} is stored, and waits because ${cause}: see "mesozoo explain ${run.number}"`,
      { idempotencyKey },
    );
  }
}

/** Yields the matching runs, the newest first. */
export async function* listRuns(
  connection: Pick<Connection, 'call'>,
  filter: Omit<CallRequest<'workflow.list'>, 'before'>,
): AsyncGenerator<RunSummary> {
  for await (const { runs } of pages(connection, 'workflow.list', { limit: 1000, ...filter }))
    yield* runs;
}
