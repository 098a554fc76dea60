/** Reads a call to one of Mesos' four APIs from a request, with the statuses and texts by which Mesos refuses one. */
import {
  decodeMessage,
  encodeMessage,
  isMediaType,
  JSON_TYPE,
  type MediaType,
  PROTOBUF_TYPE,
} from '../../../protocol/mesos/codec/codec.ts';
import type { Mesos, MessageName } from '../../../protocol/mesos/messages.ts';
import type { HttpAnswer, HttpRequest } from '../../ports/actor.ts';
import { methodNotAllowed, textAnswer } from './answers.ts';

export type CallName = `${'scheduler' | 'executor' | 'master' | 'agent'}.Call`;

type Reply = (answer: HttpAnswer) => void;

/** Undefined where it has answered with 405, 415 or 400. The call fits the schema; whether it has a type is not looked at. */
export function readCall<Name extends CallName>(
  name: Name,
  { method, headers, body }: HttpRequest,
  reply: Reply,
): Mesos<Name> | undefined {
  const contentType = headers.get('content-type');
  if (method !== 'POST') reply(methodNotAllowed(['POST'], method));
  else if (contentType === undefined) reply(textAnswer(400, expecting('Content-Type')));
  else if (!isMediaType(contentType))
    reply(textAnswer(415, `Expecting 'Content-Type' of ${JSON_TYPE} or ${PROTOBUF_TYPE}`));
  else {
    try {
      return decodeMessage(name, body, contentType);
    } catch (error) {
      reply(textAnswer(400, (error as Error).message));
    }
  }
  return undefined;
}

/** The form of the answer: JSON where both will do. Undefined where it has answered with 406. */
export function acceptedType({ headers }: HttpRequest, reply: Reply): MediaType | undefined {
  const accept = headers.get('accept');
  if (accepts(accept, JSON_TYPE)) return JSON_TYPE;
  if (accepts(accept, PROTOBUF_TYPE)) return PROTOBUF_TYPE;
  reply(textAnswer(406, `Expecting 'Accept' to allow '${PROTOBUF_TYPE}' or '${JSON_TYPE}'`));
  return undefined;
}

/** By the value of `Accept` or `Message-Accept`; without one everything is. The narrowest range decides, and of `q` only 0 counts. */
export function accepts(header: string | undefined, type: string): boolean {
  if (header === undefined) return true;
  const ranges = header
    .toLowerCase()
    .replace(/\s/g, '')
    .split(',')
    .map((range) => range.split(';'));
  for (const name of [type, type.replace(/\/.*/, '/*'), '*/*']) {
    const range = ranges.find(([first]) => first === name);
    if (range === undefined) continue;
    return Number(range.find((part) => part.startsWith('q='))?.slice(2) ?? 1) > 0;
  }
  return false;
}

export const expecting = (field: string): string => `Expecting '${field}' to be present`;

/** 400: `Failed to validate scheduler::Call: …`. */
export function invalidCall(name: CallName, why: string): HttpAnswer {
  return textAnswer(400, `Failed to validate ${name.replace('.', '::')}: ${why}`);
}

/** 200 with one message. */
export function messageAnswer<Name extends MessageName>(
  name: Name,
  message: NoInfer<Mesos<Name>>,
  mediaType: MediaType,
): HttpAnswer {
  return { status: 200, contentType: mediaType, body: encodeMessage(name, message, mediaType) };
}
