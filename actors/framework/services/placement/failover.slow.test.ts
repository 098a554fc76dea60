/** Places outlast their leader, however late their agents register. Agents have 4 cpus each. */
import { beforeEach, expect, test } from 'vitest';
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
const volumes = [{ name: 'data', sizeMiB: 5 }];
const listCommands = () => batch.instances.map(({ command }) => command).sort();
/** Its instances take all the room that there is, and one more waits. */
const applyRival = (cpus = 3) => {
  world.apply({ name: 'rival', command: 'rival', count: 3, listen: 8081, ...sized(cpus) });
  world.run(2_000);
};
const crashFirst = () => {
  const first = batch.instances[0]!;
  world.crash(first);
  world.run(100);
  return first.agent;
};
const failOverWithout = (agent: FakeAgent, forMs: number) => {
  agent.silent = true;
  world.failOver();
  world.run(forMs);
};
const bringBack = (agent: FakeAgent) => {
  agent.silent = false;
  world.run(3_000);
};
const shutDown = (agent: FakeAgent) => {
  for (let second = 0; second < 3; second++) {
    agent.send({ type: 'draining', epoch: agent.epoch, instances: [...agent.attempts.keys()] });
    world.run(1_000);
  }
  agent.send({ type: 'leaving', epoch: agent.epoch });
  agent.silent = true;
  agent.restart();
  world.run(2_000);
};

test.each([{ volumes }, {}])(
  'a waiting instance does not get the room of one whose agent is late (%j)',
  (fields) => {
    world.deploy({ count: 1, ...sized(3), ...fields });
    applyRival();
    const agent = crashFirst();
    failOverWithout(agent, 8_000);
    failOverWithout(agent, 8_000);
    expect(world.status.instances).toMatchObject([{ reservedOn: agent.agentId }]);
    batch.submit(2);
    expect(batch.running).toHaveLength(2);
    bringBack(agent);
    expect(listCommands()).toEqual(['rival', 'rival', 'v1']);
  },
);

test('an update while the agent is late does not give the room away', () => {
  const spec = { count: 1, ...sized(3), volumes };
  world.deploy(spec);
  applyRival();
  const agent = crashFirst();
  failOverWithout(agent, 4_000);
  world.apply({ ...spec, command: 'v2' });
  world.run(1_000);
  expect(world.status.instances).toMatchObject([{ version: 2, reservedOn: agent.agentId }]);
});

test('the room of a larger successor outlasts a failover while its predecessor stops', () => {
  const spec = { count: 1, update: { maxSurge: 0 } };
  world.deploy({ ...spec, ...sized(1) });
  const { agent } = batch.instances[0]!;
  agent.slowToKill = true;
  world.apply({ ...spec, ...sized(3), command: 'v2' });
  applyRival();
  failOverWithout(agent, 5_000);
  bringBack(agent);
  crashFirst();
  world.run(1_000);
  expect(listCommands()).toEqual(['rival', 'rival', 'v2']);
});

test('a successor keeps its room on a late agent when its predecessor ends on another', () => {
  world.deploy({ count: 1, singleton: true, ...sized(3) });
  const { agent } = batch.instances[0]!;
  agent.slowToKill = true;
  world.call('cluster.drain', { agentId: agent.agentId });
  world.run(1_500);
  applyRival();
  const late = world.agents.find((one) => one.attempts.size === 0)!;
  failOverWithout(late, 5_000);
  crashFirst();
  bringBack(late);
  expect(listCommands()).toEqual(['rival', 'v1']);
});

test.each([
  [3, { maximum: 'cpus=0.5' }],
  [3, { tasksMax: 1 }],
  ['per-agent', { tasksMax: 1 }],
] as const)('with count %s, a restart is exempt from the lowered quota %j', (count, quota) => {
  world.deploy({ count, ...sized(1), queue: 'team' });
  world.call('role.set', { role: 'team', ...quota });
  crashFirst();
  world.failOver();
  world.run(5_000);
  expect(world.status.ready).toBe(3);
});

test('the place on an agent that does not return is given up with the agent', () => {
  world.deploy({ count: 1, volumes });
  failOverWithout(crashFirst(), 23_000);
  expect(world.status.instances[0]!.message).toContain('which is not connected');
  expect(world.status.instances[0]!.reservedOn).toBeUndefined();
});

test('places that no longer fit on their agent together do not wait for each other', () => {
  world.deploy({ count: 2, ...sized(2), constraints: [{ attribute: 'agentId', equals: 'a1' }] });
  for (const instance of batch.instances) world.crash(instance);
  world.run(100);
  Object.assign(world.agents[0]!.total, { cpus: 3 });
  world.failOver();
  world.run(5_000);
  expect(world.status.ready).toBe(1);
});

test('an instance with a volume is the first on its agent after a reboot', () => {
  world.deploy({ count: 1, ...sized(3), volumes });
  applyRival();
  const { agent } = batch.instances[0]!;
  shutDown(agent);
  expect(listCommands()).toEqual(['rival', 'rival']);
  bringBack(agent);
  expect(listCommands()).toEqual(['rival', 'rival', 'v1']);
});

test.each(['cpus=4', 'mem=4096'])(
  'the default resources of an instance whose agent is absent count toward the maximum %s',
  (maximum) => {
    world.call('role.set', { role: 'team', maximum });
    world.deploy({ count: 1, volumes, queue: 'team', resources: { ports: 1 } });
    const { agent } = batch.instances[0]!;
    shutDown(agent);
    batch.submit(30, { queue: 'team', resources: { cpus: 1, mem: 1024 } });
    bringBack(agent);
    expect([world.status.ready, batch.running.length]).toEqual([1, 3]);
  },
);

test.each([3, 'per-agent'] as const)(
  'with count %s, a service does not share the wait of a batch task',
  (count) => {
    const world = new ServiceCluster();
    const { cluster } = world;
    world.deploy({ count });
    const { agent, launch } = world.running[0]!;
    const { onLaunch } = agent;
    agent.onLaunch = ({ attemptId }) => agent.run(attemptId);
    const constraints = [{ attribute: 'agentId', in: [agent.agentId] }];
    const taskId = cluster.submit({ name: 'train', constraints });
    world.run(1_000);
    Object.assign(agent, { onLaunch, silent: true });
    world.failOver();
    world.run(25_000);
    expect(world.status.instances).toHaveLength(count === 3 ? 3 : 2);
    world.deploy({ count, command: 'v2' });
    expect(cluster.get(taskId).state).toBe('TASK_UNREACHABLE');
    agent.silent = false;
    world.run(5_000);
    expect(agent.abandoned).toContain(launch.attemptId);
    expect(cluster.get(taskId)).toMatchObject({ state: 'TASK_RUNNING', attempts: 1 });
  },
);
