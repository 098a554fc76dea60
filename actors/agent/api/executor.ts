/**
 * `POST /api/v1/executor`: SUBSCRIBE is answered with a stream of events, other calls with 202.
 *
 * There is no HEARTBEAT event. Mesos sends its first after half an hour, and some executors exit on it.
 */
import { type ErrorCode, MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { toValidationError } from '#protocol/core/validation.ts';
import { EXECUTOR_PATH, executorCall } from '#protocol/frameworks/executor-api.ts';
import { JSON_TYPE, type MediaType } from '#protocol/mesos/codec/codec.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';
import type { HttpReply, HttpRequest, HttpResponse } from '../../ports/actor.ts';
import { expecting, negotiateMediaType, readCall } from '../../shared/http/calls.ts';
import { openRecords } from '../../shared/http/record-stream.ts';
import { emptyResponse, statusResponse, textResponse } from '../../shared/http/responses.ts';
import type { Route } from '../../shared/http/routes.ts';
import { getAnonymousAccess, type HttpSettings } from '../../shared/http/server.ts';
import type {
  EventStream,
  ExecutorCredentials,
  ExecutorService,
} from '../executors/custom/executor-service.ts';

type Call = Mesos<'executor.Call'>;

const refusals: Partial<Record<ErrorCode, Partial<HttpResponse>>> = {
  NO_FRAMEWORK: { body: 'Framework cannot be found' },
  NO_EXECUTOR: { body: 'Executor cannot be found' },
  AUTH_FAILED: {
    status: 401,
    headers: { 'WWW-Authenticate': 'Bearer realm="mesos-agent-executor"' },
  },
  NOT_SUBSCRIBED: { status: 403, body: 'Executor is not subscribed' },
  TOO_MANY_REQUESTS: { status: 503 },
  UNAVAILABLE: { status: 503 },
};

/** Passwords do not apply here: an executor authenticates with its token or its process. */
export function executorRoute(service: ExecutorService, settings: HttpSettings): Route {
  const isLocked = () =>
    settings.credentials !== undefined || getAnonymousAccess(settings) === 'none';
  const handle = (request: HttpRequest, reply: HttpReply) => {
    const call = readCall('executor.Call', request, reply);
    // `readCall` and `negotiateMediaType` return undefined after they have replied with an error.
    if (call === undefined) return;
    const error = validateCall(call);
    if (error !== undefined) return reply(invalid(error));
    if (call.type === 'UNKNOWN') return reply(statusResponse(501));
    // Accepted without authentication, because Mesos' own library sends dummy ids in it.
    if (call.type === 'HEARTBEAT') return reply(emptyResponse(202));
    const mediaType = call.type === 'SUBSCRIBE' ? negotiateMediaType(request, reply) : JSON_TYPE;
    if (mediaType === undefined) return;
    const read = executorCall.safeParse(call);
    if (!read.success) return reply(invalid(toValidationError(read.error, call).message));
    try {
      service.receive(read.data, getCaller(request, isLocked()), {
        open: (gone) => streamTo(reply, mediaType, gone),
        accept: () => reply(emptyResponse(202)),
      });
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      reply({ ...textResponse(400, error.message), ...refusals[error.code] });
    }
  };
  return { path: EXECUTOR_PATH, isOpen: true, handle };
}

/**
 * An executor that sends no token is trusted if it calls from this host, and the agent's HTTP API
 * neither has passwords nor refuses anonymous clients (`isLocked`).
 */
function getCaller({ headers, connection }: HttpRequest, isLocked: boolean): ExecutorCredentials {
  const token = /^Bearer +(.+)/i.exec(headers.get('authorization') ?? '')?.[1];
  const isHere = connection?.peerAddress === connection?.ownAddress;
  return { token, connection, isTrusted: isHere && !isLocked };
}

function streamTo(reply: HttpReply, mediaType: MediaType, gone: () => void): EventStream {
  const stream = openRecords(reply, { name: 'executor.Event', mediaType, gone });
  return {
    send(event) {
      // Framework messages are best effort. Drop them rather than disconnect a busy executor.
      if (event.type === 'MESSAGE' && stream.waitingBytes > limits.mesosUnreadBytes / 2) return;
      stream.send(event as Mesos<'executor.Event'>);
    },
    end: () => stream.end(),
  };
}

/** Mesos capitalizes the name of this API in its error text, unlike the other three. */
function invalid(reason: string): HttpResponse {
  return textResponse(400, `Failed to validate Executor::Call: ${reason}`);
}

function validateCall(call: Call): string | undefined {
  const { type, subscribe, message, update } = call;
  if (type === undefined) return expecting('type');
  if (type === 'SUBSCRIBE' && subscribe === undefined) return expecting('subscribe');
  if (type === 'MESSAGE' && message === undefined) return expecting('message');
  if (type !== 'UPDATE') return undefined;
  return update === undefined ? expecting('update') : validateStatus(call, update.status);
}

function validateStatus(call: Call, status: Mesos<'TaskStatus'>): string | undefined {
  const { uuid, source, state, executor_id = call.executor_id } = status;
  const own = call.executor_id.value;
  const from = `from executor ${own} of framework ${call.framework_id.value}`;
  if (uuid === undefined) return expecting('uuid');
  if (Buffer.byteLength(uuid, 'base64') !== 16) return 'Not a valid UUID';
  if (executor_id.value !== own)
    return `ExecutorID in Call: ${own} does not match ExecutorID in TaskStatus: ${executor_id.value}`;
  if (source !== 'SOURCE_EXECUTOR')
    return `Received Call ${from} with invalid source, expecting 'SOURCE_EXECUTOR'`;
  return state === 'TASK_STAGING' ? `Received ${state} ${from} which is not allowed` : undefined;
}
