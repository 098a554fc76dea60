import { expect, test } from 'vitest';
import { SmallCluster } from '../../testing/small-cluster.ts';

test('under drf an unused guarantee is kept free, and under capacity it is lent', () => {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const agent = cluster.agent('a1', master, { cpus: 4 });
  agent.onLaunch = ({ attemptId }) => agent.run(attemptId);
  cluster.run(100);
  cluster.ask('policy.set', { policy: 'drf' });
  cluster.ask('role.set', { role: 'owed', guarantee: { cpus: 2 } });
  const ids: string[] = [];
  const submit = (queue: string) =>
    ids.push(cluster.submit({ name: 'n', queue, resources: { cpus: 1 } }));
  const running = () => {
    cluster.run(1000);
    return ids.flatMap((id, index) => (cluster.get(id).state === 'TASK_RUNNING' ? [index] : []));
  };
  for (let count = 0; count < 4; count++) submit('greedy');
  expect(running()).toEqual([0, 1]);
  expect(cluster.ask('task.explain', { taskId: ids[2] }).summary).toMatch(
    /owed has an unused guarantee of cpus/,
  );
  submit('owed/below');
  expect(running()).toEqual([0, 1, 4]);
  agent.finish(cluster.attempt(ids[0]!));
  expect(running()).toEqual([1, 2, 4]);
  cluster.ask('policy.set', { policy: 'capacity' });
  expect(running()).toEqual([1, 2, 3, 4]);
  expect(cluster.crashes).toEqual([]);
});
