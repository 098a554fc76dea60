/**
 * Promise-based request client for any endpoint, a wrapper around RequestMultiplexer. It imports no
 * session code, because every imported module adds to the start-up time of the command line.
 */
import { decode, encode } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { CallName, CallReply, ExactRequest } from '#protocol/nats/calls.ts';
import type { Subjects } from '#protocol/nats/subjects.ts';
import type { TraceContext } from '#protocol/tasks/trace-context.ts';
import type { Ports } from '../ports/actor.ts';
import { type Abortable, awaitAbortable } from './abort.ts';
import { type Call, type Outcome, RequestMultiplexer } from './request-multiplexer.ts';

export interface SendOptions extends Abortable {
  readonly deadlineMs?: number;
  readonly trace?: TraceContext | undefined;
  /**
   * For a master's long reply without binary data. It travels as JSON and its strings are not
   * validated, because a new process is fast only in native code
   * (docs/design/actors.md#lists-with-fields).
   */
  readonly hasLongReply?: boolean | undefined;
}

export type Caller<Options> = <Name extends CallName, Field extends PropertyKey = never>(
  name: Name,
  request: ExactRequest<Name, Field>,
  options?: Options,
) => Promise<CallReply<Name>>;

export interface RequestClient {
  /**
   * Rejects with a MesozooError: the server's error, UNAVAILABLE if there are no responders, or
   * TIMEOUT. An abort rejects with the signal's reason.
   */
  readonly call: Caller<SendOptions>;
  close(): void;
}

export function createRequestClient(
  ports: Ports,
  subjects: Pick<Subjects, 'endpoint'>,
): RequestClient {
  const requests = new RequestMultiplexer(ports);
  return {
    call: (name, request, options = {}) => {
      const subject = subjects.endpoint(name);
      const { deadlineMs = limits.requestDeadlineMs, signal, trace, hasLongReply } = options;
      let call: Call | undefined;
      return awaitAbortable(
        signal,
        (resolve, reject) => {
          const settle = (outcome: Outcome) => {
            // Replies are not validated.
            if (outcome.kind === 'reply') resolve(outcome.value as never);
            else reject(toError(outcome, subject));
          };
          const payload = encode(request, hasLongReply ? 'json' : 'msgpack');
          const decodeReply = hasLongReply ? parseJson : decode;
          call = requests.request(subject, payload, deadlineMs, settle, trace, decodeReply);
        },
        () => call?.end(),
      );
    },
    close: () => requests.close(),
  };
}

function parseJson(payload: Uint8Array): { value: Record<string, unknown> } {
  return { value: JSON.parse(new TextDecoder().decode(payload)) };
}

export function toError(
  outcome: Exclude<Outcome, { kind: 'reply' }>,
  subject: string,
): MesozooError {
  if (outcome.kind === 'error') return outcome.error;
  if (outcome.kind === 'noResponder')
    return new MesozooError('UNAVAILABLE', `no responders on ${subject}`);
  return new MesozooError('TIMEOUT', `request to ${subject} timed out`);
}

/** Decodes an event that was published as JSON or MessagePack. */
export function decodeEvent<Event>(payload: Uint8Array): Event {
  return decode(payload).value as Event;
}
