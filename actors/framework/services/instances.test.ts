/** Placement, restarts and drains of instances, on a real master. */
import { beforeEach, expect, test } from 'vitest';
import { ServiceCluster } from './testing/service-cluster.ts';

let world: ServiceCluster;
beforeEach(() => {
  world = new ServiceCluster();
});

const countByAgent = () =>
  world.agents.map((agent) => world.running.filter((one) => one.agent === agent).length);
const drain = (agentId: string, withinSeconds?: number) => {
  world.call('cluster.drain', { agentId, withinSeconds });
  world.run(10_000);
};

test('instances are spread over the agents, also after an update beside other work', () => {
  world.deploy({ count: 6 });
  expect(countByAgent()).toEqual([2, 2, 2]);
  world.apply({ count: 6, command: 'v2' });
  for (let round = 0; round < 6; round++) {
    for (const name of ['a', 'b']) world.cluster.submit({ name, command: 'crash' });
    world.run(2_250);
  }
  world.finish();
  expect(countByAgent()).toEqual([2, 2, 2]);
});

test('a new leader waits for the agents before it spreads instances', () => {
  for (const agent of world.agents.slice(1)) agent.silent = true;
  world.failOver();
  world.apply();
  world.run(100);
  for (const agent of world.agents) agent.silent = false;
  world.finish();
  expect(countByAgent()).toEqual([1, 1, 1]);
});

test('a crashing instance backs off, and the crash loop survives a failover', () => {
  world.apply({ count: 1, command: 'crash' });
  expect(world.finish().state).toBe('failed');
  world.run(20_000);
  // The delays are 0.5, 1, 2, 4 and 8 seconds.
  expect(world.started).toHaveLength(6);
  world.failOver();
  expect(world.status).toMatchObject({
    state: 'crashLoop',
    instances: [{ state: 'crashLoop', restarts: 5, message: 'its task ended: exit code 3' }],
  });
  world.deploy({ count: 1 });
  expect(world.status.state).toBe('healthy');
});

test('a failed first deployment names the latest crash', () => {
  world.apply({ count: 1, command: 'crash' });
  const first = world.finish().failure!.taskId;
  world.run(20_000);
  const { deployment, lastEnds } = world.status;
  expect(deployment.failure!.taskId).toBe(lastEnds![0]!.taskId);
  expect(deployment.failure!.taskId).not.toBe(first);
});

test("the usage of an agent's tasks has the index of an instance", () => {
  world.deploy();
  const { tasks } = world.cluster.ask('task.stats', {}) as { tasks: { instance?: number }[] };
  expect(tasks.map(({ instance }) => instance).sort()).toEqual([0, 1, 2]);
});

test('an instance that is killed leaves discovery, and restarts with its index', () => {
  world.deploy();
  world.crash(world.running[1]!);
  world.call('task.kill', { taskId: world.status.instances[2]!.taskId });
  world.run(100);
  expect(world.discovered).toEqual(['0:1']);
  world.run(1_000);
  expect(world.discovered).toEqual(['0:1', '1:1', '2:1']);
});

test('per-agent follows the matching agents', () => {
  world.deploy();
  world.deploy({ count: 'per-agent' });
  expect(world.started).toHaveLength(3);
  world.deploy({ count: 'per-agent', constraints: [{ attribute: 'zone', not: 'x' }] });
  world.addAgent({ zone: 'x' });
  world.addAgent();
  drain('a2');
  expect(countByAgent()).toEqual([1, 0, 1, 0, 1]);
  const before = world.running;
  world.failOver();
  world.run(5_000);
  expect(world.running).toEqual(before);
});

test('per-agent constraints that would stop every instance are refused', () => {
  world.deploy({ count: 'per-agent' });
  const constraints = [{ attribute: 'znoe', equals: 'x' }];
  expect(() => world.apply({ count: undefined, constraints })).toThrow('no agent satisfies');
  world.call('service.stop');
  world.run(5_000);
  world.deploy({ count: 'per-agent', constraints });
});

test.each([1, 2])(
  'a change to per-agent during an update of %i leaves one on each agent',
  (count) => {
    world.deploy({ count });
    world.apply({ count, command: 'v2' });
    world.run(100);
    world.deploy({ count: 'per-agent', command: 'v2' });
    expect(countByAgent()).toEqual([1, 1, 1]);
  },
);

test('an instance keeps its volume, which two versions never use at once', () => {
  const volumes = [{ name: 'data', sizeMiB: 10 }];
  const listMounts = () => world.running.map(({ index, launch }) => [index, launch.volumes]);
  world.deploy({ volumes });
  const before = listMounts();
  expect(before[2]).toMatchObject([2, [{ name: 'web-data-2', path: 'data' }]]);
  expect(countByAgent()).toEqual([1, 1, 1]);
  world.apply({ volumes, command: 'v2' });
  world.finish();
  expect(listMounts()).toMatchObject(before);
  drain('a1', 0);
  drain('a2', 0);
  expect(countByAgent()).toEqual([0, 1, 1]);
  expect(world.bounds).toEqual({ readyMin: 2, runningMax: 3 });
});

test('an update that also scales up gives a volume to no second instance', () => {
  const volumes = [{ name: 'data', sizeMiB: 10 }];
  world.deploy({ count: 1, volumes });
  // The unready instance is retired at once, while the higher count leaves room for another.
  world.setReady(world.running[0]!, false);
  world.running[0]!.agent.slowToKill = true;
  world.apply({ count: 2, volumes, command: 'v2' });
  world.run(5_000);
  expect(world.running.map(({ index, command }) => `${index} ${command}`)).toEqual([
    '0 v1',
    '1 v2',
  ]);
});

test('after a failover, an update does not rely on an instance whose agent is missing', () => {
  const update = { maxSurge: 0, maxUnavailable: 1 };
  world.deploy({ update });
  world.running.find(({ index }) => index === 2)!.agent.silent = true;
  world.failOver();
  world.apply({ update, command: 'v2' });
  // Its successor gets room once the other agents have had time to register.
  world.run(2_500);
  expect(world.status.instances.map(({ state }) => state)).toEqual([
    'available',
    'available',
    'draining',
  ]);
});

test.each([undefined, 0])(
  'a drain within %s seconds moves instances surge-first',
  (withinSeconds) => {
    world.deploy({ count: 6 });
    drain('a1', withinSeconds);
    expect(countByAgent()).toEqual([0, 3, 3]);
    expect(world.bounds).toEqual({ readyMin: 6, runningMax: 7 });
  },
);

test.each([undefined, 0])('a drain within %s seconds honours maxSurge 0', (withinSeconds) => {
  world.deploy({ count: 6, update: { maxSurge: 0 } });
  drain('a1', withinSeconds);
  expect(countByAgent()).toEqual([0, 3, 3]);
  expect(world.bounds).toEqual({ readyMin: 5, runningMax: 6 });
});

test('a drain without surge stops no instance that fits nowhere else', () => {
  world.deploy({ resources: { cpus: 3, ports: 1 }, update: { maxSurge: 0 } });
  drain('a1');
  expect(world.status.warnings).toEqual([expect.stringContaining('another agent has room')]);
  expect(countByAgent()).toEqual([1, 1, 1]);
  world.addAgent();
  world.run(5_000);
  expect([countByAgent(), world.bounds.runningMax]).toEqual([[0, 1, 1, 1], 3]);
});

test('a drain waits, and says so, while the instance fits nowhere else', () => {
  world.deploy({ resources: { cpus: 3, ports: 1 } });
  drain('a1', 0);
  expect(world.status.warnings).toEqual([expect.stringContaining('delays the drain of a1')]);
  world.addAgent();
  world.run(5_000);
  expect(countByAgent()).toEqual([0, 1, 1, 1]);
  expect(world.bounds.readyMin).toBe(3);
});

test('an instance on an unreachable agent is replaced, and stopped when the agent returns', () => {
  world.deploy();
  world.agents[2]!.silent = true;
  world.run(15_000);
  const { endpoints } = world.agents[0]!.catalog.get('web')!;
  expect(endpoints.map(({ address }) => address).sort()).toEqual(['a1.host', 'a1.host', 'a2.host']);
  world.agents[2]!.silent = false;
  world.run(5_000);
  expect(countByAgent()).toEqual([2, 1, 0]);
});

test.each([
  [25_000, 3],
  [45_000, 4],
])('an agent announces its restart, and is silent for %i ms: %i starts', (silentMs, starts) => {
  world.deploy();
  const agent = world.agents[2]!;
  agent.send({ type: 'leaving', epoch: agent.epoch, restarts: true });
  agent.silent = true;
  world.run(silentMs);
  expect(world.started).toHaveLength(starts);
});

test('a master that reaches no agent empties no discovery, and the instances are ready again', () => {
  world.deploy({ volumes: [{ name: 'data', sizeMiB: 10 }] });
  for (const agent of world.agents) agent.silent = true;
  world.run(15_000);
  const paths = [...world.cluster.coord.nodes.keys()];
  expect(paths.filter((path) => path.startsWith('/services/web/'))).toHaveLength(3);
  for (const agent of world.agents) agent.silent = false;
  world.run(5_000);
  expect([world.status.state, world.started.length]).toEqual(['healthy', 3]);
});

test.each([2, 4])('preemption takes an older task before an instance (%i cpus each)', (cpus) => {
  const { cluster } = world;
  world.call('policy.set', { policy: 'capacity' });
  const taskId = cluster.submit({ name: 'batch', queue: 'a', resources: { cpus } });
  world.run(500);
  world.deploy({ queue: 'a', count: 12 / cpus - 1, resources: { cpus, mem: 64, ports: 1 } });
  cluster.submit({ name: 'owed', queue: 'b', resources: { cpus } });
  world.run(5_000);
  expect(world.agents.flatMap(({ killed }) => killed)).toEqual([cluster.attempt(taskId)]);
});

test('an unreachable per-agent instance is not retired for a replacement that cannot start', () => {
  world.deploy({ count: 'per-agent' });
  const { agent } = world.running.find(({ index }) => index === 0)!;
  // The registration stays incomplete, so the agent gets no tasks.
  agent.register();
  agent.silent = true;
  world.run(100);
  world.apply({ count: 'per-agent', command: 'v2' });
  const listStates = () =>
    world.status.instances.filter(({ index }) => index === 0).map(({ state }) => state);
  for (let step = 0; step < 100 && listStates().includes('available'); step++) world.run(500);
  expect(listStates()).toContain('unreachable');
  agent.silent = false;
  agent.restart();
  expect(world.finish().state).toBe('succeeded');
  expect(world.bounds.readyMin).toBe(3);
});
