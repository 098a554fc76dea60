/** The master's offer options, which runtime/process/config.ts reads. */
import { expect, test } from 'vitest';
import { fromMesos } from '#protocol/resources/mesos-resources.ts';
import { TestFramework } from '../../framework/testing/test-framework.ts';
import type { OfferSettings } from '../config/options.ts';
import { SmallCluster } from '../testing/small-cluster.ts';

function withSettings(offers: Partial<OfferSettings>) {
  const cluster = new SmallCluster();
  const master = cluster.master('m1', { offers });
  cluster.lead(master);
  const agent = cluster.agent('a1', master, { cpus: 4, mem: 1024 });
  cluster.run(100);
  const framework = new TestFramework(cluster.world, 'f1', { id: { value: 'fw' } });
  cluster.world.runUntil(() => framework.offers.length > 0);
  return { cluster, agent, framework };
}

test('the offer timeout', () => {
  const { cluster, framework } = withSettings({ timeoutMs: 90_000 });
  cluster.run(88_000);
  expect(framework.received).not.toContain('rescinded');
  cluster.run(3_000);
  expect(framework.received).toContain('rescinded');
});

test('the offer timeout while a task waits for resources', () => {
  const { cluster, framework } = withSettings({ contendedTimeoutMs: 6_000 });
  const id = cluster.submit({ name: 'waits', resources: { cpus: 3 } });
  cluster.run(5_000);
  expect(cluster.get(id).state).toBe('TASK_QUEUED');
  cluster.run(2_000);
  expect(cluster.get(id).state).toBe('TASK_STAGING');
  expect(framework.received).toContain('rescinded');
});

test.each([
  ['nothing', undefined],
  ['less than nothing', { refuse_seconds: -1 }],
  ['more than the most', { refuse_seconds: 1e12 }],
  ['for ever', { refuse_seconds: Number.POSITIVE_INFINITY }],
  ['less than anything', { refuse_seconds: Number.NEGATIVE_INFINITY }],
])('the duration of a filter that specifies %s', (_, filters) => {
  const { cluster, framework } = withSettings({ refuseSeconds: 20, refuseSecondsMax: 20 });
  framework.scheduler.decline(framework.take(), filters);
  cluster.run(19_000);
  expect(framework.offers).toEqual([]);
  cluster.run(2_000);
  expect(framework.offers).toHaveLength(1);
});

test('the minimum allocatable resources', () => {
  const { cluster, agent, framework } = withSettings({ minAllocatable: [{ cpus: 2, mem: 512 }] });
  const launch = (id: string, cpus: number) => {
    const task = framework.task(id, 'a1', cpus);
    framework.scheduler.launch(framework.take(), [task], { refuse_seconds: 0 });
    cluster.run(2_000);
  };
  launch('t1', 2);
  expect(fromMesos(framework.offers[0]!.resources).cpus).toBe(2);
  launch('t2', 0.5);
  expect(agent.started).toHaveLength(2);
  expect(framework.offers).toEqual([]);
});
