/**
 * Sends JSON requests over the master's own NATS connection. Replies stay serialized, since most
 * are only relayed.
 */

import { type Caller, toError } from '../../actors/client/request-client.ts';
import {
  NO_RESPONDERS,
  type OutcomeHandler,
  RequestMultiplexer,
} from '../../actors/client/request-multiplexer.ts';
import type { Clock, Delivery, Random, Transport } from '../../actors/ports/actor.ts';
import { hasGrant } from '../../actors/shared/auth/caller.ts';
import { type Holder, toHolder } from '../../actors/shared/auth/shared-limit.ts';
import { LOCAL_USER, originToken } from '../../protocol/auth/owners.ts';
import { isMap } from '../../protocol/core/checks.ts';
import { encode, tryParseJson } from '../../protocol/core/codec.ts';
import { type ErrorCode, MesozooError } from '../../protocol/core/errors.ts';
import type { CallName, CallReply, CallRequest } from '../../protocol/nats/calls.ts';
import { createSubjects, parseSubjectHost } from '../../protocol/nats/subjects.ts';

export interface RequestClientDeps {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly random: Random;
  readonly cluster: string;
}

const TIMEOUT_MS = 3_000;
export const NO_NATS_MESSAGE = 'this master is not connected to NATS';
const READ_TIMEOUT_MS = 5_000;

export class RequestClient {
  private readonly deps: RequestClientDeps;
  private readonly requests: RequestMultiplexer;

  constructor(deps: RequestClientDeps) {
    this.deps = deps;
    this.requests = new RequestMultiplexer(deps);
  }

  /**
   * Never rejects: failures are returned as `{error}` replies. `from` is recorded in the audit log.
   */
  send(subject: string, body: object, timeoutMs: number, from = 'web-ui'): Promise<string> {
    if (!this.deps.transport.isConnected())
      return Promise.resolve(serializeError('UNAVAILABLE', NO_NATS_MESSAGE));
    const host = parseSubjectHost(subject);
    return new Promise((resolve) => {
      const call = this.requests.openUndecoded((reply) => resolve(toText(reply, host)), {
        deadlineMs: timeoutMs,
        host,
        suffix: `-${originToken(from)}`,
      });
      try {
        call.send(subject, Buffer.from(JSON.stringify(body)));
      } catch (error) {
        // The body is too large, or nested too deeply to serialize.
        call.end();
        resolve(serializeError(error instanceof MesozooError ? error.code : 'BAD_REQUEST'));
      }
    });
  }

  /** Returns the parsed reply, or undefined on an error. */
  async call<Name extends CallName>(
    name: Name,
    request: CallRequest<Name>,
    timeoutMs: number,
    owner?: string,
  ): Promise<CallReply<Name> | undefined> {
    const subject = createSubjects(this.deps.cluster, owner).endpoint(name);
    const reply = tryParseJson(await this.send(subject, request, timeoutMs));
    return isMap(reply) && !('error' in reply) ? (reply as CallReply<Name>) : undefined;
  }

  /** Returns a function that calls an endpoint as `owner`, in MessagePack, so that bytes stay raw. */
  createCaller(owner: string, from: string): Caller<never> {
    const subjects = createSubjects(this.deps.cluster, owner);
    return (name, request) =>
      new Promise((resolve, reject) => {
        const subject = subjects.endpoint(name);
        const settle: OutcomeHandler = (outcome) =>
          outcome.kind === 'reply'
            ? resolve(outcome.value as never)
            : reject(toError(outcome, subject));
        const host = parseSubjectHost(subject);
        const options = { deadlineMs: READ_TIMEOUT_MS, host, suffix: `-${originToken(from)}` };
        this.requests.open(settle, options).send(subject, encode(request, 'msgpack'));
      });
  }

  /** Returns undefined while there is no leader to decide. */
  async mayOperate(owner: string): Promise<boolean | undefined> {
    if (owner === LOCAL_USER) return true;
    return (await this.call('user.get', {}, TIMEOUT_MS, owner))?.isOperator;
  }

  /** While there is no leader to ask, every user but `local` has only a share. */
  async getHolder(name: string): Promise<Holder> {
    if (name === LOCAL_USER) return { name, allowance: 'all' };
    const grants = (await this.call('user.get', {}, TIMEOUT_MS, name))?.grants ?? [];
    return toHolder({ name, may: (right) => hasGrant(grants, right) });
  }
}

function toText(reply: Delivery | undefined, joinedHost: string | undefined): string {
  if (reply === undefined) return serializeError('TIMEOUT');
  if (reply.status === NO_RESPONDERS) return serializeError('UNAVAILABLE');
  const text = new TextDecoder().decode(reply.payload);
  // The reply is embedded verbatim in a message to the browser, and a joined host is not trusted.
  const isValid = joinedHost === undefined || (text.startsWith('{') && tryParseJson(text));
  return isValid ? text : serializeError('INTERNAL', "the agent's reply is not valid JSON");
}

export function serializeError(code: ErrorCode, message?: string): string {
  return JSON.stringify({ error: new MesozooError(code, message).toBody() });
}
