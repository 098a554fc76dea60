import { setImmediate } from 'node:timers/promises';
import { expect, test, vi } from 'vitest';
import { VirtualWorld } from '#actors/testing/virtual-world.ts';
import { decode, encode } from '#protocol/core/codec.ts';
import type { ErrorCode } from '#protocol/core/errors.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { type Connection, createConnection } from './client-connection.ts';
import { readAllPages } from './pages.ts';
import { type PollOptions, poll } from './poll.ts';

type Send = (connection: Connection) => Promise<unknown>;

const taskId = 'a';
const LOST = undefined;
const failure = (code: ErrorCode) => ({ error: { code } });

/** A server gives these replies in turn. Returns what it has received, and the result or error. */
async function exchange(replies: (object | typeof LOST)[], send: Send) {
  const world = new VirtualWorld();
  const { transport } = world.ports('master');
  const connection = createConnection(world.ports('client'), 'mz', async () => undefined);
  const requests: object[] = [];
  transport.subscribe('mz.*.*', ({ payload, reply }) => {
    const answer = replies[requests.length];
    requests.push(decode(payload).value);
    if (answer !== LOST) transport.publish(reply!, encode(answer, 'msgpack'));
  });
  world.run(100);
  const outcome = send(connection).catch((error) => error);
  for (let step = 0; step < 200; step++) {
    world.run(100);
    await setImmediate();
  }
  return { requests, outcome: await outcome };
}

/** Only the compiler runs this test. */
async function _rejectWrongTypes(connection: Connection): Promise<void> {
  const { call } = connection;
  const misspelled = { taskId, graceSecond: 1 };
  // @ts-expect-error: an unknown subject
  await call('task.got', { taskId });
  // @ts-expect-error: a missing field
  await call('task.get', {});
  // @ts-expect-error: a field of the wrong type
  await call('znode.get', { path: 1 });
  // @ts-expect-error: an unknown field
  await call('task.get', { taskId, rank: 1 });
  // @ts-expect-error: an unknown field in a variable
  await call('task.kill', misspelled);
  // @ts-expect-error: an unknown field in a conditional spread
  await call('task.kill', { taskId, ...(connection.login && { graceSecond: 1 }) });
  // @ts-expect-error: an unknown nested field
  await call('task.change', { taskId, changes: { queue: 'day', priorty: 1 } });
  // @ts-expect-error: a field where there are none
  await call('cluster.state', { taskId });
  // @ts-expect-error: the reply of another endpoint
  (await call('task.get', { taskId })) satisfies { tasks: unknown };
  // @ts-expect-error: an endpoint without pages
  await readAllPages(connection, 'task.get', { taskId });
}

test("only a request to the master has the user's subject", () => {
  const { endpoint, filesAt } = createSubjects('mz', 'ada');
  expect(endpoint('task.get')).toBe('mz.as.ada.task.get');
  expect(endpoint('znode.acl.get')).toBe('mz.znode.acl.get');
  expect(endpoint('task.at.files-gpu1-M0123abcd-S0')).toBe(filesAt('gpu1-M0123abcd-S0'));
});

test.each<[string, Send]>([
  ['a read', ({ call }) => call('task.get', { taskId })],
  ['a retry with a key', ({ call }) => call('task.retry', { taskId, idempotencyKey: 'k' })],
  ['a bulk kill', ({ call }) => call('task.bulk', { do: 'kill' })],
  ['a streamed command', ({ call }) => call('task.exec', { taskId, stream: true })],
  ['what the caller allows', ({ call }) => call('user.add', { name: 'a' }, { idempotent: true })],
])('repeats %s after a lost reply', async (_, send) => {
  expect((await exchange([LOST, { taskId }], send)).outcome).toEqual({ taskId });
});

test.each<[string, Send]>([
  ['a removal', ({ call }) => call('volume.remove', { name: 'a' })],
  ['a submission without a key', ({ call }) => call('task.submit', { name: 'a' })],
  ['a bulk retry without a key', ({ call }) => call('task.bulk', { do: 'retry' })],
  ['a buffered command', ({ call }) => call('task.exec', { taskId, command: 'true' })],
  ['a renewal', ({ call }) => call('user.password', { renew: true })],
  ['what the caller forbids', ({ call }) => call('task.kill', { taskId }, { idempotent: false })],
])('repeats %s only after a definite error', async (_, send) => {
  const { requests, outcome } = await exchange([failure('NOT_LEADER'), LOST, {}], send);
  expect(requests).toHaveLength(2);
  expect(outcome).toMatchObject({ code: 'TIMEOUT', definite: false });
});

test('each page has the filter, and begins after the previous one', async () => {
  const replies = [
    { children: ['a', 'b'], more: true },
    { children: ['c'], more: false },
  ];
  const list: Send = (connection) => readAllPages(connection, 'znode.children', { path: '/' });
  expect(await exchange(replies, list)).toEqual({
    requests: [{ path: '/' }, { path: '/', after: 'b' }],
    outcome: { children: ['a', 'b', 'c'], more: false },
  });
});

test('a poll lasts until an answer, its time limit or an abort', async () => {
  const replies = [LOST, failure('NOT_LEADER'), LOST, LOST, failure('NO_TASK')];
  const run = async (options: PollOptions) => {
    const send: Send = (connection) =>
      poll(connection, (once) => connection.call('task.get', { taskId }, once), options);
    return (await exchange(replies, send)).outcome;
  };
  const onNoAnswer = vi.fn();
  expect(await run({ onNoAnswer })).toMatchObject({ code: 'NO_TASK', definite: true });
  expect(onNoAnswer).toHaveBeenCalledOnce();
  expect(await run({ timeoutMs: 8_000 })).toMatchObject({ code: 'TIMEOUT' });
  const stop = new AbortController();
  expect(await run({ signal: stop.signal, onNoAnswer: () => stop.abort('enough') })).toBe('enough');
});
