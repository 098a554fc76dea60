import { expect, test } from 'vitest';
import { SmallCluster } from '../../testing/small-cluster.ts';

test('an agent without root gets only tasks of its account, or those that every agent would refuse', () => {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  for (const [index, name] of ['anna', 'bob'].entries()) {
    const agent = cluster.agent(name, master, { cpus: 2 });
    agent.account = { name, uid: 1000 + index };
    agent.register();
  }
  cluster.run(5_000);
  const ids = ['bob', '1001', 'bob', 'carl'].map((user) => cluster.submit({ name: 'id', user }));
  cluster.run(100);
  expect(ids.map((id) => cluster.get(id).attempt?.agentId)).toEqual([
    'bob',
    'bob',
    undefined,
    'anna',
  ]);
  expect(JSON.stringify(cluster.ask('task.explain', { taskId: ids[2] }))).toContain(
    'it runs neither as bob nor as root',
  );
});
