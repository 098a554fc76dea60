/** Task numbers in requests, and the names of retried arrays, on a virtual cluster. */
import { beforeEach, expect, test } from 'vitest';
import { FakeCluster } from '#cli/testing/fake-cluster.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { masterEndpointList } from '#protocol/nats/endpoints.ts';
import { CLUSTER } from '#simulation/nodes/node.ts';
import { VirtualCluster } from '../mesos/virtual-cluster.ts';

let cluster: VirtualCluster;

function ask(name: string, request: object) {
  const reply = cluster.requestNats(`${CLUSTER}.${name}`, request);
  if (reply.error) throw new MesozooError(reply.error.code, reply.error.message);
  return reply;
}

function submit(name: string, more: object = {}) {
  return ask('task.submit', { name, command: 'sleep 5', resources: { cpus: 0.1 }, ...more });
}

async function mesozoo(line: string) {
  const client = new FakeCluster();
  for (const { name } of masterEndpointList) client.replies[name] = (request) => ask(name, request);
  const { exitCode, stdout, stderr } = await client.run(...line.split(' '));
  if (exitCode !== 0) throw new Error(stderr);
  return stdout.trim();
}

const stateOf = (taskId: string) => ask('task.get', { taskId }).state;

beforeEach(() => {
  cluster = new VirtualCluster({ agents: 1 });
});

test('a number names a task wherever its id does', () => {
  const { taskId } = submit('first');
  const array = submit('array', { array: { indices: '1-2' }, held: false });
  cluster.run(1_000);
  for (const name of ['get', 'explain', 'follow', 'attach', 'requeue'])
    expect(ask(`task.${name}`, { taskId: '1' }).taskId, name).toBe(taskId);
  expect(ask('task.get', { taskId: 1 }).taskId).toBe(taskId);
  expect(ask('task.get', { taskId: '2_1' }).taskId).toBe(`${array.taskId}_1`);
  expect(ask('task.stats', { taskId: '2' }).tasks).toHaveLength(2);
  expect(ask('task.list', { array: '2' }).tasks).toHaveLength(2);
  expect(ask('task.list', { order: 'oldest', after: 1 }).tasks).toMatchObject([{ number: 2 }]);
  expect(ask('task.bulk', { do: 'kill', array: 2, dryRun: true }).count).toBe(2);
  expect(ask('task.wait', { taskIds: ['1', taskId], timeoutSeconds: 0 }).tasks).toMatchObject([
    { taskId },
  ]);
  submit('third', { dependsOn: [1, { taskId: '2' }], lease: { taskId: '1' } });
  expect(ask('task.get', { taskId: 3 }).request).toMatchObject({
    dependsOn: [taskId, { taskId: array.taskId }],
    lease: { taskId },
  });
  ask('task.change', { taskId: 3, changes: { dependsOn: ['2'] } });
  expect(ask('task.get', { taskId: 3 }).request.dependsOn).toEqual([array.taskId]);
  expect(() => ask('task.get', { taskId: 4 })).toThrow('there is no task 4');
  expect(() => ask('task.kill', {})).toThrow(/taskId/);
});

test.each(['A', 'A_2'])(
  'after "retry %s", the name takes each element from its last run',
  async (word) => {
    const first = submit('A', { array: { indices: '1-3' } });
    ask('task.kill', { taskId: first.taskId, elements: '2' });
    cluster.run(10_000);
    await mesozoo(`retry ${word}`);
    const each = await mesozoo('submit -d --cpus 0.1 --array 1-3 --depends-on each:A -- true');
    const range = await mesozoo('submit -d --cpus 0.1 --depends-on A_[1-3] -- true');
    const states = () => [`${each}_1`, `${each}_2`, `${each}_3`, range].map(stateOf);
    cluster.run(2_000);
    expect(states()).toEqual(['TASK_FINISHED', 'TASK_BLOCKED', 'TASK_FINISHED', 'TASK_BLOCKED']);
    cluster.run(10_000);
    expect(states()).toEqual(Array(4).fill('TASK_FINISHED'));
    expect(await mesozoo('wait A_[1-3]')).toMatch(/^1_1 .*\n2(_2)? .*\n1_3 /);
    await expect(mesozoo('submit -d --array 1-4 --depends-on each:A -- true')).rejects.toThrow(
      /dependsOn/,
    );

    ask('task.retry', { taskId: each, elements: '2' });
    ask('task.retry', { taskId: `${each}_2` });
    cluster.run(2_000);
    expect(['5', '6'].map(stateOf)).toEqual(['TASK_FINISHED', 'TASK_FINISHED']);
    expect((await mesozoo('retry A_[2-999999999]')).split('\n')).toHaveLength(2);
  },
);

test('the name of an array retries what no retry has finished, and finds each last run', async () => {
  const { taskId } = submit('A', { array: { indices: '1-4' } });
  ask('task.kill', { taskId, elements: '2-4' });
  cluster.run(10_000);
  for (const word of ['A_2', 'A_[3]', 'A']) {
    await mesozoo(`retry ${word}`);
    cluster.run(10_000);
  }
  expect(ask('task.get', { taskId: 4 }).request.array).toEqual({ indices: '4' });
  expect(await mesozoo('wait A_[1-4]')).toMatch(/^1_1 .*\n2 .*\n3_3 .*\n4_4 /);
});

test('the elements of a singleton array run side by side, but not beside another of the name', () => {
  const singleton = { singleton: true, array: { indices: '1-2' } };
  submit('y', { singleton: true });
  submit('y', singleton);
  submit('y', singleton);
  submit('y', { singleton: true });
  const running = () =>
    ['1', '2_1', '2_2', '3_1', '3_2', '4'].filter((id) => stateOf(id) === 'TASK_RUNNING');
  cluster.run(2_500);
  for (const expected of [['1'], ['2_1', '2_2'], ['3_1', '3_2'], ['4']]) {
    expect(running()).toEqual(expected);
    cluster.run(5_000);
  }
});
