/**
 * `POST /task/<name>`: authenticates one of this agent's attempts, and relays its request to the
 * leader, which decides what it may do (docs/design/access.md#a-task-without-a-login).
 */

import {
  OWN_JOB_ONLY,
  RELAY_TIMEOUT_MS,
  RELAYED_BYTES_MAX,
  relayedRequests,
  TASK_RELAY_PATH,
  TASK_TOKEN_VARIABLE,
} from '#protocol/agents/task-relay.ts';
import { encode } from '#protocol/core/codec.ts';
import { type ErrorCode, MesozooError } from '#protocol/core/errors.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { type Outcome, RequestMultiplexer } from '../../client/request-multiplexer.ts';
import type { HttpReply, HttpRequest, HttpResponse } from '../../ports/actor.ts';
import { Seal } from '../../shared/auth/seal.ts';
import { methodNotAllowed } from '../../shared/http/responses.ts';
import type { Route } from '../../shared/http/routes.ts';
import { isFromLoopback } from '../../shared/http/server.ts';
import { verifyTaskToken } from '../launch/attempt-variables.ts';
import type { AgentDeps } from './context/context.ts';

/** For each attempt, so that one task cannot crowd out the others. */
const PENDING_MAX = 16;
const NO_LEADER = "the task's agent reaches no leading master";

const statuses: Partial<Record<ErrorCode, number>> = {
  AUTH_FAILED: 401,
  NOT_ALLOWED: 403,
  TOO_MANY_REQUESTS: 503,
  UNAVAILABLE: 503,
  TIMEOUT: 504,
  CONNECTION_LOST: 504,
};

export class TaskRelay {
  readonly route: Route = {
    path: TASK_RELAY_PATH,
    isGlobal: true,
    isOpen: true,
    handle: (request, reply) => {
      if (request.method !== 'POST') return reply(methodNotAllowed(['POST'], request.method));
      try {
        this.relay(this.authenticate(request), request, reply);
      } catch (error) {
        if (!(error instanceof MesozooError)) throw error;
        reply(toErrorResponse(error));
      }
    },
  };
  private readonly deps: AgentDeps;
  private readonly seal: Seal;
  private readonly pending = new Map<AttemptId, number>();
  private requests: RequestMultiplexer | undefined;

  constructor(deps: AgentDeps) {
    this.deps = deps;
    this.seal = new Seal(deps.options.digest);
  }

  close(): void {
    this.requests?.close();
  }

  /** A token that a task has printed with its environment is of no use on another host. */
  private authenticate(request: HttpRequest): AttemptId {
    const { headers, connection } = request;
    const token = /^Bearer +(.+)/i.exec(headers.get('authorization') ?? '')?.[1] ?? '';
    const attemptId = verifyTaskToken(this.deps.options, token);
    const isHere = isFromLoopback(request) || connection?.peerAddress === connection?.ownAddress;
    if (isHere && attemptId !== undefined && this.deps.attempts.isLive(attemptId)) return attemptId;
    throw new MesozooError(
      'AUTH_FAILED',
      `the caller is not a running task of this agent: call from the task's host, with the ${TASK_TOKEN_VARIABLE} that it got there`,
    );
  }

  private relay(attemptId: AttemptId, { path, body }: HttpRequest, reply: HttpReply): void {
    const { ports, options, registration } = this.deps;
    const name = relayedRequests.find((one) => path === `${TASK_RELAY_PATH}/${one}`);
    if (name === undefined) throw new MesozooError('NOT_ALLOWED', OWN_JOB_ONLY);
    if (body.length > RELAYED_BYTES_MAX)
      throw new MesozooError(
        'PAYLOAD_TOO_LARGE',
        `the request has ${body.length} bytes; the limit is ${RELAYED_BYTES_MAX}`,
      );
    if (!registration.isAdmitted || !ports.transport.isConnected())
      throw new MesozooError('UNAVAILABLE', NO_LEADER);
    if (this.pending.get(attemptId) === PENDING_MAX) throw new MesozooError('TOO_MANY_REQUESTS');
    const relayed = {
      agentId: registration.agentId,
      attemptId,
      signature: this.seal.signAttempt(attemptId),
      name,
      body: Buffer.from(body).toString(),
    };
    const subject = createSubjects(options.cluster).agentRequest('task');
    this.countPending(attemptId, 1);
    this.requests ??= new RequestMultiplexer(ports);
    this.requests.request(subject, encode(relayed, 'json'), RELAY_TIMEOUT_MS, (outcome) => {
      this.countPending(attemptId, -1);
      reply(toResponse(outcome));
    });
  }

  private countPending(attemptId: AttemptId, change: number): void {
    const count = (this.pending.get(attemptId) ?? 0) + change;
    if (count === 0) this.pending.delete(attemptId);
    else this.pending.set(attemptId, count);
  }
}

function toResponse(outcome: Outcome): HttpResponse {
  if (outcome.kind === 'reply') return toJsonResponse(200, outcome.value);
  if (outcome.kind === 'error') return toErrorResponse(outcome.error);
  // After a timeout the leader may have handled the request. The other case is that no master
  // listens on the subject, as during a failover.
  const code = outcome.kind === 'timeout' ? 'TIMEOUT' : 'UNAVAILABLE';
  return toErrorResponse(new MesozooError(code, NO_LEADER));
}

function toErrorResponse(error: MesozooError): HttpResponse {
  return toJsonResponse(statuses[error.code] ?? 400, { error: error.toBody() });
}

function toJsonResponse(status: number, value: object): HttpResponse {
  return { status, contentType: 'application/json', body: JSON.stringify(value) };
}
