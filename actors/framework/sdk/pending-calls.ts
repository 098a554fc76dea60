/**
 * Tracks the pending calls of one subscription. Each is settled exactly once, with the master's
 * reply or an error.
 */
import { MesozooError } from '#protocol/core/errors.ts';
import type { Call, Outcome, RequestMultiplexer } from '../../client/request-multiplexer.ts';

export type Settle = (
  result: { ok: true; reply: object } | { ok: false; error: MesozooError },
) => void;

export class PendingCalls {
  private readonly requests: RequestMultiplexer;
  private readonly open = new Map<Settle, Call>();

  constructor(requests: RequestMultiplexer) {
    this.requests = requests;
  }

  /**
   * Calls `settle` once with the result, then `settled` with the raw outcome. If the message is too
   * large, throws the transport's error and calls neither.
   */
  send(
    subject: string,
    payload: Uint8Array,
    deadlineMs: number,
    settle: Settle,
    settled: (outcome: Outcome) => void,
  ): void {
    const once: Settle = (result) => settle(result);
    const call = this.requests.open(
      (outcome) => {
        // The call was already failed by `failAll`.
        if (!this.open.delete(once)) return;
        once(toResult(outcome, subject));
        settled(outcome);
      },
      { deadlineMs },
    );
    try {
      call.send(subject, payload);
    } catch (error) {
      call.end();
      throw error;
    }
    this.open.set(once, call);
  }

  /** Fails all pending calls with the same error. */
  failAll(error: MesozooError): void {
    const waiting = [...this.open];
    this.open.clear();
    for (const [, call] of waiting) call.end();
    for (const [settle] of waiting) settle({ ok: false, error });
  }
}

function toResult(outcome: Outcome, subject: string): Parameters<Settle>[0] {
  switch (outcome.kind) {
    case 'reply':
      return { ok: true, reply: outcome.value };
    case 'error':
      return { ok: false, error: outcome.error };
    case 'noResponder':
      return {
        ok: false,
        error: new MesozooError(
          'UNAVAILABLE',
          `there is no leading master: no responders on ${subject}`,
        ),
      };
    case 'timeout':
      return { ok: false, error: new MesozooError('TIMEOUT', `request to ${subject} timed out`) };
  }
}
