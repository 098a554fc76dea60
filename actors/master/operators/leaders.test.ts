/** Role and policy changes on a master with agents and tasks, across a failover. */
import { expect, test } from 'vitest';
import { SmallCluster } from '../testing/small-cluster.ts';

test('roles and the policy change while tasks wait and run, and outlive their leader', () => {
  const cluster = new SmallCluster();
  const first = cluster.master('m1');
  cluster.lead(first);
  const second = cluster.master('m2');
  cluster.run(500);
  const agent = cluster.agent('a1', first);
  cluster.run(100);
  const resources = { cpus: 1 };
  cluster.ask('role.set', { role: 'team', tasksMax: 1 });
  const tasks = ['one', 'two'].map((name) => cluster.submit({ name, queue: 'team/a', resources }));
  cluster.run(100);
  expect(tasks.map((id) => cluster.get(id).state)).toEqual(['TASK_STAGING', 'TASK_QUEUED']);
  agent.run(cluster.attempt(tasks[0]!));
  cluster.ask('policy.set', { policy: 'capacity' });
  expect(cluster.refusal('role.set', { role: 'team/a', guarantee: 'cpus=99' })).toMatchObject({
    code: 'BAD_REQUEST',
    definite: true,
    message: expect.stringContaining('"guarantee"'),
  });

  first.kill();
  cluster.expireSessions(first);
  cluster.lead(second);
  cluster.follow(second);
  cluster.run(1_000);
  expect(cluster.ask('policy.get', {})).toMatchObject({ policy: 'capacity', strict: false });
  expect(cluster.ask('role.list', {})).toMatchObject({
    roles: [
      { role: 'team', isSet: true, settings: { tasksMax: 1 }, tasks: 1, waiting: 1 },
      { role: 'team/a', isSet: false, tasks: 1, waiting: 1, allocated: { cpus: 1 } },
    ],
  });
  expect(cluster.get(tasks[1]!).state).toBe('TASK_QUEUED');
  cluster.ask('role.set', { role: 'team', tasksMax: null });
  cluster.run(100);
  expect(cluster.get(tasks[1]!).state).toBe('TASK_STAGING');
  second.actor.invariants();
  expect(cluster.crashes).toEqual([]);
});
