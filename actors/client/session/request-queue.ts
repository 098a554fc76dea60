/**
 * What the read queue and the write queue share: their view of the session, the classification of
 * errors, and the resending of a request.
 */
import type { ErrorCode, MesozooError } from '#protocol/core/errors.ts';
import type { ZnodeRequestName } from '#protocol/znodes/znode-api.ts';
import type { Logger } from '../../ports/actor.ts';
import type { Result } from '../contract.ts';
import type { Call, Outcome, RequestMultiplexer } from '../request-multiplexer.ts';

export type Settle = (result: Result<Record<string, unknown>>) => void;

/** The session as a request queue sees it. */
export interface QueueSession {
  readonly requests: RequestMultiplexer;
  readonly log: Logger;
  readonly resendMs: number;
  readonly payloadBytesMax: number;
  nowMs(): number;
  /** Returns the owner's subject for a request, or undefined while the session is not attached. */
  subject(name: ZnodeRequestName): string | undefined;
  /** Encodes a request with the session id and the write number. */
  encode(name: ZnodeRequestName, request: object, number?: number): Uint8Array;
  /** Called for each reply from the owner, before the result is delivered. */
  onReply(value?: Record<string, unknown>): void;
  /** Called when the owner is gone, no longer owns the session, or reports it as expired. */
  onOwnerLost(reason: string): void;
}

const sessionGoneErrors: ReadonlySet<ErrorCode> = new Set(['SESSION_MOVED', 'SESSION_EXPIRED']);

export function isSessionGone(error: MesozooError): boolean {
  return sessionGoneErrors.has(error.code);
}

const RETRY_MIN_MS = 100;
/** Limits the load that one session puts on its owner. Further reads wait in the client. */
export const READS_IN_FLIGHT_MAX = 256;

/** The copies of one request that went to the current owner. They share one call. */
export class Transmission {
  /** When the first copy was sent. */
  sentAtMs = 0;
  retryAtMs = 0;
  private attempts = 0;
  private call: Call | undefined;

  send(
    session: QueueSession,
    subject: string,
    payload: Uint8Array,
    receive: (outcome: Outcome) => void,
  ): void {
    const nowMs = session.nowMs();
    if (this.call === undefined) {
      this.sentAtMs = nowMs;
      this.call = session.requests.open(receive, { expectMore: true });
    }
    this.attempts += 1;
    this.retryAtMs = nowMs + backoffMs(session.resendMs, this.attempts);
    this.call.send(subject, payload);
  }

  /** After a transient error, the next copy is due sooner than after silence. */
  retrySoon(nowMs: number): void {
    this.retryAtMs = nowMs + backoffMs(RETRY_MIN_MS, this.attempts);
  }

  /** Ignores all further replies. The next copy counts as the first. */
  end(): void {
    this.call?.end();
    this.call = undefined;
    this.attempts = 0;
  }
}

/** 1×, 2×, then 4× the base. */
export function backoffMs(baseMs: number, attempts: number): number {
  return baseMs * Math.min(4, 2 ** Math.max(0, attempts - 1));
}
