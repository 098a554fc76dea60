/** `singleton: true` on a real master. `bounds` counts the processes at every message. */
import { beforeEach, expect, test } from 'vitest';
import type { FakeAgent } from '#actors/master/testing/fake-agent.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { ServiceCluster } from '../testing/service-cluster.ts';

const singleton = { count: 1, singleton: true };
let world: ServiceCluster;
let agent: FakeAgent;
beforeEach(() => {
  world = new ServiceCluster();
  world.deploy(singleton);
  agent = world.running[0]!.agent;
});

const getReasons = () => `${world.status.warnings} ${world.status.instances[0]?.message}`;
const expectWait = (forMs: number) => {
  world.run(forMs);
  expect(world.started).toHaveLength(1);
  expect(getReasons()).toContain(`may still run on ${agent.agentId}`);
};
const expectReplacement = () => {
  world.run(10_000);
  expect([world.status.ready, world.started.length, world.bounds.runningMax]).toEqual([1, 2, 1]);
};

test('it is not replaced until its silent agent confirms the end, under any leader', () => {
  agent.silent = true;
  expectWait(15_000);
  expectWait(60_000);
  world.failOver();
  expectWait(30_000);
  agent.silent = false;
  agent.slowToAbandon = true;
  expectWait(10_000);
  agent.slowToAbandon = false;
  expectReplacement();
});

test('an operator ends the wait, also for an agent that the master has forgotten', () => {
  agent.silent = true;
  expectWait(60_000);
  agent.attempts.clear();
  expect(world.call('cluster.gone', { agentId: agent.agentId }).services).toEqual(['web']);
  expectReplacement();
});

test.each(['service.restart', 'service.stop'] as const)('%s does not end the wait', (name) => {
  agent.silent = true;
  world.call(name);
  expectWait(90_000);
  world.apply({ ...singleton, command: 'v2' });
  expectWait(10_000);
});

test('a removal lasts until the end is confirmed, so that a new service cannot overlap', () => {
  agent.silent = true;
  world.call('service.remove');
  expectWait(90_000);
  expect(() => world.apply(singleton)).toThrow('is being removed');
  agent.silent = false;
  world.run(5_000);
  world.apply(singleton);
  expectReplacement();
});

test('updates, rollbacks and drains stop it first', () => {
  world.apply({ ...singleton, command: 'crash' });
  expect(world.finish().state).toBe('rolledBack');
  world.call('cluster.drain', { agentId: world.running[0]!.agent.agentId });
  const { length } = world.started;
  world.run(10_000);
  expect([world.commands, world.started.length]).toEqual([['v1'], length + 1]);
  expect(world.bounds.runningMax).toBe(1);
});

test('a drain leaves it running while no other agent has room', () => {
  for (const { agentId } of world.agents) world.call('cluster.drain', { agentId });
  world.run(10_000);
  expect([world.status.ready, world.started.length]).toEqual([1, 1]);
  expect(getReasons()).toContain('another agent has room');
});

test('a version that becomes a singleton waits for the instances of all indexes', () => {
  world.deploy({ count: 3 });
  world.running[2]!.agent.silent = true;
  world.apply({ ...singleton, command: 'v2' });
  world.run(60_000);
  expect(world.commands).toEqual(['v1']);
});

test('an automatic rollback to it leaves one instance of a higher count', () => {
  world.apply({ count: 3, command: 'crash' });
  expect(world.finish().state).toBe('rolledBack');
  expect(world.commands).toEqual(['v1']);
});

test('whatever would start a second process is refused', () => {
  for (const changes of [
    { count: 2 },
    { count: 'per-agent' as const },
    { update: { maxSurge: 1 } },
    { update: { canary: 1 } },
  ])
    expect(() => world.apply({ ...singleton, ...changes })).toThrow('at most one process');
  expect(() => world.call('service.scale', { count: 2 })).toThrow('at most one process');
  const { taskId } = world.status.instances[0]!;
  expect(() => world.call('task.change', { taskId, changes: { requeue: true } })).toThrow(
    'service',
  );
  world.call('task.kill', { taskId });
  world.run(3_000);
  expect(() => world.call('task.retry', { taskId })).toThrow('belongs to the service web');
  expect(() => world.call('task.requeue', { taskId, evenIfEnded: true })).toThrow(
    'the service web',
  );
  world.deploy({ count: 2 });
  expect(() => world.apply({ singleton: true, count: undefined })).toThrow('at most one process');
});

test('it is killed and replaced if the record of its task is invalid', () => {
  const path = treePaths.taskState(world.status.instances[0]!.taskId as TaskId);
  world.cluster.coord.write('set', { path, data: '{}' });
  world.failOver();
  expectReplacement();
});

test.each(['service-instances', 'tasks'])(
  'it is replaced if the commit of its loss is cut before the write to %s',
  (directory) => {
    world = new ServiceCluster(undefined, { multiOperationsMax: 3 });
    world.deploy(singleton);
    agent = world.running[0]!.agent;
    const { taskId } = world.status.instances[0]!;
    agent.silent = true;
    const { coord } = world.cluster;
    const { refuse } = coord;
    let isCut = false;
    coord.refuse = (name, request) => {
      if (name !== 'multi') return undefined;
      const service = new TextDecoder().decode(coord.nodes.get('/mesozoo/services/web')!.data);
      isCut ||=
        service.includes('unconfirmed') &&
        JSON.stringify(request).includes(`/mesozoo/${directory}/`);
      if (!isCut) return undefined;
      world.master.kill();
      return 'NO_NODE';
    };
    world.run(75_000);
    expect(isCut).toBe(true);
    coord.refuse = refuse;
    agent.silent = false;
    agent.slowToAbandon = true;
    world.failOver();
    world.run(5_000);
    expect(world.started).toHaveLength(1);
    agent.slowToAbandon = false;
    expectReplacement();
    expect(world.cluster.get(taskId as TaskId).state).toBe('TASK_LOST');
  },
);
