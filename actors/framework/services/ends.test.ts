/** The last end of each index, on a real master. */
import { beforeEach, expect, test } from 'vitest';
import { treePaths } from '#protocol/znodes/paths.ts';
import { ServiceCluster } from './testing/service-cluster.ts';

let world: ServiceCluster;
beforeEach(() => {
  world = new ServiceCluster();
  world.deploy({ count: 2 });
});

const listCauses = () => world.status.lastEnds!.map(({ index, cause }) => `${index}:${cause}`);

test('a crash is shown after the restart, and after a failover', () => {
  expect(world.status.lastEnds).toEqual([]);
  const { taskId, agentId } = world.status.instances[1]!;
  world.crash(world.running.find(({ index }) => index === 1)!);
  world.run(3_000);
  world.failOver();
  expect(world.status).toMatchObject({
    ready: 2,
    lastEnds: [
      { index: 1, version: 1, taskId, agentId, cause: 'exit', exitCode: 3, message: 'exit code 3' },
    ],
  });
});

test.each([
  ['TASK_FAILED', 'REASON_CONTAINER_LIMITATION_MEMORY', 'memory', 'Memory limit exceeded'],
  ['TASK_FAILED', 'REASON_CONTAINER_LIMITATION_DISK', 'disk', 'The volume is full'],
  ['TASK_KILLED', 'REASON_TASK_HEALTH_CHECK_STATUS_UPDATED', 'healthCheck', 'The check failed'],
  ['TASK_KILLED', 'REASON_TASK_KILLED', 'kill', 'The agent was stopped'],
  ['TASK_LOST', 'REASON_AGENT_RESTARTED', 'agentLost', 'The host was shut down'],
] as const)(
  '%s with %s has the cause %s, and keeps its message',
  (state, reason, cause, message) => {
    const { agent, launch } = world.running[0]!;
    agent.status(launch.attemptId, state, { reason, message, signal: 'SIGKILL' });
    world.run(500);
    expect(world.status.lastEnds).toMatchObject([{ cause, message }]);
  },
);

test('a retirement keeps its cause across a failover, and the end outlasts the instance', () => {
  world.apply({ count: 2, command: 'v2' });
  while (!world.status.instances.some(({ state }) => state === 'draining')) world.run(100);
  world.failOver();
  world.finish();
  expect(listCauses()).toEqual(['0:update', '1:update']);
  expect(world.status.lastEnds![0]!.message).toContain('updated to version 2');
  world.call('service.rollback');
  world.finish();
  world.call('service.scale', { count: 1 });
  world.finish();
  expect(listCauses()).toEqual(['0:rollback', '1:scale']);
  world.call('service.restart');
  world.finish();
  expect(listCauses()).toEqual(['0:restart']);
  world.call('cluster.drain', { agentId: world.status.instances[0]!.agentId });
  world.run(10_000);
  expect(listCauses()).toEqual(['0:drain']);
  world.call('service.stop');
  world.run(5_000);
  expect(listCauses()).toEqual(['0:stop']);
  world.call('service.remove');
  world.run(1_000);
  expect(world.cluster.coord.nodes.has(`${treePaths.serviceEnds}/web-0`)).toBe(false);
});
