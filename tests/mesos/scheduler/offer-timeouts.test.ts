/**
 * Offer timeouts over HTTP: offers stay valid, yet an unresponsive framework does not block others
 * for long.
 */
import { expect, test } from 'vitest';
import { VirtualCluster } from '../virtual-cluster.ts';
import { HttpFramework, launch, submit, task } from './frameworks.ts';

function startWithOffer() {
  const cluster = new VirtualCluster({ agents: 1 });
  const framework = new HttpFramework(cluster, 'slow');
  const launchOnOffer = () => {
    expect(framework.received('RESCIND')).toEqual([]);
    framework.accept(framework.offers, launch(task('late', framework.offers[0])));
    return framework.lastStatus('late');
  };
  return { cluster, framework, use: launchOnOffer };
}

test('an offer stays valid while there is no other demand', () => {
  const { framework, use } = startWithOffer();
  framework.run(120_000);
  expect(use().state).toBe('TASK_RUNNING');
});

test('a framework that has responded before holds its offer exclusively for 30 s', () => {
  const { cluster, framework, use } = startWithOffer();
  framework.accept(framework.offers);
  submit(cluster, 2);
  framework.run(30_000);
  expect(use().state).toBe('TASK_RUNNING');
});

test('a task does not wait for a framework that never responded, whose offer stays valid for the remainder', () => {
  const { cluster, framework, use } = startWithOffer();
  const state = submit(cluster, 1);
  framework.run(3_000);
  expect(state()).toBe('TASK_RUNNING');
  framework.run(27_000);
  expect(use().state).toBe('TASK_RUNNING');
});

test.each([
  ['the agent', 2, 'default'],
  ['the maximum of its role', 1, 'slow'],
])('if %s is exhausted, a late launch is TASK_LOST, not TASK_ERROR', (_, cpus, queue) => {
  const cluster = new VirtualCluster({ agents: 1 });
  cluster.requestNats('mz.role.set', { role: 'slow', maximum: 'cpus=1' });
  const framework = new HttpFramework(cluster, 'slow');
  submit(cluster, cpus, { queue });
  submit(cluster, 0.1, { resources: { cpus: 0, mem: 64 } });
  framework.run(5_000);
  framework.accept(framework.offers, launch(task('late', framework.offers[0])));
  expect(framework.lastStatus('late')).toMatchObject({
    state: 'TASK_LOST',
    reason: 'REASON_INVALID_OFFERS',
  });
});

test('a framework that stops responding delays tasks only once', () => {
  const { cluster, framework } = startWithOffer();
  framework.accept(framework.offers);
  for (const withinMs of [36_000, 3_000, 3_000, 3_000]) {
    const state = submit(cluster, 2, { command: 'true' });
    cluster.run(withinMs);
    expect(state()).toBe('TASK_FINISHED');
    cluster.run(20_000);
  }
});
