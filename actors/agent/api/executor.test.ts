/**
 * Tests the HTTP layer only: encodings, errors and authentication. See ../executors/custom/ for the
 * effects of the calls.
 */
import { expect, test, vi } from 'vitest';
import type { AttemptId } from '#protocol/core/ids.ts';
import { EXECUTOR_PATH, executorInfo } from '#protocol/frameworks/executor-api.ts';
import {
  decodeMessage,
  encodeMessage,
  JSON_TYPE,
  type MediaType,
  PROTOBUF_TYPE,
} from '#protocol/mesos/codec/codec.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';
import type { Http, HttpReply, TcpEnds } from '../../ports/actor.ts';
import type { HttpSettings } from '../../shared/http/server.ts';
import { AgentWorld, launchMessage } from '../testing/world.ts';

const ids = { framework_id: { value: 'fw' }, executor_id: { value: 'e' } };
const own = { peerAddress: '10.0.0.1', peerPort: 1, ownAddress: '10.0.0.1', ownPort: 5051 };
const neighbour = { ...own, peerPort: 2 };
const remote = { ...own, peerAddress: '10.0.0.2' };
const subscribe = { type: 'SUBSCRIBE', subscribe: {} };
const uuid = Buffer.alloc(16, 0x48).fill(0x80, 8).toString('base64');
const status = {
  task_id: { value: 'a.1' },
  state: 'TASK_RUNNING',
  source: 'SOURCE_EXECUTOR',
  uuid,
};
const update = (more: object = {}) => ({
  type: 'UPDATE',
  update: { status: { ...status, ...more } },
});

function started(lock: Partial<HttpSettings> = {}, type: MediaType = JSON_TYPE) {
  const world = new AgentWorld({ http: { host: '10.0.0.1', port: 5051, ...lock } });
  let httpHandler: Parameters<Http['listen']>[1];
  const listen: Http['listen'] = (_, handler) => {
    httpHandler = handler;
    return { close: () => undefined };
  };
  const isPeerOf = vi.fn((_: unknown, connection: TcpEnds) => connection === own);
  Object.assign(world.processes, { isPeerOf });
  world.morePorts = { http: { listen } };
  world.lead('m1', 10);
  world.restart();
  const executor_info = executorInfo.parse({ ...ids, command: { value: './executor' } });
  const framework_info = { user: '', name: 'fw', failover_timeout: 0 };
  world.sendFromMaster({ ...launchMessage('e.1'), program: { executor_info, framework_info } });
  const info = {
    command: undefined,
    data: 'eA==',
    executor: { name: 5 },
    limits: { mem: { value: 'Infinity' } },
    max_completion_time: { nanoseconds: 1.5 },
  };
  const membership = { executor: 'e.1' as AttemptId, executorId: 'e', isCustom: true };
  world.sendFromMaster({ ...launchMessage('a.1', { info }), membership });
  world.run(20);
  const events: Mesos<'executor.Event'>[] = [];
  /** Returns status and body, or undefined if there is no response. */
  const call = (responses: object, connection = own, authorization = '') => {
    let answer: string | undefined;
    const reply: HttpReply = ({ status, body }) => {
      answer = `${status} ${body}`.trim();
    };
    reply.stream = ({ status, contentType }) => {
      answer = `${status} ${contentType}`;
      const write = (record: Uint8Array) =>
        events.push(decodeMessage('executor.Event', record.subarray(record.indexOf(10) + 1), type));
      return { waitingBytes: 0, write, end: () => undefined, abort: () => undefined };
    };
    const headers = new Map(Object.entries({ 'content-type': type, accept: type, authorization }));
    const body = encodeMessage('executor.Call', { ...ids, ...responses }, type);
    httpHandler(
      { method: 'POST', path: EXECUTOR_PATH, query: new Map(), headers, connection, body },
      reply,
    );
    world.run(50);
    return answer;
  };
  return { world, call, events, isPeerOf };
}

test.each([JSON_TYPE, PROTOBUF_TYPE] as const)(
  'an executor can use %s, and receives no heartbeat',
  (type) => {
    const { world, call, events } = started({}, type);
    const details = { data: 'eQ==', labels: { labels: [{ key: 'wallTime', value: '1' }] } };
    expect([call(subscribe), call(update(details))]).toEqual([`200 ${type}`, '202']);
    expect(world.updates('a.1')).toMatchObject([{ details }]);
    world.run(120_000);
    expect(events).toMatchObject([
      { subscribed: { executor_info: ids, agent_info: { port: 5051 } } },
      { launch: { task: { data: 'eA==', executor: ids, limits: { mem: { value: Infinity } } } } },
      { acknowledged: { uuid } },
    ]);
  },
);

test.each([
  [{}, "400 Failed to validate Executor::Call: Expecting 'type'"],
  [{ type: 'SUBSCRIBE' }, "Expecting 'subscribe'"],
  [{ type: 'UPDATE' }, "Expecting 'update'"],
  [{ type: 'MESSAGE' }, "Expecting 'message'"],
  [{ type: 'UNKNOWN' }, '501'],
  [{ type: 'HEARTBEAT', executor_id: { value: 'unused' } }, '202'],
  [{ ...subscribe, framework_id: { value: 'x' } }, '400 Framework cannot be found'],
  [{ ...subscribe, executor_id: { value: 'x' } }, '400 Executor cannot be found'],
  [update(), '403 Executor is not subscribed'],
  [update({ uuid: undefined }), "Expecting 'uuid'"],
  [update({ uuid: 'eA==' }), 'Not a valid UUID'],
  [update({ executor_id: { value: 'x' } }), 'does not match'],
  [update({ source: undefined }), 'invalid source'],
  [update({ state: 'TASK_STAGING' }), 'which is not allowed'],
])('%j: %s', (responses, answer) => {
  expect(started().call(responses)).toContain(answer);
});

test('without passwords only local callers are trusted', () => {
  const { call } = started();
  expect(call(subscribe, neighbour)).toMatch(/^200/);
  expect(call(update(), remote)).toMatch(/^401/);
});

test.each<Partial<HttpSettings>>([
  { credentials: [{ principal: 'anna', secret: 'secret' }] },
  { anonymous: 'none' },
])("with %j only the executor's processes and its token are authenticated", (lock) => {
  const { call, world, isPeerOf } = started(lock);
  const token = world.processes.launches[0]!.env.MESOS_EXECUTOR_AUTHENTICATION_TOKEN;
  expect(call(subscribe)).toMatch(/^200/);
  for (const responses of [subscribe, update(), { type: 'MESSAGE', message: { data: '' } }])
    for (const authorization of ['', 'Bearer guessed', `Basic ${btoa('anna:secret')}`])
      expect(call(responses, neighbour, authorization)).toMatch(/^401/);
  expect(world.states('a.1')).toEqual([]);
  expect([call(update()), call(update(), remote, `Bearer ${token}`)]).toEqual(['202', '202']);
  expect(isPeerOf).toHaveBeenCalledTimes(2);
});

test('an update is accepted only once it is checkpointed, and also before the next SUBSCRIBE', () => {
  const { call, world } = started();
  call(subscribe);
  world.storage.crashAt = world.storage.done + 1;
  expect(call(update())).toBeUndefined();
  world.restart();
  expect(call(update({ state: 'TASK_FINISHED' }))).toBe('202');
  expect(world.states('a.1').at(-1)).toBe('TASK_FINISHED');
});
