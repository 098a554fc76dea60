/** The choice of agents for instances that crash or wait, and bulk actions, on a real master. */

import { beforeEach, expect, test } from 'vitest';
import type { AttemptId } from '#protocol/core/ids.ts';
import { BatchWork } from '../testing/batch-work.ts';
import { ServiceCluster } from '../testing/service-cluster.ts';

let world: ServiceCluster;
beforeEach(() => {
  world = new ServiceCluster();
});

const countByAgent = () =>
  world.agents.map(
    (agent) => world.running.filter((one) => one.agent === agent && one.command === 'v1').length,
  );
const fillAgents = () =>
  world.agents.map(() =>
    world.cluster.submit({ name: 'batch', command: 'batch', resources: { cpus: 4 } }),
  );

test('retries avoid the agent on which the version fails, and the status names it', () => {
  const broken = world.agents[0]!;
  broken.onLaunch = ({ attemptId }) => broken.status(attemptId, 'TASK_FAILED', { exitCode: 127 });
  world.deploy();
  expect(broken.started).toHaveLength(1);
  expect(world.status.warnings).toEqual([expect.stringContaining('has crashed on a1')]);
});

test('a version that crashes everywhere blames no agent while its next try is ready', () => {
  world.apply({ count: 1, update: { minReadySeconds: 10 } });
  world.run(2_000);
  world.crash(world.running[0]!);
  world.run(3_000);
  expect(world.status).toMatchObject({ ready: 1, warnings: [] });
});

test('one crash of an available instance does not move it', () => {
  world.deploy();
  world.crash(world.running[0]!);
  world.run(3_000);
  expect([countByAgent(), world.status.warnings]).toEqual([[1, 1, 1], []]);
});

test('instances that have waited are spread, although one agent has room first', () => {
  const batch = fillAgents();
  world.run(500);
  world.apply({ count: 6 });
  world.run(5_000);
  for (const taskId of batch) {
    world.call('task.kill', { taskId });
    world.run(300);
  }
  world.finish();
  expect(countByAgent()).toEqual([2, 2, 2]);
});

test('they all take the only agent with room, and the status says when another has some', () => {
  const [first, second] = fillAgents();
  world.run(500);
  world.apply({ count: 4 });
  world.run(5_000);
  world.call('task.kill', { taskId: first });
  expect(world.finish().state).toBe('succeeded');
  expect(world.status.warnings).toEqual([]);
  world.call('task.kill', { taskId: second });
  world.run(500);
  expect(world.status.warnings).toEqual([
    expect.stringMatching(/all instances run on a\d, although/),
  ]);
});

test.each([
  [8_000, [2, 2, 2]],
  [30_000, [6, 0, 0]],
])('a restarted cluster waits a while for agents that are %i ms late', (lateMs, expected) => {
  world.deploy({ count: 6 });
  world.run(1_000);
  world.call('service.stop');
  world.run(5_000);
  for (const agent of world.agents.slice(1)) agent.silent = true;
  world.failOver();
  world.call('service.restart');
  world.run(lateMs);
  for (const agent of world.agents) agent.silent = false;
  world.finish();
  expect(countByAgent()).toEqual(expected);
});

test('beside a full queue, instances keep the first room and move to what appears soon after', () => {
  const batch = new BatchWork(world);
  batch.submit(40);
  world.apply({ count: 6, resources: { cpus: 0.5, mem: 64, ports: 1 } });
  const [first, ...others] = world.agents;
  for (let count = 0; count < 3; count++) batch.finishOne(first);
  expect([countByAgent(), batch.started.length]).toEqual([[2, 0, 0], 12]);
  for (const agent of others) batch.finishOne(agent);
  expect([countByAgent(), batch.running.length]).toEqual([[2, 2, 2], 9]);
});

test('instances that were preempted are spread again, beside a full queue', () => {
  const batch = new BatchWork(world);
  world.call('policy.set', { policy: 'capacity' });
  world.call('role.set', { role: 'hi', guarantee: 'cpus=12' });
  world.deploy({ count: 6 });
  batch.submit(3, { queue: 'hi', resources: { cpus: 4 } });
  world.run(15_000);
  batch.submit(40);
  expect(countByAgent()).toEqual([0, 0, 0]);
  for (const agent of world.agents) batch.finishOne(agent);
  expect(countByAgent()).toEqual([2, 2, 2]);
});

test.each([
  { queued: 0, lateMs: 4_000 },
  { queued: 40, lateMs: 1_000 },
  { queued: 40, lateMs: 5_000 },
])('a cluster that starts again spreads its instances: %j', ({ queued, lateMs }) => {
  const batch = new BatchWork(world);
  world.deploy({ count: 6, resources: { cpus: 0.5, mem: 64, ports: 1 } });
  for (let second = 0; second < 5; second++) {
    for (const agent of world.agents)
      agent.send({ type: 'draining', epoch: agent.epoch, instances: [...agent.attempts.keys()] });
    world.run(1_000);
  }
  if (queued > 0) batch.submit(queued);
  expect(world.running).toEqual([]);
  const late = world.agents.slice(1);
  for (const agent of late) agent.silent = true;
  world.failOver();
  for (const agent of late) {
    world.run(lateMs);
    agent.silent = false;
  }
  world.run(6_000);
  expect([countByAgent(), batch.started.length]).toEqual([[2, 2, 2], queued && 9]);
  expect(world.status.instances.map(({ restarts }) => restarts)).toEqual([0, 0, 0, 0, 0, 0]);
});

test.each([{}, { owner: 'local' }, { name: '*' }, { search: 'state:running' }])(
  'a bulk kill of %j spares services, and says so',
  (filter) => {
    world.deploy();
    const taskId = world.cluster.submit({
      name: 'batch',
      command: 'batch',
      labels: { service: 'web' },
    });
    world.run(500);
    const reply = world.call('task.bulk', { do: 'kill', ...filter });
    expect(reply).toEqual({ count: 1, taskIds: [taskId], sparedServices: ['web'] });
    world.run(500);
    expect([world.commands, world.started.length]).toEqual([['v1', 'v1', 'v1'], 4]);
  },
);

test('a bulk kill reaches an instance by its number, and a bulk retry does not run it again', () => {
  world.deploy();
  const { number } = world.call('task.get', { taskId: world.status.instances[0]!.taskId });
  expect(world.call('task.bulk', { do: 'kill', numbers: [number] }).count).toBe(1);
  world.run(2_000);
  expect(world.call('task.bulk', { do: 'retry' })).toMatchObject({
    count: 0,
    sparedServices: ['web'],
  });
});

test('an agent that returns with a lost process on a reserved port does not get that port twice', () => {
  world.deploy({ count: 1, volumes: [{ name: 'data', sizeMiB: 1 }] });
  const { agent, launch } = world.running[0]!;
  world.crash(world.running[0]!);
  world.run(100);
  const message = { ...launch, attemptId: `lost.${launch.epoch}.1` as AttemptId };
  agent.attempts.set(message.attemptId, {
    message,
    state: 'TASK_RUNNING',
    number: 2,
    unacknowledged: [],
  });
  agent.slowToAbandon = true;
  agent.register();
  world.run(5_000);
  const { ports } = world.status.instances[0]!;
  expect([world.status.ready, ports]).toEqual([1, [31_001]]);
});
