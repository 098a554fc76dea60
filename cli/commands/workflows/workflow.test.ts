import { expect, test } from 'vitest';
import { FakeCluster } from '../../testing/fake-cluster.ts';

test('workflow start does not take an input for the id that is missing', async () => {
  const cluster = new FakeCluster();
  const { exitCode, stderr } = await cluster.run('workflow', 'start', 'order', '{"amount": 5}');
  expect(exitCode).toBe(2);
  expect(stderr).toContain('mesozoo workflow start order ID INPUT');
  expect(cluster.requests).toEqual([]);
});
