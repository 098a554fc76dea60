/**
 * The connection of a task without a login, whose agent relays its requests
 * (docs/design/access.md#a-task-without-a-login).
 */

import { request as requestHttp } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { RELAY_TIMEOUT_MS, relayedRequests, TASK_RELAY_PATH } from '#protocol/agents/task-relay.ts';
import { decode } from '#protocol/core/codec.ts';
import { type ErrorBody, MesozooError } from '#protocol/core/errors.ts';
import { mayRepeat } from '#protocol/nats/calls.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { systemClock } from '../basics/clock.ts';
import { readRandomBytes } from '../basics/entropy.ts';
import { silentLog } from '../basics/silent-log.ts';
import { type Connection, requestWithRetries } from '../nats/client-connection.ts';

export interface AgentAddress {
  readonly url: string;
  readonly token: string;
  readonly cluster: string;
  readonly owner: string;
}

/** As long as a batch task waits for an unreachable agent: tools try a requeue only once. */
const RETRY_TIMEOUT_MS = 300_000;

/** Whatever the agent does not relay, such as a subscription, fails with `refusal`. */
export function connectThroughAgent(address: AgentAddress, refusal: Error): Connection {
  const { cluster, owner } = address;
  const subjects = createSubjects(cluster, owner);
  const closed = new AbortController();
  return {
    cluster,
    owner,
    subjects,
    ports: {
      clock: systemClock,
      random: { next: Math.random, bytes: readRandomBytes },
      log: silentLog,
      get transport(): never {
        throw refusal;
      },
    },
    async call(name, request, options = {}) {
      const verb = relayedRequests.find((one) => name === `task.${one}`);
      if (verb === undefined) throw refusal;
      const signal = AbortSignal.any([closed.signal, options.signal ?? closed.signal]);
      const send = () => post(address, verb, request, signal);
      return (await requestWithRetries(send, systemClock, request, {
        retryTimeoutMs: RETRY_TIMEOUT_MS,
        ...options,
        signal,
        // A requeue can be repeated, because it applies only to the calling attempt.
        idempotent: name === 'task.requeue' || mayRepeat(name, request),
      })) as never;
    },
    close: async () => closed.abort(),
  };
}

async function post(address: AgentAddress, name: string, request: object, signal: AbortSignal) {
  const { url, token } = address;
  const outgoing = requestHttp(`${url}${TASK_RELAY_PATH}/${name}`, {
    method: 'POST',
    headers: { Authorization: `Bearer ${token}` },
    // Node's default agent may use a proxy, or a connection that the peer has closed.
    agent: false,
    timeout: 2 * RELAY_TIMEOUT_MS,
    signal,
  });
  const body = await new Promise<Buffer | undefined>((resolve, reject) => {
    outgoing
      .on('error', reject)
      .on('timeout', () => outgoing.destroy(new Error('timed out')))
      .on('response', (response) => {
        const isJson = response.headers['content-type'] === 'application/json';
        buffer(response).then((bytes) => resolve(isJson ? bytes : undefined), reject);
      })
      .end(JSON.stringify(request));
  }).catch((cause: NodeJS.ErrnoException) => {
    signal.throwIfAborted();
    const code = cause.syscall === 'connect' ? 'UNAVAILABLE' : 'CONNECTION_LOST';
    const message = `the task's agent does not answer at ${url}: ${cause.message}`;
    throw new MesozooError(code, message, { cause });
  });
  if (body === undefined)
    throw new MesozooError(
      'BAD_REQUEST',
      `the server at ${url} is not an agent: free the port of the task's agent`,
    );
  const { value } = decode(body);
  if (value.error !== undefined) throw MesozooError.fromBody(value.error as ErrorBody);
  return value;
}
