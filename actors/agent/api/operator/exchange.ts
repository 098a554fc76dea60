/**
 * One request to `/api/v1`, and its content negotiation. Unlike Mesos' other APIs this one streams
 * in both directions, with two extra headers.
 */

import type { HttpReply, HttpRequest, HttpResponse } from '#actors/ports/actor.ts';
import { accepts, expecting, messageResponse } from '#actors/shared/http/calls.ts';
import { methodNotAllowed, textResponse } from '#actors/shared/http/responses.ts';
import {
  isMediaType,
  JSON_TYPE,
  type MediaType,
  PROTOBUF_TYPE,
  RECORDIO_TYPE,
} from '#protocol/mesos/codec/codec.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';
import type { AgentContext } from '../context/context.ts';

const EITHER = `${JSON_TYPE} or ${PROTOBUF_TYPE}`;

export type Call = Mesos<'agent.Call'>;

export interface MediaTypes {
  readonly callType: MediaType;
  readonly responseType: MediaType;
  /** The client accepts only a RecordIO stream. */
  readonly wantsRecords: boolean;
}

export interface Exchange extends MediaTypes {
  readonly context: AgentContext;
  readonly request: HttpRequest;
  readonly reply: HttpReply;
}

/** Each handler receives a validated call and replies once. */
export type CallHandlers = {
  readonly [Type in Mesos<'agent.Call.Type'>]?: (exchange: Exchange, call: Call) => void;
};

export function respond(
  { reply, responseType }: Exchange,
  response: Mesos<'agent.Response'>,
): void {
  reply(messageResponse('agent.Response', response, responseType));
}

/** Returns the negotiated media types, or the error response. */
export function negotiateMediaTypes({ method, headers }: HttpRequest): MediaTypes | HttpResponse {
  if (method !== 'POST') return methodNotAllowed(['POST'], method);
  const callType = parseCallType(headers.get('content-type'), headers.get('message-content-type'));
  if (typeof callType !== 'string') return callType;
  const choose = (name: string) =>
    ([JSON_TYPE, PROTOBUF_TYPE] as const).find((type) => accepts(headers.get(name), type));
  // mesos-go sends two Accept headers and relies on Mesos reading only the last.
  const isStream = headers.has('message-accept') && headers.get('accept')?.endsWith(RECORDIO_TYPE);
  const whole = isStream ? undefined : choose('accept');
  if (whole !== undefined)
    return headers.has('message-accept')
      ? textResponse(406, "Expecting 'Message-Accept' to be not set for non-streaming responses")
      : { callType, responseType: whole, wantsRecords: false };
  if (!accepts(headers.get('accept'), RECORDIO_TYPE))
    return textResponse(406, `Expecting 'Accept' to allow ${EITHER} or ${RECORDIO_TYPE}`);
  const responseType = choose('message-accept');
  if (responseType === undefined)
    return textResponse(406, `Expecting 'Message-Accept' to allow ${EITHER}`);
  return { callType, responseType, wantsRecords: true };
}

function parseCallType(
  outer: string | undefined,
  inner: string | undefined,
): MediaType | HttpResponse {
  if (outer === undefined) return textResponse(400, expecting('Content-Type'));
  if (isMediaType(outer))
    return inner === undefined
      ? outer
      : textResponse(
          415,
          "Expecting 'Message-Content-Type' to be not set for non-streaming requests",
        );
  if (outer !== RECORDIO_TYPE)
    return textResponse(415, `Expecting 'Content-Type' of ${EITHER} or ${RECORDIO_TYPE}`);
  if (inner === undefined)
    return textResponse(400, "Expecting 'Message-Content-Type' to be set for streaming requests");
  return isMediaType(inner)
    ? inner
    : textResponse(415, `Expecting 'Message-Content-Type' of ${EITHER}`);
}
