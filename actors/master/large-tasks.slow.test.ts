/** Requests that fit in a message but expand in the master must not crash or depose it. */
import { createHash } from 'node:crypto';
import { expect, test } from 'vitest';
import { pack } from '#protocol/core/codec.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { OWN_PAYLOAD_BYTES, PAYLOAD_BYTES_MIN } from '#protocol/nats/payload-sizes.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { SmallCluster } from './testing/small-cluster.ts';

function started() {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  master.transport.maxPayloadBytes = PAYLOAD_BYTES_MIN;
  cluster.lead(master);
  const stateBytes = (id: string) =>
    cluster.coord.nodes.get(treePaths.taskState(id as TaskId))!.data!.length;
  return { cluster, master, stateBytes };
}
/** Random data, because sealed payloads are compressed. */
const file = (bytes: number) => [
  { path: 'a', data: createHash('shake256', { outputLength: bytes * 0.75 }).digest('base64') },
];

test('every second element of a million is killed, and then the rest', () => {
  const { cluster, master, stateBytes } = started();
  const array = { indices: '1-1000000' };
  const taskId = cluster.submit({ name: 'sweep', array, held: true });
  const elements = '1-1000000:2';
  cluster.ask('task.kill', { taskId, elements });
  expect(stateBytes(taskId)).toBeLessThan(170_000);
  cluster.failOver(master);
  expect(cluster.get(taskId).array).toMatchObject({
    held: true,
    unsuccessfulIndices: expect.stringMatching(/^1,3,5,7,9,11,/),
  });
  expect(cluster.refusal('task.retry', { taskId, elements }).message).toMatch(/in smaller ranges/);
  cluster.ask('task.kill', { taskId });
  const next = cluster.submit({ name: 'next', array, dependsOn: [{ taskId, elements: 'same' }] });
  expect(cluster.get(next).array).toMatchObject({ unsuccessfulIndices: '1-1000000' });
  expect(cluster.crashes).toEqual([]);
});

test.each([
  [
    'a value in many places',
    { argv: ['{}'.repeat(20_000)], array: { values: ['x'.repeat(60_000)] } },
  ],
  ['a large file for many ranks', { command: 'true', files: file(400_000), gang: { ranks: 256 } }],
  [
    'an array with very many variables',
    {
      command: 'true',
      array: { indices: '1-300' },
      env: Object.fromEntries(Array.from({ length: 5000 }, (_, at) => [`v${at}`, ''])),
    },
  ],
  ['what JSON escapes', { argv: Array(5).fill('\u0001'.repeat(60_000)), dependsOn: [] }],
])('%s is refused, in a schedule too', (_, fields) => {
  const { cluster } = started();
  const task = { name: 'large', ...fields };
  expect(cluster.refusal('task.submit', task, 'msgpack').code).toBe('PAYLOAD_TOO_LARGE');
  expect(cluster.refusal('cron.add', { schedule: '@daily', task }, 'msgpack').code).toBe(
    'PAYLOAD_TOO_LARGE',
  );
});

test('a large task that ends at once is written once, and the next leader reads it', () => {
  const { cluster, master, stateBytes } = started();
  const taskId = cluster.submit({ name: 'first' });
  cluster.ask('task.kill', { taskId });
  const id = cluster.submit({ name: 'large', files: file(520_000), dependsOn: [taskId] });
  expect(stateBytes(id)).toBeLessThan(limits.taskRequestBytes);
  cluster.failOver(master);
  expect(cluster.get(id)).toMatchObject({ name: 'large', state: 'TASK_ERROR' });
});

test('an array cannot depend element-wise on thousands of other arrays', () => {
  const { cluster } = started();
  const task = { name: 'sweep', command: 'true', array: { indices: '1-300' }, held: true };
  const dependsOn = Array(5000).fill({ taskId: cluster.submit(task), elements: 'same' });
  expect(cluster.refusal('task.submit', { ...task, dependsOn }).message).toMatch(
    /depend on whole arrays/,
  );
});

/** A held task that is stored in about this many bytes, six times as many as its request has. */
function buildEscaped(bytes: number) {
  const argv = Array(5).fill('\u0001'.repeat(bytes / 30));
  return { name: 'large', argv, dependsOn: [], held: true };
}

test('the limit of a record follows max_payload', () => {
  const { cluster, master } = started();
  const epoch = master.actor.epoch();
  const task = buildEscaped(810_000);
  expect(cluster.ask('task.submit', buildEscaped(780_000), 'msgpack')).toHaveProperty('taskId');
  for (const [name, request] of Object.entries({
    'task.submit': task,
    'cron.add': { schedule: '@daily', task: { ...task, held: false } },
    'service.apply': { name: 'large', argv: task.argv },
  }))
    expect(cluster.refusal(name, request, 'msgpack').message).toMatch(/would be stored in/);
  master.transport.maxPayloadBytes = OWN_PAYLOAD_BYTES;
  expect(cluster.ask('task.submit', task, 'msgpack')).toHaveProperty('taskId');
  expect(master.actor.epoch()).toBe(epoch);
});

test.each(['PAYLOAD_TOO_LARGE', 'NODE_EXISTS'] as const)(
  'no multi is committed behind one that is rejected with %s',
  (code) => {
    const { cluster } = started();
    cluster.submit({ name: 'first' });
    const { refuse, nodes } = cluster.coord;
    const listTasks = () => [...nodes.keys()].filter((path) => path.startsWith(treePaths.tasks));
    const before = listTasks();
    let multis = 0;
    cluster.coord.refuse = (name, ...rest) =>
      name === 'multi' && ++multis === 1 ? code : refuse(name, ...rest);
    const { transport } = cluster.world.ports('sender');
    for (const bytes of [420_000, 450_000])
      transport.publish('mz.task.submit', pack(buildEscaped(bytes)));
    cluster.world.runUntil(() => multis >= 2);
    expect(listTasks()).toEqual(before);
  },
);

test('a change that grows when it is stored is refused', () => {
  const { cluster } = started();
  const taskId = cluster.submit({ name: 'waiting' });
  const constraints = [{ attribute: 'rack', in: Array(200).fill('\u0001'.repeat(200)) }];
  const { message } = cluster.refusal(
    'task.change',
    { taskId, changes: { constraints } },
    'msgpack',
  );
  expect(message).toMatch(/submit a new task/);
});
