/** Which input files a task gets, and from which agents, on one master with fake agents. */
import { expect, test } from 'vitest';
import type { FileAccess, InputSource } from '#protocol/tasks/spec/task-files.ts';
import { MemoryHistory } from '../framework/tasks/history/memory-store.ts';
import { SmallCluster } from './testing/small-cluster.ts';

function started(retention = {}) {
  const cluster = new SmallCluster();
  const master = cluster.master('m1', {
    retention,
    history: new MemoryHistory((run) => cluster.world.clock.after(1, run)),
  });
  cluster.lead(master);
  const agent = cluster.agent('a1', master, { cpus: 40 });
  cluster.run(100);
  const finish = (...ids: string[]) => {
    for (const id of ids) {
      cluster.run(100);
      agent.run(cluster.attempt(id));
      agent.finish(cluster.attempt(id));
    }
    cluster.run(100);
  };
  const inputs = (taskId: string) =>
    cluster.ask('task.inputs', { taskId }).sources as InputSource[];
  const map = cluster.submit({ name: 'map', array: { indices: '1-3' }, artifacts: ['counts'] });
  return { cluster, finish, inputs, map };
}

test.each([
  ['1.6', 1024 * 1024, true],
  ['1.6', 100_000, false],
  // An agent of release 1.5 would refuse the grant.
  ['1.5', 1024 * 1024, false],
])(
  'in a cluster of version %s, %i bytes of output get a grant: %s',
  (version, bytes, isGranted) => {
    const cluster = new SmallCluster(version);
    const master = cluster.master('m1');
    cluster.lead(master);
    const agent = Object.assign(cluster.agent('a1', master), { output: 'x'.repeat(bytes) });
    const taskId = cluster.submit({ name: 'long', retry: { attempts: 2, delaySeconds: 0 } });
    cluster.run(100);
    const attemptId = cluster.attempt(taskId);
    agent.run(attemptId);
    agent.status(attemptId, 'TASK_FAILED', { reason: 'REASON_COMMAND_EXITED', exitCode: 1 });
    cluster.run(2_000);
    expect(cluster.get(taskId).attempts).toBe(2);
    const access = cluster.ask('task.output', { taskId, attempt: 1 }).access as
      | FileAccess
      | undefined;
    expect(access !== undefined).toBe(isGranted);
    if (access === undefined) return;
    const signed = Buffer.from(access.grant, 'base64url').toString();
    expect(signed).toContain(`"to":"output","attemptId":"${attemptId}"`);
  },
);

test('a reduce gets the files of all elements, or of those that it names', () => {
  const { cluster, finish, inputs, map } = started();
  const all = cluster.submit({ name: 'all', dependsOn: [map] });
  const some = cluster.submit({ name: 'some', dependsOn: [{ taskId: map, elements: '1,3' }] });
  finish(`${map}_1`, `${map}_2`, `${map}_3`);
  expect(inputs(all)).toMatchObject([
    { name: 'map', indices: '1-3', byIndex: true, agents: [{ agentId: 'a1' }] },
  ]);
  expect(inputs(some)).toMatchObject([{ indices: '1,3' }]);
});

test("an element and its retry get the files of the matching element and of the array's dependencies", () => {
  const { cluster, finish, inputs, map } = started();
  const model = cluster.submit({ name: 'model', artifacts: ['weights'] });
  const dependsOn = [model, { taskId: map, elements: 'same' }];
  const next = cluster.submit({ name: 'next', array: { indices: '1-3' }, dependsOn });
  finish(model, `${map}_1`, `${map}_2`);
  const expected = [
    { name: 'map', indices: '2' },
    { name: 'model', byIndex: false },
  ];
  expect(inputs(`${next}_2`)).toMatchObject(expected);
  finish(`${next}_2`);
  expect(inputs(cluster.ask('task.retry', { taskId: `${next}_2` }).taskId as string)).toMatchObject(
    expected,
  );
});

test('the retry of an array also provides the files of the elements that had finished before', () => {
  const { cluster, finish, inputs } = started();
  const first = cluster.submit({
    name: 'map',
    array: { indices: '1-3', atOnce: 1 },
    artifacts: ['counts'],
  });
  cluster.ask('task.kill', { taskId: first, elements: '2' });
  finish(`${first}_1`, `${first}_3`);
  const anyway = cluster.submit({ name: 'anyway', dependsOn: [{ taskId: first, when: 'ended' }] });
  expect(inputs(anyway)).toMatchObject([{ indices: '1,3' }]);
  const again = cluster.ask('task.retry', { taskId: first }).taskId as string;
  finish(`${again}_2`);
  expect(inputs(cluster.submit({ name: 'reduce', dependsOn: [again] }))).toMatchObject([
    { indices: '1-3', agents: [{ agentId: 'a1' }] },
  ]);
});

test('archived tasks still provide their files', () => {
  const { cluster, finish, inputs, map } = started({ count: 0 });
  const model = cluster.submit({ name: 'model', artifacts: ['weights'] });
  finish(model, `${map}_1`, `${map}_2`, `${map}_3`);
  cluster.world.runUntil(
    () => (cluster.stateInTree(map) ?? cluster.stateInTree(model)) === undefined,
  );
  const agents = [{ agentId: 'a1' }];
  expect(inputs(cluster.submit({ name: 'late', dependsOn: [map, model, model] }))).toMatchObject([
    { indices: '1-3', agents },
    { name: 'model', agents },
  ]);
  expect(cluster.ask('task.files', { taskId: `${map}_2` })).toMatchObject(agents[0]!);
});

test('dependencies with the same name get directories named by their ids', () => {
  const { cluster, finish, inputs } = started();
  const twins = [1, 2].map(() => cluster.submit({ name: 'twin', artifacts: ['out'] }));
  finish(...twins);
  expect(
    inputs(cluster.submit({ name: 'both', dependsOn: twins })).map(({ name }) => name),
  ).toEqual(twins);
});

test('file names that expand without bound do not harm the master', () => {
  const { cluster } = started();
  const pattern = '%x'.repeat(1000) + '{}'.repeat(3);
  const array = { values: ['%'.repeat(9000)] };
  const id = cluster.submit({
    name: 'n'.repeat(63),
    array,
    output: { stdout: pattern },
    artifacts: [pattern],
  });
  cluster.run(100);
  expect([cluster.get(`${id}_1`).state, cluster.crashes]).toEqual(['TASK_STAGING', []]);
});
