/**
 * The dispatcher's limits on pending requests and reply size, and its behaviour at the end of a
 * leadership.
 */
import { expect, test } from 'vitest';
import type { Clock, Delivery, Endpoint, Transport } from '#actors/ports/actor.ts';
import type { Respond } from '#actors/shared/scheduler/handlers.ts';
import { silentLog } from '#actors/testing/silent-log.ts';
import { createSubscription } from '#actors/testing/subscription.ts';
import { decode } from '#protocol/core/codec.ts';
import type { Epoch } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { forLocalAlone } from '../../testing/local-caller.ts';
import { NatsDispatcher } from './dispatcher.ts';

function createDispatcher(maxPayloadBytes = 1000) {
  const handlers = new Map<string, (delivery: Delivery) => void>();
  const endpoints: Endpoint[] = [];
  const answers: Record<string, unknown>[] = [];
  const waiting: Respond[] = [];
  const effects: (() => void)[] = [];
  let mayServe = true;
  const timers = new Set<() => void>();
  const clock = {
    monotonicMs: () => 0,
    after: (_: number, handler: () => void) => {
      timers.add(handler);
      return { cancel: () => timers.delete(handler) };
    },
  } as unknown as Clock;
  const transport = {
    maxPayloadBytes,
    publish: (_: string, payload: Uint8Array) => answers.push(decode(payload).value),
    subscribe: () => createSubscription(() => undefined),
    serve: (endpoint: Endpoint, handler: (delivery: Delivery) => void) => {
      endpoints.push(endpoint);
      handlers.set(endpoint.subject, handler);
      return createSubscription(() => handlers.delete(endpoint.subject));
    },
  } as unknown as Transport;
  const dispatcher = new NatsDispatcher({
    ...forLocalAlone,
    epoch: 7 as Epoch,
    clock,
    transport,
    log: silentLog,
    afterCommit: (effect) => effects.push(effect),
    mayServe: () => mayServe,
    handlers: { 'cluster.state': { handle: (_, { respond }) => waiting.push(respond as Respond) } },
  });
  dispatcher.register();
  const send = (reply = '_INBOX.x') =>
    handlers.get('mz.cluster.state')?.({
      subject: 'mz.cluster.state',
      payload: new Uint8Array(),
      reply,
    });
  const commit = () => {
    for (const effect of effects.splice(0)) effect();
  };
  const setLease = (isValid: boolean) => {
    mayServe = isValid;
  };
  const fireTimers = () => {
    for (const handler of [...timers]) handler();
  };
  return { dispatcher, send, answers, waiting, commit, setLease, fireTimers, handlers, endpoints };
}

test('each leadership has its own queue group', () => {
  expect(createDispatcher().endpoints[0]?.queue).toBe('leading-master-7');
});

test('a reply is sent after earlier writes are committed, with the state at the time it was built', () => {
  const { send, waiting, answers, commit } = createDispatcher();
  send();
  const value = { state: 'before' };
  waiting[0]!(value);
  value.state = 'after';
  expect(answers).toEqual([]);
  commit();
  expect(answers).toEqual([{ state: 'before' }]);
});

test('requests beyond the limit of pending requests are rejected', () => {
  const { send, answers } = createDispatcher();
  for (let index = 0; index < limits.operationsWaiting; index++) send();
  expect(answers).toEqual([]);
  send();
  expect(answers).toMatchObject([{ error: { code: 'TOO_MANY_REQUESTS', definite: true } }]);
});

test('a reply that is larger than a message becomes an error', () => {
  const { send, waiting, answers, commit } = createDispatcher(100);
  send();
  waiting[0]!({ text: 'x'.repeat(100) });
  commit();
  expect(answers).toMatchObject([{ error: { code: 'PAYLOAD_TOO_LARGE' } }]);
});

test('when the leadership ends, each pending request gets one indefinite error', () => {
  const { dispatcher, send, waiting, answers, commit, handlers } = createDispatcher();
  send();
  dispatcher.end();
  expect(answers).toMatchObject([{ error: { code: 'CONNECTION_LOST', definite: false } }]);
  waiting[0]!({});
  commit();
  expect(answers).toHaveLength(1);
  expect(handlers.size).toBe(0);
});

test('holds requests while another master may be the leader, and serves them if none was', () => {
  const { dispatcher, send, waiting, answers, setLease, fireTimers } = createDispatcher();
  setLease(false);
  send();
  dispatcher.serveHeld();
  setLease(true);
  send();
  expect([waiting.length, answers.length]).toEqual([0, 0]);
  dispatcher.serveHeld();
  fireTimers();
  expect([waiting.length, answers.length]).toEqual([2, 0]);
});

test('a request that is held when the leadership ends is never served, and fails later as indefinite', () => {
  const { dispatcher, send, waiting, answers, setLease, fireTimers } = createDispatcher();
  setLease(false);
  send();
  dispatcher.end();
  setLease(true);
  dispatcher.serveHeld();
  expect([waiting.length, answers.length]).toEqual([0, 0]);
  fireTimers();
  expect(answers).toMatchObject([{ error: { code: 'CONNECTION_LOST', definite: false } }]);
});

test('during shutdown it accepts no new requests, and is idle once all accepted ones are answered', async () => {
  const { dispatcher, send, waiting, answers, commit, handlers } = createDispatcher();
  send();
  dispatcher.leave();
  dispatcher.register();
  expect(handlers.size).toBe(0);
  await Promise.resolve();
  expect(dispatcher.isIdle).toBe(false);
  waiting[0]!({ state: 'done' });
  expect(dispatcher.isIdle).toBe(false);
  commit();
  expect(answers).toEqual([{ state: 'done' }]);
  expect(dispatcher.isIdle).toBe(true);
});
