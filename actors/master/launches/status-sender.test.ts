import { expect, test } from 'vitest';
import { TestFramework } from '../../framework/testing/test-framework.ts';
import { SmallCluster } from '../testing/small-cluster.ts';

test('a framework that falls behind gets the first update and the latest, including the end', () => {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const agent = cluster.agent('a1', master);
  const framework = new TestFramework(cluster.world, 'f1', {
    capabilities: [{ type: 'PARTITION_AWARE' }],
  });
  cluster.world.runUntil(() => framework.offers.length > 0);
  framework.scheduler.launch(framework.take(), [framework.task('t1', 'a1', 1)]);
  cluster.world.runUntil(() => agent.started.length > 0);
  const attemptId = agent.started[0]!;

  agent.run(attemptId);
  for (let outage = 0; outage < 4; outage++) {
    agent.silent = true;
    cluster.run(15_000);
    agent.silent = false;
    cluster.run(5_000);
  }
  agent.status(attemptId, 'TASK_FINISHED');
  cluster.run(100);
  for (let update = 0; update < 10; update++) {
    framework.scheduler.acknowledge(framework.updates.at(-1)!);
    cluster.run(100);
  }

  const statesByUuid = new Map(framework.updates.map(({ uuid, state }) => [uuid, state]));
  expect([...statesByUuid.values()]).toEqual([
    'TASK_STARTING',
    'TASK_RUNNING',
    'TASK_UNREACHABLE',
    'TASK_RUNNING',
    'TASK_FINISHED',
  ]);
});
