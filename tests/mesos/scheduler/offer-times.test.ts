/** An offer over HTTP lasts, and who never answers one holds nobody up for long. */
import { expect, test } from 'vitest';
import { VirtualCluster } from '../virtual-cluster.ts';
import { HttpFramework, launch, submit, task } from './frameworks.ts';

function offered() {
  const cluster = new VirtualCluster({ agents: 1 });
  const framework = new HttpFramework(cluster, 'slow');
  const use = () => {
    expect(framework.heard('RESCIND')).toEqual([]);
    framework.accept(framework.offers, launch(task('late', framework.offers[0])));
    return framework.last('late');
  };
  return { cluster, framework, use };
}

test('an offer stands as long as nobody else wants anything', () => {
  const { framework, use } = offered();
  framework.run(120_000);
  expect(use().state).toBe('TASK_RUNNING');
});

test('who has answered before has all of it for 30 s, whoever waits', () => {
  const { cluster, framework, use } = offered();
  framework.accept(framework.offers);
  submit(cluster, 2);
  framework.run(30_000);
  expect(use().state).toBe('TASK_RUNNING');
});

test('a task does not wait for one that has never answered, whose offer is still good for the rest', () => {
  const { cluster, framework, use } = offered();
  const state = submit(cluster, 1);
  framework.run(3_000);
  expect(state()).toBe('TASK_RUNNING');
  framework.run(27_000);
  expect(use().state).toBe('TASK_RUNNING');
});

test.each([
  ['the agent', 2, 'default'],
  ['the maximum of its role', 1, 'slow'],
])('where %s has no room left, its task is lost, not wrong', (_, cpus, queue) => {
  const cluster = new VirtualCluster({ agents: 1 });
  cluster.askNats('mz.role.set', { role: 'slow', maximum: 'cpus=1' });
  const framework = new HttpFramework(cluster, 'slow');
  submit(cluster, cpus, { queue });
  submit(cluster, 0.1, { resources: { cpus: 0, mem: 64 } });
  framework.run(5_000);
  framework.accept(framework.offers, launch(task('late', framework.offers[0])));
  expect(framework.last('late')).toMatchObject({
    state: 'TASK_LOST',
    reason: 'REASON_INVALID_OFFERS',
  });
});

test('one that falls silent holds tasks up once', () => {
  const { cluster, framework } = offered();
  framework.accept(framework.offers);
  for (const withinMs of [36_000, 3_000, 3_000, 3_000]) {
    const state = submit(cluster, 2, { command: 'true' });
    cluster.run(withinMs);
    expect(state()).toBe('TASK_FINISHED');
    cluster.run(20_000);
  }
});
