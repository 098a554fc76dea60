/**
 * `POST /api/v1/executor`: SUBSCRIBE is answered with a stream of events, other calls with 202.
 *
 * There is no HEARTBEAT event. Mesos sends its first after half an hour, and some executors exit on it.
 */
import { type ErrorCode, MesozooError } from '../../../protocol/core/errors.ts';
import { limits } from '../../../protocol/core/limits.ts';
import { problemOf } from '../../../protocol/core/problem.ts';
import { EXECUTOR_PATH, executorCall } from '../../../protocol/frameworks/executor-api.ts';
import { JSON_TYPE, type MediaType } from '../../../protocol/mesos/codec/codec.ts';
import type { Mesos } from '../../../protocol/mesos/messages.ts';
import type { HttpAnswer, HttpReply, HttpRequest } from '../../ports/actor.ts';
import { emptyAnswer, statusAnswer, textAnswer } from '../../shared/http/answers.ts';
import { acceptedType, expecting, readCall } from '../../shared/http/calls.ts';
import { openRecords } from '../../shared/http/records.ts';
import type { Route } from '../../shared/http/routes.ts';
import { anonymousOf, type HttpSettings } from '../../shared/http/server.ts';
import type {
  EventStream,
  ExecutorCredentials,
  ExecutorService,
} from '../executors/custom/door.ts';

type Call = Mesos<'executor.Call'>;

const refusals: Partial<Record<ErrorCode, Partial<HttpAnswer>>> = {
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

/** No password opens it: an executor has proofs of its own. */
export function executorRoute(service: ExecutorService, settings: HttpSettings): Route {
  const isLocked = () => settings.credentials !== undefined || anonymousOf(settings) === 'none';
  const handle = (request: HttpRequest, reply: HttpReply) => {
    const call = readCall('executor.Call', request, reply);
    if (call === undefined) return;
    const problem = callProblem(call);
    if (problem !== undefined) return reply(invalid(problem));
    if (call.type === 'UNKNOWN') return reply(statusAnswer(501));
    // Mesos' own library puts made-up ids into it.
    if (call.type === 'HEARTBEAT') return reply(emptyAnswer(202));
    const mediaType = call.type === 'SUBSCRIBE' ? acceptedType(request, reply) : JSON_TYPE;
    if (mediaType === undefined) return;
    const read = executorCall.safeParse(call);
    if (!read.success) return reply(invalid(problemOf(read.error, call).message));
    try {
      service.receive(read.data, callerOf(request, isLocked()), {
        open: (gone) => streamTo(reply, mediaType, gone),
        taken: () => reply(emptyAnswer(202)),
      });
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      reply({ ...textAnswer(400, error.message), ...refusals[error.code] });
    }
  };
  return { path: EXECUTOR_PATH, isOpen: true, handle };
}

function callerOf({ headers, connection }: HttpRequest, isLocked: boolean): ExecutorCredentials {
  const token = /^Bearer +(.+)/i.exec(headers.get('authorization') ?? '')?.[1];
  const isHere = connection?.peerAddress === connection?.ownAddress;
  return { token, connection, isBelieved: isHere && !isLocked };
}

function streamTo(reply: HttpReply, mediaType: MediaType, gone: () => void): EventStream {
  const stream = openRecords(reply, { name: 'executor.Event', mediaType, gone });
  return {
    send(event) {
      // Messages may be lost, and must not cost a busy executor its stream.
      if (event.type === 'MESSAGE' && stream.waitingBytes > limits.mesosUnreadBytes / 2) return;
      stream.send(event as Mesos<'executor.Event'>);
    },
    end: () => stream.end(),
  };
}

/** Of the four APIs this one alone is written with a capital. */
function invalid(why: string): HttpAnswer {
  return textAnswer(400, `Failed to validate Executor::Call: ${why}`);
}

function callProblem(call: Call): string | undefined {
  const { type, subscribe, message, update } = call;
  if (type === undefined) return expecting('type');
  if (type === 'SUBSCRIBE' && subscribe === undefined) return expecting('subscribe');
  if (type === 'MESSAGE' && message === undefined) return expecting('message');
  if (type !== 'UPDATE') return undefined;
  return update === undefined ? expecting('update') : statusProblem(call, update.status);
}

function statusProblem(call: Call, status: Mesos<'TaskStatus'>): string | undefined {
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
