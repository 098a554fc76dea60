/** The requests of `mesozoo service` and `mesozoo config`, which continue after a change of leader. */

import { MesozooError } from '#protocol/core/errors.ts';
import type { CallName, CallReply, CallRequest, ExactRequest } from '#protocol/nats/calls.ts';
import type { ServiceStatus } from '#protocol/services/service-views.ts';
import type { RequestOptions } from '#runtime/nats/client-connection.ts';
import { poll } from '#runtime/nats/poll.ts';
import type { Context } from '../core/context.ts';
import { signalToExitCode } from '../core/exit-codes.ts';

const POLL_INTERVAL_MS = 250;
const FAILOVER_TIMEOUT_MS = 30_000;
/** Long enough for a cluster restart. */
const OUTAGE_TIMEOUT_MS = 120_000;

/** `Connection.call`, with enough patience for an election. */
export function send<Name extends CallName, Field extends PropertyKey = never>(
  { connection }: Context,
  name: Name,
  request: ExactRequest<Name, Field>,
  options?: RequestOptions,
): Promise<CallReply<Name>> {
  return connection.call<Name>(name, request, { retryTimeoutMs: FAILOVER_TIMEOUT_MS, ...options });
}

/** Yields the service's status until the service no longer exists. Throws once `signal` is aborted. */
export async function* pollStatus(
  context: Context,
  request: CallRequest<'service.status'>,
  signal: AbortSignal,
): AsyncGenerator<ServiceStatus> {
  const { connection } = context;
  const { clock } = connection.ports;
  const onNoAnswer = () => context.report('mesozoo: no master answers; still trying');
  const options = { timeoutMs: OUTAGE_TIMEOUT_MS, signal, onNoAnswer };
  for (;;) {
    try {
      yield await poll(
        connection,
        (once) => connection.call('service.status', request, once),
        options,
      );
    } catch (error) {
      if (error instanceof MesozooError && error.code === 'NO_SERVICE') return;
      throw error;
    }
    await new Promise<void>((resolve) => clock.after(POLL_INTERVAL_MS, resolve));
  }
}

/** Resolves with the exit code of `run`. At Ctrl-C, it aborts `run` and prints `notice` instead. */
export async function runUntilInterrupt(
  context: Context,
  notice: string | undefined,
  run: (signal: AbortSignal) => Promise<number>,
): Promise<number> {
  const running = new AbortController();
  const interrupted = Promise.withResolvers<number>();
  const interrupts = context.onInterrupt((signal) => {
    if (notice !== undefined) context.report(`mesozoo: ${notice}`);
    interrupted.resolve(signalToExitCode(signal));
  });
  try {
    return await Promise.race([run(running.signal), interrupted.promise]);
  } finally {
    interrupts.stop();
    running.abort();
  }
}
