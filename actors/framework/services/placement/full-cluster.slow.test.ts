/** New volumes, migrations, drains and retries when no room is left. Agents have 4 cpus and 1000 MiB of disk. */
import { beforeEach, describe, expect, test } from 'vitest';
import type { FakeAgent } from '#actors/master/testing/fake-agent.ts';
import { BatchWork } from '../testing/batch-work.ts';
import { ServiceCluster } from '../testing/service-cluster.ts';

let world: ServiceCluster;
let batch: BatchWork;
beforeEach(() => {
  world = new ServiceCluster();
  batch = new BatchWork(world);
});

const sized = (cpus: number) => ({ resources: { cpus, mem: 64, ports: 1 } });
const withVolume = (sizeMiB: number) => ({ ...sized(1), volumes: [{ name: 'data', sizeMiB }] });
const listCommands = () => batch.instances.map(({ command }) => command).sort();
const finishOnEachAgent = (rounds: number) => {
  for (let round = 0; round < rounds; round++)
    for (const agent of world.agents) batch.finishOne(agent);
};
const breakFirstVersionOn = (agent: FakeAgent) => {
  const { onLaunch } = agent;
  agent.onLaunch = (launch) => {
    if (launch.info.command!.value !== 'v1') onLaunch(launch);
    else agent.status(launch.attemptId, 'TASK_FAILED', { exitCode: 127 });
  };
};

describe('a new volume', () => {
  test('is created only where its instance has room', () => {
    world.apply({ ...withVolume(5), ...sized(3), count: 4 });
    world.run(2_000);
    expect(world.call('volume.list').volumes).toHaveLength(3);
    world.addAgent();
    expect(world.finish().state).toBe('succeeded');
  });

  test('obeys a spread constraint, although one agent has room first', () => {
    batch.submit(30);
    world.apply({ ...withVolume(5), constraints: [{ attribute: 'hostname', unique: true }] });
    finishOnEachAgent(1);
    expect(world.finish().state).toBe('succeeded');
  });

  test("gets its disk before batch work, on an agent that can have it, outside the role's quota", () => {
    world.call('role.set', { role: 'team', maximum: 'disk=10' });
    for (const agentId of ['a1', 'a2'])
      world.call('volume.create', { name: agentId, sizeMiB: 500, agentId });
    batch.submit(50, { resources: { cpus: 1, mem: 64, disk: 250 } });
    world.apply({ ...withVolume(600), count: 1, queue: 'team' });
    finishOnEachAgent(3);
    expect(world.finish().state).toBe('succeeded');
  });

  test('that fits on no agent reserves nothing, and the status says why', () => {
    world.apply(withVolume(6_000));
    batch.submit(30);
    expect(batch.running).toHaveLength(12);
    expect(world.status.instances[0]!.message).toContain('no agent has 6000 MiB');
  });

  test('that does not fit beside the old one is refused', () => {
    world.deploy({ ...withVolume(600), count: 1 });
    const volumes = ['data', 'log'].map((name) => ({ name, sizeMiB: 600 }));
    expect(() => world.apply({ count: 1, volumes })).toThrow('NO_CAPACITY');
  });
});

describe('beforeDeploy', () => {
  const beforeDeploy = { command: 'migrate' };
  const finishMigration = () => {
    world.run(3_000);
    const { agent, launch } = world.running.find(({ command }) => command === 'migrate')!;
    agent.finish(launch.attemptId);
  };

  test('gets the room of one instance in a crash loop', () => {
    world.deploy(sized(4));
    batch.submit(30);
    for (const agent of world.agents) breakFirstVersionOn(agent);
    for (const process of world.running) world.crash(process);
    world.run(5_000);
    world.apply({ ...sized(4), command: 'v2', beforeDeploy });
    finishMigration();
    expect([world.finish().state, batch.started.length]).toEqual(['succeeded', 0]);
  });

  test('gets the room of a first version that never became ready', () => {
    world.apply({ ...sized(3), command: 'never-ready' });
    world.run(1_000);
    world.apply({ ...sized(3), command: 'v2', beforeDeploy });
    finishMigration();
    expect(world.finish().state).toBe('succeeded');
  });

  test('is preempted after batch work, also by the next leader', () => {
    world.call('policy.set', { policy: 'capacity' });
    batch.submit(11);
    world.apply({ count: 1, ...sized(1), beforeDeploy });
    world.run(1_000);
    world.failOver();
    world.call('role.set', { role: 'hi', guarantee: 'cpus=6' });
    batch.submit(6, { queue: 'hi' });
    world.run(6_000);
    expect([listCommands(), batch.started.length]).toEqual([['migrate'], 17]);
  });

  test('gets the room of the instances that wait for its service', () => {
    const database = { name: 'db', listen: 8081, ...sized(1) };
    world.apply({ ...database, count: 0 });
    world.apply({ ...sized(4), dependsOn: ['db'] });
    world.run(1_000);
    world.apply({ ...database, count: 1, beforeDeploy });
    finishMigration();
    world.run(3_000);
    expect(world.call('service.status', { name: 'db' }).deployment.state).toBe('succeeded');
  });
});

test('no instance stops for a successor that would wait for a dependency', () => {
  const spec = { count: 1, dependsOn: ['db'], update: { maxSurge: 0 } };
  world.apply({ name: 'db', count: 1, listen: 8081, command: 'db' });
  world.deploy(spec);
  world.call('service.scale', { name: 'db', count: 0 });
  world.apply({ ...spec, command: 'v2' });
  world.run(5_000);
  expect(listCommands()).toEqual(['v1']);
  expect(world.status.instances[0]!.message).toContain('waits for the service db');
  world.call('service.scale', { name: 'db', count: 1 });
  expect(world.finish().state).toBe('succeeded');
});

test.each(['never-ready', 'crash'])(
  'the next leader keeps the room for the rollback of a smaller version: %s',
  (command) => {
    const database = { ...withVolume(5), count: 1 };
    world.deploy({ ...database, ...sized(3) });
    batch.submit(30);
    world.apply({ ...database, command, update: { deadlineSeconds: 10 } });
    world.run(4_000);
    world.failOver();
    expect([world.finish().state, batch.started.length]).toEqual(['rolledBack', 9]);
  },
);

test('a restart uses no canaries, and so needs no room for them', () => {
  world.deploy({ ...sized(3), update: { canary: 1 } });
  world.call('service.restart');
  expect(world.finish().state).toBe('succeeded');
});

test.each([
  [undefined, 'succeeded', 11],
  [0, 'rolledBack', 12],
])(
  'beside tasks that do not end, an update with maxUnavailable %s ends as %s',
  (maxUnavailable, state, readyMin) => {
    world.deploy(sized(1));
    batch.submit(30);
    world.apply({ ...sized(1), command: 'v2', update: { maxUnavailable, deadlineSeconds: 10 } });
    world.run(4_500);
    // It counts the nine batch tasks too.
    world.bounds.readyMin = Number.POSITIVE_INFINITY;
    expect(listCommands()).toEqual(['v1', 'v1', 'v1']);
    expect([world.finish().state, world.bounds.readyMin]).toEqual([state, readyMin]);
    expect(batch.started).toHaveLength(9);
  },
);

test('a singleton leaves a drained agent before batch work takes the room', () => {
  world.deploy({ count: 1, singleton: true, ...sized(2) });
  batch.submit(50);
  const { agent } = batch.instances[0]!;
  world.call('cluster.drain', { agentId: agent.agentId });
  world.run(3_000);
  expect(batch.instances[0]!.agent).toBe(agent);
  finishOnEachAgent(2);
  world.run(3_000);
  expect(batch.instances.map((one) => one.agent === agent)).toEqual([false]);
});

test('a drain keeps its replacement, although the drained agent is late for the next leader', () => {
  world.deploy({ count: 1, ...sized(1), update: { minReadySeconds: 5 } });
  batch.submit(30);
  const { agent } = batch.instances[0]!;
  world.call('cluster.drain', { agentId: agent.agentId });
  world.run(1_500);
  finishOnEachAgent(1);
  const replacement = batch.instances[1]!;
  world.setReady(replacement, false);
  world.run(100);
  agent.silent = true;
  world.failOver();
  agent.silent = false;
  if (world.running.includes(replacement)) world.setReady(replacement, true);
  world.run(10_000);
  expect(batch.instances.map(({ launch }) => launch)).toEqual([replacement.launch]);
});

test.each([{ maximum: 'cpus=6' }, { tasksMax: 6 }])(
  'the quota %j is left to instances whose agents return late after a stop of the cluster',
  (quota) => {
    world.call('role.set', { role: 'team', ...quota });
    world.deploy({ ...withVolume(5), count: 2, queue: 'team' });
    const late = batch.instances.map(({ agent }) => agent);
    for (let second = 0; second < 3; second++) {
      for (const agent of late)
        agent.send({ type: 'draining', epoch: agent.epoch, instances: [...agent.attempts.keys()] });
      world.run(1_000);
    }
    expect(world.running).toEqual([]);
    for (const agent of late) agent.silent = true;
    world.failOver();
    world.addAgent();
    batch.submit(30, { queue: 'team' });
    world.run(5_000);
    expect(batch.running).toHaveLength(4);
    for (const agent of late) agent.silent = false;
    world.run(3_000);
    expect([world.status.ready, batch.running.length]).toEqual([2, 4]);
  },
);

test('retries leave the agent on which the version fails before batch work takes the room', () => {
  world.deploy({ count: 1, ...sized(1) });
  batch.submit(50);
  breakFirstVersionOn(batch.instances[0]!.agent);
  world.crash(batch.instances[0]!);
  finishOnEachAgent(6);
  expect(world.status.ready).toBe(1);
});
