import { expect, test } from 'vitest';
import { SmallCluster } from '../../master/testing/small-cluster.ts';

test('the images of waiting tasks, schedules and services are needed, also after a failover', () => {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const taskId = cluster.submit({ name: 'waits', image: 'docker.io/library/job' });
  cluster.submit({ name: 'array', image: 'array:1', array: { indices: '1-3' } });
  const task = { name: 'dump', command: 'true', image: 'dump:1' };
  expect(cluster.refusal('cron.add', { schedule: '@yearly', task })).toBeUndefined();
  expect(cluster.refusal('service.apply', { name: 'web', image: 'web:1' })).toBeUndefined();
  cluster.failOver(master);
  cluster.run(1000);
  const names = ['dump:2', 'job:latest', 'array:1', 'dump:1', 'web:1'];
  expect(cluster.ask('agent.request.images', { names }).needed).toEqual(names.slice(1));
  cluster.ask('task.kill', { taskId });
  expect(cluster.ask('agent.request.images', { names }).needed).toEqual(names.slice(2));
});
