import { expect, test } from 'vitest';
import { ServiceCluster } from '../testing/service-cluster.ts';

test('the warnings with which agents start instances are a bounded number of notes', () => {
  const world = new ServiceCluster([]);
  for (let count = 0; count < 5; count++) {
    const agent = world.addAgent({});
    agent.onLaunch = ({ attemptId }) =>
      agent.status(attemptId, 'TASK_RUNNING', { message: 'beware' });
  }
  world.apply({ count: 'per-agent' });
  world.run(10_000);
  expect(world.status.notes).toEqual([
    ...Array(3).fill(expect.stringMatching(/^on a\d.host, beware$/)),
    'its tasks have 2 more such warnings',
  ]);
});
