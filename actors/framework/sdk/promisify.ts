/** Turns the calls of a Scheduler into abortable promises. */
import type { MesozooError } from '#protocol/core/errors.ts';
import { awaitAbortable, awaitWrite } from '../../client/abort.ts';

type Call<Reply> = (
  callback: (result: { ok: true; reply: Reply } | { ok: false; error: MesozooError }) => void,
) => void;

/** `onAccepted` also runs if the master accepts a call that has been aborted meanwhile. */
export function promisify<Reply>(
  signal: AbortSignal | undefined,
  call: Call<Reply>,
  onAccepted?: () => void,
) {
  return awaitWrite<Reply>(signal, (resolve, reject) =>
    call((result) => {
      if (!result.ok) return reject(result.error);
      onAccepted?.();
      resolve(result.reply);
    }),
  );
}

/** For a call that changes nothing. */
export function promisifyRead<Reply>(signal: AbortSignal | undefined, call: Call<Reply>) {
  return awaitAbortable<Reply>(signal, (resolve, reject) =>
    call((result) => (result.ok ? resolve(result.reply) : reject(result.error))),
  );
}
