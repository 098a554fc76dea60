/**
 * Requests to any endpoint for programs that await: a thin façade over Requests. It loads nothing of the sessions: the
 * command line waits for every file that it needs.
 */
import { decode, encode, type Form } from '../../protocol/core/codec.ts';
import { MesozooError } from '../../protocol/core/errors.ts';
import { limits } from '../../protocol/core/limits.ts';
import type { Ports } from '../ports/actor.ts';
import { type Outcome, Requests } from './requests.ts';

export interface RequestClient {
  /** Rejects with MesozooError: the other side's own, UNAVAILABLE when nobody listens, TIMEOUT. */
  ask(subject: string, request: object, options?: { deadlineMs?: number }): Promise<Answered>;
  close(): void;
}
export type Answered = Record<string, unknown>;

export function createRequestClient(ports: Ports, form: Form = 'msgpack'): RequestClient {
  const requests = new Requests(ports);
  return {
    ask: (subject, request, options = {}) =>
      new Promise((resolve, reject) => {
        const settle = (outcome: Outcome) => {
          if (outcome.kind === 'reply') resolve(outcome.value);
          else reject(failureOf(outcome, subject));
        };
        try {
          const deadlineMs = options.deadlineMs ?? limits.requestDeadlineMs;
          requests.ask(subject, encode(request, form), deadlineMs, settle);
        } catch (error) {
          reject(error);
        }
      }),
    close: () => requests.close(),
  };
}

function failureOf(outcome: Exclude<Outcome, { kind: 'reply' }>, subject: string): MesozooError {
  if (outcome.kind === 'error') return outcome.error;
  if (outcome.kind === 'noResponder')
    return new MesozooError('UNAVAILABLE', `nobody listens on ${subject}`);
  return new MesozooError('TIMEOUT', `no answer on ${subject}`);
}

/** Reads an event that was published in JSON or MessagePack. */
export function readEvent<Event>(payload: Uint8Array): Event {
  return decode(payload).value as Event;
}
