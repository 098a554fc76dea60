/** The requests of `mesozoo service` and `mesozoo config`, which continue after a change of leader. */
import type { z } from 'zod';
import { MesozooError } from '#protocol/core/errors.ts';
import type { EndpointName, MasterReply, masterEndpoints } from '#protocol/nats/endpoints.ts';
import type { ServiceStatus } from '#protocol/services/service-views.ts';
import type { RequestOptions } from '#runtime/nats/client-connection.ts';
import type { Context } from '../core/context.ts';
import { signalToExitCode } from '../core/exit-codes.ts';

type RequestInput<Name extends EndpointName> = z.input<(typeof masterEndpoints)[Name]['request']>;

const POLL_INTERVAL_MS = 250;
const FAILOVER_TIMEOUT_MS = 30_000;
/** Long enough for a cluster restart. */
const OUTAGE_TIMEOUT_MS = 120_000;
const transientCodes = [
  'UNAVAILABLE',
  'NOT_LEADER',
  'TIMEOUT',
  'CONNECTION_LOST',
  'TOO_MANY_REQUESTS',
];

/** By default the request is repeated after a timeout, so it must be idempotent. */
export function send<Name extends EndpointName>(
  { connection }: Context,
  name: Name,
  request: RequestInput<Name>,
  options: RequestOptions = { idempotent: true, retryTimeoutMs: FAILOVER_TIMEOUT_MS },
): Promise<MasterReply<Name>> {
  return connection.request(connection.subjects.endpoint(name), request as object, options);
}

/** Yields the service's status until the service no longer exists. Throws once `signal` is aborted. */
export async function* pollStatus(
  context: Context,
  request: RequestInput<'service.status'>,
  signal: AbortSignal,
): AsyncGenerator<ServiceStatus> {
  const { clock } = context.connection.ports;
  let failingSinceMs: number | undefined;
  for (;;) {
    signal.throwIfAborted();
    try {
      // The connection's own retries would keep the process alive after Ctrl-C.
      yield await send(context, 'service.status', request, {
        retryTimeoutMs: 0,
        isLongRunning: true,
      });
      failingSinceMs = undefined;
    } catch (error) {
      if (signal.aborted || !(error instanceof MesozooError)) throw error;
      if (error.code === 'NO_SERVICE') return;
      if (!transientCodes.includes(error.code)) throw error;
      if (failingSinceMs === undefined) context.report('mesozoo: no master answers; still trying');
      failingSinceMs ??= clock.monotonicMs();
      if (clock.monotonicMs() - failingSinceMs > OUTAGE_TIMEOUT_MS) throw error;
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
