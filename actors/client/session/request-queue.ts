/**
 * What the read queue and the write queue share: their view of the session, and the classification
 * of errors.
 */
import type { ErrorCode, MesozooError } from '#protocol/core/errors.ts';
import type { ZnodeRequestName } from '#protocol/znodes/znode-api.ts';
import type { Logger } from '../../ports/actor.ts';
import type { Result } from '../contract.ts';
import type { RequestMultiplexer } from '../request-multiplexer.ts';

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

export const RETRY_MIN_MS = 100;
/** Limits the load that one session puts on its owner. Further reads wait in the client. */
export const READS_IN_FLIGHT_MAX = 256;

/** 1×, 2×, then 4× the base. */
export function backoffMs(baseMs: number, attempts: number): number {
  return baseMs * Math.min(4, 2 ** Math.max(0, attempts - 1));
}
