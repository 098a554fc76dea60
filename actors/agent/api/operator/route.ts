/** The agent's operator API, `/api/v1`: decodes a call and dispatches it to its handler. */

import { statusResponse, textResponse } from '#actors/shared/http/responses.ts';
import type { Route } from '#actors/shared/http/routes.ts';
import { type ErrorCode, MesozooError } from '#protocol/core/errors.ts';
import { RECORDIO_TYPE } from '#protocol/mesos/codec/codec.ts';
import type { ContextFactory } from '../context/context.ts';
import { containerCalls } from './containers.ts';
import { type CallHandlers, type Exchange, negotiateMediaTypes } from './exchange.ts';
import { fileCalls } from './files.ts';
import { AttachedInput } from './input.ts';
import { readingCalls } from './reads.ts';
import { decodeValidCall } from './validation.ts';

const handlers: CallHandlers = { ...readingCalls, ...fileCalls, ...containerCalls };
const statuses: Partial<Record<ErrorCode, number>> = {
  NO_AUTH: 403,
  NOT_ALLOWED: 403,
  UNIMPLEMENTED: 501,
  TOO_MANY_REQUESTS: 503,
};

export function operatorRoute(getContext: ContextFactory): Route {
  return {
    path: '/api/v1',
    handle: (request, reply) => {
      const types = negotiateMediaTypes(request);
      if ('status' in types) return reply(types);
      const context = getContext(request);
      const exchange = { ...types, context, request, reply };
      try {
        if (request.upload === undefined) answer(exchange);
        else if (!context.slots.isFull(context.caller, reply))
          request.upload.read(new AttachedInput(exchange));
      } catch (error) {
        if (!(error instanceof MesozooError)) throw error;
        reply(textResponse(statuses[error.code] ?? 400, error.message));
      }
    },
  };
}

function answer(exchange: Exchange): void {
  const { request, reply, callType, wantsRecords } = exchange;
  const call = decodeValidCall(request.body, callType);
  const { type } = call;
  const handle = handlers[type];
  const streams = type === 'ATTACH_CONTAINER_OUTPUT' || type === 'LAUNCH_NESTED_CONTAINER_SESSION';
  if (type === 'ATTACH_CONTAINER_INPUT')
    reply(textResponse(415, `Expecting 'Content-Type' to be ${RECORDIO_TYPE} for ${type} call`));
  else if (wantsRecords && !streams)
    reply(textResponse(406, `Streaming response is not supported for ${type} call`));
  else if (handle === undefined) reply(statusResponse(501));
  else handle(exchange, call);
}
