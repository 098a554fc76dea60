/**
 * Decodes and validates the messages that a session receives. Code behind this boundary trusts the
 * types.
 */

import { z } from 'zod';
import { decode } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { SessionEvent, SessionReplies } from '#protocol/znodes/znode-api.ts';
import type { Outcome } from '../request-multiplexer.ts';

const nonNegativeInt = z.int().min(0);

// Unknown fields are allowed, because the coords may run a newer version.
const sessionEvent = z.union([
  z.object({
    event: z.enum(['created', 'deleted', 'dataChanged', 'childrenChanged']),
    sessionId: z.string(),
    path: z.string(),
    zxid: nonNegativeInt,
    number: nonNegativeInt.optional(),
  }),
  z.object({ event: z.enum(['expired', 'moved']), sessionId: z.string() }),
]);

const openReply = z.object({
  sessionId: z.string().min(1),
  password: z.string(),
  timeoutMs: z.int().min(1),
  /** An opaque subject prefix. */
  ownerSubject: z.string().min(1),
  member: nonNegativeInt,
  incarnation: nonNegativeInt,
  number: nonNegativeInt,
  events: nonNegativeInt.optional(),
  reportIntervalMs: nonNegativeInt,
});

/** Throws MesozooError BAD_REQUEST. */
export function decodeSessionEvent(payload: Uint8Array): SessionEvent {
  const parsed = sessionEvent.safeParse(decode(payload).value);
  if (!parsed.success)
    throw new MesozooError('BAD_REQUEST', 'invalid session event', { cause: parsed.error });
  return parsed.data as SessionEvent;
}

/** Returns undefined if the value is not a valid reply to `open`. */
export function parseOpenReply(value: Record<string, unknown>): SessionReplies['open'] | undefined {
  const parsed = openReply.safeParse(value);
  return parsed.success ? (parsed.data as SessionReplies['open']) : undefined;
}

export function toError(outcome: Exclude<Outcome, { kind: 'reply' }>): MesozooError {
  if (outcome.kind === 'error') return outcome.error;
  if (outcome.kind === 'noResponder')
    return new MesozooError('UNAVAILABLE', 'no coord is accepting sessions');
  return new MesozooError('TIMEOUT', 'no coord responded');
}

export function undecodableReply(): Exclude<Outcome, { kind: 'reply' }> {
  const error = new MesozooError('INTERNAL', 'the reply to the session request cannot be decoded');
  return { kind: 'error', error };
}
