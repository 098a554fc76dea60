/** Values in requests that would be lost on their way to a task. */
import { expect, test } from 'vitest';
import { SmallCluster } from '../../testing/small-cluster.ts';

function start() {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  cluster.agent('a1', master, { cpus: 1, ...{ licence: 1 } });
  cluster.run(100);
  return cluster;
}

test('an amount below 0.001 is rounded up, so that it waits while the resource is used up', () => {
  const cluster = start();
  const resources = { cpus: 0.0004, mem: 1e-9, disk: 0.0001, licence: 0.0004 };
  const tiny = cluster.submit({ name: 'tiny', resources });
  cluster.submit({ name: 'rest', resources: { cpus: 0.999, mem: 1 } });
  const taskId = cluster.submit({ name: 'late', resources });
  cluster.run(100);
  expect(cluster.get(tiny).attempt?.resources).toMatchObject({
    cpus: 0.001,
    mem: 0.001,
    disk: 0.001,
    licence: 0.001,
  });
  cluster.ask('task.change', { taskId, changes: { resources: { cpus: 0.0001 } } });
  cluster.run(100);
  expect(cluster.get(taskId).state).toBe('TASK_QUEUED');
  cluster.ask('task.change', { taskId, changes: { resources: { cpus: 0 } } });
  cluster.run(100);
  expect(cluster.get(taskId).state).toBe('TASK_STAGING');
});

test.each(['json', 'msgpack'] as const)(
  'the key __proto__ is rejected in every map: %s',
  (format) => {
    const cluster = start();
    const map = { ['__proto__']: '1' };
    const task = { name: 'n', command: 'true' };
    const requests = [
      ...['env', 'sealedEnv', 'secrets', 'labels', 'resources'].map(
        (field) => ['task.submit', { ...task, [field]: map }, field] as const,
      ),
      ['task.exec', { taskId: 't', command: 'true', env: map }, 'env'],
      ['cron.add', { schedule: '@daily', task: { ...task, env: map } }, 'task.env'],
    ] as const;
    for (const [name, request, path] of requests)
      expect(cluster.refusal(name, request, format).message).toContain(
        `"${path}.__proto__" is not valid`,
      );
    const env = { __proto_: 'x', constructor: 'y' };
    const { taskId } = cluster.ask('task.submit', { ...task, env }, format);
    expect(cluster.get(taskId as string).request.env).toEqual(env);
  },
);
