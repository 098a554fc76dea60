/** One request to `/api/v1`. Unlike Mesos' other APIs this one has streams both ways, and two more headers for them. */
import {
  isMediaType,
  JSON_TYPE,
  type MediaType,
  PROTOBUF_TYPE,
  RECORDIO_TYPE,
} from '../../../../protocol/mesos/codec/codec.ts';
import type { Mesos } from '../../../../protocol/mesos/messages.ts';
import type { HttpAnswer, HttpReply, HttpRequest } from '../../../ports/actor.ts';
import { methodNotAllowed, textAnswer } from '../../../shared/http/answers.ts';
import { accepts, expecting, messageAnswer } from '../../../shared/http/calls.ts';
import type { AgentContext } from '../contract.ts';

const EITHER = `${JSON_TYPE} or ${PROTOBUF_TYPE}`;

export type Call = Mesos<'agent.Call'>;

export interface MediaTypes {
  readonly callType: MediaType;
  readonly answerType: MediaType;
  /** It accepts nothing but a stream. */
  readonly wantsRecords: boolean;
}

export interface Exchange extends MediaTypes {
  readonly context: AgentContext;
  readonly request: HttpRequest;
  readonly reply: HttpReply;
}

/** Each gets a call that is valid, and answers it once. */
export type CallHandlers = {
  readonly [Type in Mesos<'agent.Call.Type'>]?: (exchange: Exchange, call: Call) => void;
};

export function respond({ reply, answerType }: Exchange, response: Mesos<'agent.Response'>): void {
  reply(messageAnswer('agent.Response', response, answerType));
}

/** Or the refusal of the request. */
export function mediaTypesOf({ method, headers }: HttpRequest): MediaTypes | HttpAnswer {
  if (method !== 'POST') return methodNotAllowed(['POST'], method);
  const callType = callTypeOf(headers.get('content-type'), headers.get('message-content-type'));
  if (typeof callType !== 'string') return callType;
  const choose = (name: string) =>
    ([JSON_TYPE, PROTOBUF_TYPE] as const).find((type) => accepts(headers.get(name), type));
  // mesos-go sends two lines of Accept, and counts on Mesos reading only the last.
  const isStream = headers.has('message-accept') && headers.get('accept')?.endsWith(RECORDIO_TYPE);
  const whole = isStream ? undefined : choose('accept');
  if (whole !== undefined)
    return headers.has('message-accept')
      ? textAnswer(406, "Expecting 'Message-Accept' to be not set for non-streaming responses")
      : { callType, answerType: whole, wantsRecords: false };
  if (!accepts(headers.get('accept'), RECORDIO_TYPE))
    return textAnswer(406, `Expecting 'Accept' to allow ${EITHER} or ${RECORDIO_TYPE}`);
  const answerType = choose('message-accept');
  if (answerType === undefined)
    return textAnswer(406, `Expecting 'Message-Accept' to allow ${EITHER}`);
  return { callType, answerType, wantsRecords: true };
}

function callTypeOf(outer: string | undefined, inner: string | undefined): MediaType | HttpAnswer {
  if (outer === undefined) return textAnswer(400, expecting('Content-Type'));
  if (isMediaType(outer))
    return inner === undefined
      ? outer
      : textAnswer(
          415,
          "Expecting 'Message-Content-Type' to be not set for non-streaming requests",
        );
  if (outer !== RECORDIO_TYPE)
    return textAnswer(415, `Expecting 'Content-Type' of ${EITHER} or ${RECORDIO_TYPE}`);
  if (inner === undefined)
    return textAnswer(400, "Expecting 'Message-Content-Type' to be set for streaming requests");
  return isMediaType(inner)
    ? inner
    : textAnswer(415, `Expecting 'Message-Content-Type' of ${EITHER}`);
}
