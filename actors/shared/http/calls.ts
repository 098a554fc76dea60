/**
 * Decodes a call to one of Mesos' four v1 APIs, and rejects invalid ones with Mesos' statuses and
 * texts.
 */
import {
  decodeMessage,
  encodeMessage,
  isMediaType,
  JSON_TYPE,
  type MediaType,
  PROTOBUF_TYPE,
} from '#protocol/mesos/codec/codec.ts';
import type { Mesos, MessageName } from '#protocol/mesos/messages.ts';
import type { HttpRequest, HttpResponse } from '../../ports/actor.ts';
import { methodNotAllowed, textResponse } from './responses.ts';

export type CallName = `${'scheduler' | 'executor' | 'master' | 'agent'}.Call`;

type Reply = (answer: HttpResponse) => void;

/**
 * Returns undefined after replying 405, 415 or 400. The call matches the schema, but may lack a
 * type.
 */
export function readCall<Name extends CallName>(
  name: Name,
  { method, headers, body }: HttpRequest,
  reply: Reply,
): Mesos<Name> | undefined {
  const contentType = headers.get('content-type');
  if (method !== 'POST') reply(methodNotAllowed(['POST'], method));
  else if (contentType === undefined) reply(textResponse(400, expecting('Content-Type')));
  else if (!isMediaType(contentType))
    reply(textResponse(415, `Expecting 'Content-Type' of ${JSON_TYPE} or ${PROTOBUF_TYPE}`));
  else {
    try {
      return decodeMessage(name, body, contentType);
    } catch (error) {
      reply(textResponse(400, (error as Error).message));
    }
  }
  return undefined;
}

/** Chooses the response encoding, preferring JSON. Returns undefined after replying 406. */
export function negotiateMediaType({ headers }: HttpRequest, reply: Reply): MediaType | undefined {
  const accept = headers.get('accept');
  if (accepts(accept, JSON_TYPE)) return JSON_TYPE;
  if (accepts(accept, PROTOBUF_TYPE)) return PROTOBUF_TYPE;
  reply(textResponse(406, `Expecting 'Accept' to allow '${PROTOBUF_TYPE}' or '${JSON_TYPE}'`));
  return undefined;
}

/**
 * Evaluates an `Accept` or `Message-Accept` header; a missing header accepts everything. The most
 * specific range decides, and `q` matters only if it is 0.
 */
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
export function invalidCall(name: CallName, reason: string): HttpResponse {
  return textResponse(400, `Failed to validate ${name.replace('.', '::')}: ${reason}`);
}

/** 200 with one message. */
export function messageResponse<Name extends MessageName>(
  name: Name,
  message: NoInfer<Mesos<Name>>,
  mediaType: MediaType,
): HttpResponse {
  return { status: 200, contentType: mediaType, body: encodeMessage(name, message, mediaType) };
}
