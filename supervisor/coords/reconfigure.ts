/** Sends a reconfiguration request to the quorum, retrying after transient errors. */

import { type ErrorCode, MesozooError } from '#protocol/core/errors.ts';
import type { ZnodeRequest } from '#protocol/znodes/znode-api.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { type ConfiguredCoord, decodeConfiguration } from './members.ts';

export interface RetryPolicy {
  /** The monotonic time after which no retry is made. */
  readonly deadlineMs: number;
  /**
   * Definite errors that are worth a retry. Retrying is safe, because the request is idempotent.
   */
  readonly retryableCodes: readonly ErrorCode[];
}

const DEADLINE_MS = 12_000;
const RETRY_DELAY_MS = 300;

/**
 * Resolves with the new members. It rejects with a definite error only if none of the attempts can
 * have taken effect.
 */
export async function reconfigure(
  connection: Connection,
  change: Pick<ZnodeRequest<'reconfig'>, 'joining' | 'leaving'>,
  { deadlineMs, retryableCodes }: RetryPolicy,
): Promise<ConfiguredCoord[]> {
  const { clock } = connection.ports;
  let indefiniteError: MesozooError | undefined;
  for (;;) {
    try {
      const reply = await connection.call('znode.reconfig', change, { deadlineMs: DEADLINE_MS });
      return decodeConfiguration(reply);
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      if (!error.definite) indefiniteError = error;
      const isRetryable = !error.definite || retryableCodes.includes(error.code);
      if (!isRetryable || clock.monotonicMs() + RETRY_DELAY_MS > deadlineMs)
        throw indefiniteError ?? error;
    }
    await new Promise<void>((resolve) => clock.after(RETRY_DELAY_MS, resolve));
  }
}
