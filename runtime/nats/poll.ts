import type { Abortable } from '#actors/client/abort.ts';
import { isTransient } from '#protocol/core/errors.ts';
import type { Connection, RequestOptions } from './client-connection.ts';

export interface PollOptions extends Abortable {
  /** After this time, the last transient error is thrown. By default there is no limit. */
  readonly timeoutMs?: number;
  /** Called after the first attempt, if that fails. */
  onNoAnswer?(): void;
}

const RETRY_MS = 250;

/**
 * Repeats a read until a master answers, so it outlasts a failover. `read` passes its argument to
 * `call`. Unlike the retries of `call`, a lost reply does not make a later error indefinite.
 */
export async function poll<Reply>(
  { ports: { clock } }: Connection,
  read: (once: RequestOptions) => Promise<Reply>,
  { timeoutMs = Number.POSITIVE_INFINITY, signal, onNoAnswer }: PollOptions = {},
): Promise<Reply> {
  const untilMs = clock.monotonicMs() + timeoutMs;
  for (let isFirst = true; ; isFirst = false) {
    signal?.throwIfAborted();
    try {
      return await read({ retryTimeoutMs: 0, isLongRunning: true, signal });
    } catch (error) {
      signal?.throwIfAborted();
      if (!isTransient(error)) throw error;
      if (isFirst) onNoAnswer?.();
      await new Promise<void>((resolve) => clock.after(RETRY_MS, resolve));
      if (clock.monotonicMs() >= untilMs) throw error;
    }
  }
}
