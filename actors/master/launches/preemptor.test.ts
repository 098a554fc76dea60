/** Preemption: roles below their guarantee regain it from roles above theirs. */
import { expect, test } from 'vitest';
import { fromMesos } from '#protocol/resources/mesos-resources.ts';
import type { PolicyName } from '../scheduling/policies/contract.ts';
import { SmallCluster } from '../testing/small-cluster.ts';
import { withFramework } from '../testing/with-framework.ts';

function full(policy: PolicyName) {
  const cluster = new SmallCluster();
  const master = cluster.master('m1', { policy });
  cluster.lead(master);
  const agent = cluster.agent('a1', master, { cpus: 4 });
  cluster.run(100);
  const tasks = [1, 2, 3, 4].map((number) =>
    cluster.submit({ name: `a${number}`, queue: 'a', resources: { cpus: 1 } }),
  );
  cluster.run(500);
  for (const id of tasks) agent.run(cluster.attempt(id));
  cluster.run(100);
  return { cluster, master, agent, tasks };
}

test('under capacity, the newest tasks of the role above its guarantee are requeued without using an attempt', () => {
  const { cluster, master, agent, tasks } = full('capacity');
  const owed = [1, 2, 3].map((number) =>
    cluster.submit({ name: `b${number}`, queue: 'b', resources: { cpus: 1 } }),
  );
  cluster.run(5_000);
  const states = (ids: readonly string[]) => ids.map((id) => cluster.get(id).state);
  expect(agent.killed).toHaveLength(2);
  expect(states(tasks)).toEqual(['TASK_RUNNING', 'TASK_RUNNING', 'TASK_QUEUED', 'TASK_QUEUED']);
  expect(states(owed)).toEqual(['TASK_STAGING', 'TASK_STAGING', 'TASK_QUEUED']);
  expect(cluster.get(tasks[3]!)).toMatchObject({ reason: 'REASON_CONTAINER_PREEMPTED' });
  // No role is below its guarantee now, so nothing more changes.
  cluster.run(30_000);
  expect(agent.killed).toHaveLength(2);
  for (const id of tasks.slice(0, 2)) agent.finish(cluster.attempt(id));
  cluster.run(1_000);
  agent.run(cluster.attempt(tasks[2]!, 2));
  cluster.run(100);
  expect(cluster.get(tasks[2]!)).toMatchObject({ state: 'TASK_RUNNING' });
  master.actor.invariants();
  expect(cluster.crashes).toEqual([]);
});

test('the next leader knows the priorities and ages of the tasks', () => {
  const cluster = new SmallCluster();
  const master = cluster.master('m1', { policy: 'capacity' });
  cluster.lead(master);
  const agent = cluster.agent('a1', master, { cpus: 4 });
  cluster.run(100);
  const tasks = [0, 1, 0, 1].map((priority, number) => {
    const id = cluster.submit({ name: `a${number}`, queue: 'a', priority, resources: { cpus: 1 } });
    cluster.run(100);
    agent.run(cluster.attempt(id));
    return id;
  });
  cluster.failOver(master);
  cluster.run(3_000);
  for (const expected of [tasks[2], tasks[0]]) {
    cluster.submit({ name: 'b', queue: 'b', resources: { cpus: 1 } });
    cluster.run(3_000);
    expect(agent.killed.at(-1)).toBe(cluster.attempt(expected!));
  }
  expect(agent.killed).toHaveLength(2);
});

test.each(['fcfs', 'lrf', 'drf'] as const)('under %s no task is preempted', (policy) => {
  const { cluster, agent } = full(policy);
  cluster.submit({ name: 'b', queue: 'b', resources: { cpus: 1 } });
  cluster.run(30_000);
  expect(agent.killed).toEqual([]);
});

test('a guarantee is reclaimed from one large task, and explain says when it cannot be', () => {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const agent = cluster.agent('a1', master, { cpus: 2 });
  cluster.run(100);
  const large = cluster.submit({ name: 'large', queue: 'lo', resources: { cpus: 2 } });
  cluster.run(500);
  agent.run(cluster.attempt(large));
  cluster.ask('role.set', { role: 'vip', guarantee: 'cpus=1' });
  const tooLarge = cluster.submit({ name: 'wide', queue: 'vip', resources: { cpus: 2 } });
  for (const [policy, reason] of [
    ['fcfs', /"fcfs" ignores guarantees/],
    ['drf', /"drf" preempts no running task/],
    ['capacity', /cannot be reclaimed: the task needs more than is left of it/],
  ] as const) {
    cluster.ask('policy.set', { policy });
    cluster.run(2_000);
    expect(cluster.ask('task.explain', { taskId: tooLarge }).guarantee).toMatch(reason);
  }
  cluster.ask('task.kill', { taskId: tooLarge });
  expect(agent.killed).toEqual([]);
  const small = cluster.submit({ name: 'small', queue: 'vip' });
  cluster.run(10_000);
  expect(agent.killed).toEqual([cluster.attempt(large)]);
  expect([large, small].map((id) => cluster.get(id).state)).toEqual([
    'TASK_QUEUED',
    'TASK_STAGING',
  ]);
});

test('under drf, a new guarantee rescinds an open offer although its role is idle', () => {
  const { cluster, offered, settle } = withFramework();
  const countCpus = () => fromMesos(offered()).cpus;
  const before = countCpus();
  cluster.ask('policy.set', { policy: 'drf' });
  cluster.ask('role.set', { role: 'idle', guarantee: 'cpus=1' });
  settle();
  expect(countCpus()).toBe(before - 1);
});
