/** Instances keep their resources between tasks, and go before batch work. Agents have 4 cpus each. */
import { beforeEach, describe, expect, test } from 'vitest';
import { policyNames } from '#protocol/cluster/role-api.ts';
import { BatchWork } from './testing/batch-work.ts';
import { ServiceCluster, web } from './testing/service-cluster.ts';

let world: ServiceCluster;
let batch: BatchWork;
beforeEach(() => {
  world = new ServiceCluster();
  batch = new BatchWork(world);
});

const sized = (cpus: number) => ({ resources: { cpus, mem: 64, ports: 1 } });
const database = { count: 1, ...sized(1), volumes: [{ name: 'data', sizeMiB: 5 }] };
const listCommands = () => batch.instances.map(({ command }) => command).sort();

describe.each(policyNames)('under %s', (policy) => {
  beforeEach(() => void world.call('policy.set', { policy }));

  test('an instance keeps its resources and its port through backoffs, updates and a failover', () => {
    world.deploy(database);
    batch.submit(30);
    const { ports, agentId } = world.status.instances[0]!;
    for (let crashes = 0; crashes < 4; crashes++) {
      world.crash(batch.instances[0]!);
      world.run(100);
      expect(world.status.instances[0]).toMatchObject({ reservedOn: agentId });
      if (crashes === 3) world.failOver();
      world.run(500 * 2 ** crashes + 500);
      expect(world.status.instances[0]).toMatchObject({ state: 'ready', ports });
    }
    world.deploy({ ...database, command: 'v2' });
    expect([listCommands(), batch.started.length]).toEqual([['v2'], 11]);
  });

  test("a new instance goes before another role's queue, and small tasks do not starve it", () => {
    batch.submit(100, { queue: 'other', priority: 10 });
    world.apply({ count: 1, ...sized(3) });
    world.run(100);
    for (let round = 0; round < 3; round++)
      for (const agent of world.agents) batch.finishOne(agent);
    expect(listCommands()).toEqual(['v1']);
    // The other two agents have stayed in use.
    expect(batch.running).toHaveLength(9);
  });
});

test("a waiting instance does not get another's resources through a failover", () => {
  world.deploy({ ...database, ...sized(3) });
  world.apply({ name: 'api', count: 3, listen: 8081, ...sized(3) });
  world.run(2_000);
  world.crash(batch.instances[0]!);
  world.run(100);
  world.failOver();
  world.run(5_000);
  expect([world.status.ready, world.call('service.status', { name: 'api' }).ready]).toEqual([1, 2]);
});

test('instances that were launched together keep their own places under the next leader', () => {
  world.deploy(sized(1));
  batch.submit(30);
  const listAgents = () => world.status.instances.map(({ agentId }) => agentId);
  const before = listAgents();
  world.failOver();
  world.run(3_000);
  for (const instance of batch.instances) world.crash(instance);
  world.run(2_000);
  expect([world.status.ready, listAgents(), batch.started.length]).toEqual([3, before, 9]);
});

test('an instance that waits for other instances does not delay batch work after a failover', () => {
  world.apply({ count: 4, ...sized(3) });
  world.run(2_000);
  world.failOver();
  batch.submit(3);
  expect([batch.instances.length, batch.running.length]).toEqual([3, 3]);
});

test('batch work does not take the quota of an instance whose agent is late for a new leader', () => {
  world.call('role.set', { role: 'default', tasksMax: 1 });
  world.deploy(database);
  batch.submit(3);
  const { agent } = batch.instances[0]!;
  world.crash(batch.instances[0]!);
  world.run(100);
  world.cluster.world.intercept = ({ from }) =>
    from === agent.agentId ? { delayMs: 1_000 } : 'deliver';
  world.failOver();
  world.run(10_000);
  expect([batch.instances.length, batch.started.length]).toEqual([1, 0]);
});

test('an instance in a backoff leaves a drained agent, and is the first on one that returns', () => {
  world.deploy({ count: 1, ...sized(4) });
  batch.submit(30);
  const { agent } = batch.instances[0]!;
  world.crash(batch.instances[0]!);
  world.call('cluster.drain', { agentId: agent.agentId });
  world.run(2_000);
  expect(world.status.instances[0]!.reservedOn).toBeUndefined();
  world.call('cluster.undrain', { agentId: agent.agentId });
  world.run(1_000);
  expect([listCommands(), batch.started.length]).toEqual([['v1'], 8]);
});

describe('an update that stops first', () => {
  test('collects what it needs more while the old instance serves', () => {
    world.deploy(database);
    batch.submit(30);
    const larger = { ...database, ...sized(3), command: 'v2' };
    expect(world.call('service.plan', { ...web, ...larger })).toMatchObject({
      fits: false,
      capacity: expect.stringContaining('until batch work has ended'),
    });
    world.apply(larger);
    const { agent } = batch.instances[0]!;
    batch.finishOne(agent);
    world.run(5_000);
    expect(world.status.instances).toMatchObject([
      { state: 'available', message: expect.stringContaining('until its successor has room') },
    ]);
    batch.finishOne(agent);
    expect([world.finish().state, batch.started.length]).toEqual(['succeeded', 11]);
  });

  test('keeps what it needs less until the new version works', () => {
    world.deploy({ ...database, ...sized(3) });
    batch.submit(30);
    world.apply({ ...database, command: 'crash' });
    expect([world.finish().state, batch.started.length]).toEqual(['rolledBack', 9]);
    world.deploy({ ...database, command: 'v2' });
    expect(batch.running).toHaveLength(11);
  });

  test('is refused while another service has the room, and waits for one that is shrinking', () => {
    world.deploy(database);
    const constraints = [{ attribute: 'agentId', equals: world.status.instances[0]!.agentId! }];
    const other = { name: 'other', count: 1, listen: 8081, constraints };
    world.apply({ ...other, ...sized(2) });
    world.run(2_000);
    expect(() => world.apply({ ...database, ...sized(3) })).toThrow('shrink another service');
    world.apply({ ...other, ...sized(1), update: { minReadySeconds: 20 } });
    world.apply({ ...database, ...sized(3) });
    world.run(18_000);
    expect(world.status.instances[0]!.message).toContain('cpus: 3 wanted, 1 available');
    expect(world.agents.flatMap(({ killed }) => killed)).toEqual([]);
    expect(world.finish().state).toBe('succeeded');
  });

  test('names the drain of the agent that has the volume', () => {
    world.deploy(database);
    batch.submit(11);
    world.apply({ ...database, ...sized(2) });
    world.call('cluster.drain', { agentId: world.status.instances[0]!.agentId });
    world.run(1_500);
    expect(world.status.instances[0]!.message).toMatch(/web-data-0 is on a\d, which is drained/);
    expect(() => world.apply({ ...database, command: 'v3' })).toThrow('mesozoo agent undrain');
  });

  test('is refused if the successor exceeds every agent, the constraints or the quota', () => {
    const single = { count: 1, update: { maxSurge: 0 } };
    world.deploy(single);
    world.call('role.set', { role: 'small', maximum: 'cpus=0.05' });
    const constraints = [{ attribute: 'size', equals: 'new' }];
    for (const changes of [sized(5), { constraints }, { queue: 'small' }]) {
      expect(() => world.apply({ ...single, ...changes })).toThrow('NO_CAPACITY');
      expect(world.call('service.plan', { ...web, ...single, ...changes })).toMatchObject({
        fits: false,
        errors: [expect.stringContaining('the running one is kept')],
      });
    }
    expect(world.call('service.history').deployments).toHaveLength(1);
  });
});

describe('a new instance that needs what an old one has', () => {
  const unique = { constraints: [{ attribute: 'hostname', unique: true }] };
  const cases = [
    ['room', sized(3), {}],
    ['host', unique, {}],
    ['whole agent', { exclusive: true }, {}],
    ['task quota', {}, { tasksMax: 3 }],
    ['cpu quota', sized(1), { maximum: 'cpus=3' }],
  ] as const;

  test.each(cases)('replaces one at a time for its %s, and says so', (_, fields, quota) => {
    world.call('role.set', { role: 'web', ...quota });
    const spec = { ...fields, queue: 'web' } as object;
    world.deploy(spec);
    expect(world.call('service.plan', { ...web, ...spec, command: 'v2' })).toMatchObject({
      fits: true,
      capacity: expect.stringContaining('each old one stops first'),
    });
    for (const update of [{ maxUnavailable: 0 }, { canary: 1 }])
      expect(() => world.apply({ ...spec, command: 'v2', update })).toThrow('only in place of');
    world.apply({ ...spec, command: 'v2' });
    world.run(500);
    expect(world.status.warnings).toEqual([expect.stringContaining('stop first, one at a time')]);
    expect([world.finish().state, world.bounds.readyMin]).toEqual(['succeeded', 2]);
    world.apply({ ...spec, command: 'crash' });
    expect([world.finish().state, world.bounds.readyMin]).toEqual(['rolledBack', 2]);
    expect([listCommands(), world.status.warnings]).toEqual([['v2', 'v2', 'v2'], []]);
  });

  test('gets it also when there are to be more and smaller instances', () => {
    world.deploy(sized(4));
    world.deploy({ count: 6, ...sized(2) });
  });

  test('gets its quota in a drain', () => {
    world.call('role.set', { role: 'web', tasksMax: 3 });
    world.deploy({ queue: 'web' });
    const { agentId } = world.agents[0]!;
    world.call('cluster.drain', { agentId });
    world.run(15_000);
    expect(world.status.instances.filter((one) => one.agentId === agentId)).toEqual([]);
    expect([world.status.state, world.bounds.readyMin]).toEqual(['healthy', 2]);
  });
});

describe('a missing instance', () => {
  test("is not starved of its role's quota, and stays within it", () => {
    world.call('role.set', { role: 'team', maximum: 'cpus=4' });
    batch.submit(30, { queue: 'team' });
    world.apply({ count: 2, ...sized(3), queue: 'team' });
    world.run(100);
    for (let count = 0; count < 6; count++) batch.finishOne();
    // The second instance can never fit the quota, so the last cpu is used.
    expect([listCommands(), batch.running.length]).toEqual([['v1'], 1]);
  });

  test.each([false, true])('does not hold up the queue if it cannot fit (strict: %s)', (strict) => {
    world.call('policy.set', { policy: 'fcfs', strict });
    world.apply({ count: 4, ...sized(3) });
    world.apply({ name: 'huge', count: 1, listen: 8081, ...sized(5) });
    batch.submit(30);
    expect(batch.running).toHaveLength(3);
  });

  test.each([{ maximum: 'cpus=0.5' }, { tasksMax: 1 }])(
    'restarts under the lowered quota %j',
    (quota) => {
      world.deploy({ ...sized(1), queue: 'team' });
      world.call('role.set', { role: 'team', ...quota });
      world.crash(world.running[0]!);
      world.run(3_000);
      expect(world.status.ready).toBe(3);
      world.call('service.scale', { count: 4 });
      world.run(1_000);
      expect(world.running).toHaveLength(3);
    },
  );

  test('of a first deployment waits for an agent, and the reply says why', () => {
    expect(world.apply({ count: 1, ...sized(99) }).warning).toMatch(
      /more than any agent has.*add agents/,
    );
    expect(world.apply({ count: 4, ...sized(3) }).warning).toContain('only 3 of 4');
    world.run(20_000);
    world.addAgent();
    expect(world.finish().state).toBe('succeeded');
  });

  test('waits for room before it creates its volume', () => {
    batch.submit(30);
    world.apply(database);
    world.run(10_000);
    expect(world.status.instances).toMatchObject([
      { state: 'pending', message: expect.stringContaining('no agent has enough free') },
    ]);
    batch.finishOne(world.agents[2]);
    expect(world.finish().state).toBe('succeeded');
  });

  test('of a per-agent service is the first on a new agent', () => {
    world.deploy({ count: 'per-agent', ...sized(1) });
    batch.submit(30);
    world.addAgent();
    world.run(2_000);
    expect(listCommands()).toHaveLength(4);
  });

  test('that waits for a dependency has its room when the cluster is back', () => {
    world.apply({ name: 'db', count: 1, listen: 8081, ...sized(1) });
    world.deploy({ ...sized(3), dependsOn: ['db'] });
    batch.submit(30);
    for (const process of world.running) world.crash(process);
    world.run(100);
    world.failOver();
    world.run(5_000);
    expect([listCommands().length, batch.running.length]).toEqual([4, 2]);
  });

  test('leaves the last room to the service that it depends on', () => {
    world.apply({ name: 'db', count: 0, listen: 8081, ...sized(2) });
    world.apply({ ...sized(4), dependsOn: ['db'] });
    world.run(1_000);
    world.call('service.scale', { name: 'db', count: 1 });
    world.run(5_000);
    expect([world.call('service.status', { name: 'db' }).ready, world.status.ready]).toEqual([
      1, 2,
    ]);
  });

  test('is preceded by beforeDeploy, which also goes before batch work, or is refused', () => {
    batch.submit(30);
    world.apply({ count: 1, ...sized(1), beforeDeploy: { command: 'migrate' } });
    world.run(500);
    batch.finishOne();
    expect(listCommands()).toEqual(['migrate']);
    batch.instances[0]!.agent.finish(batch.instances[0]!.launch.attemptId);
    expect(world.finish().state).toBe('succeeded');
    const constraints = [{ attribute: 'agentId', equals: world.status.instances[0]!.agentId! }];
    expect(() =>
      world.apply({ count: 1, ...sized(4), constraints, beforeDeploy: { command: 'next' } }),
    ).toThrow('lower beforeDeploy.resources');
  });

  test('cannot be imitated by the labels of a task', () => {
    world.deploy(database);
    batch.submit(30);
    const labels = { service: 'web', instance: '0' };
    const taskId = world.cluster.submit({ name: 'web', labels, ...sized(1) });
    world.crash(batch.instances[0]!);
    batch.finishOne();
    expect(world.cluster.get(taskId).state).toBe('TASK_QUEUED');
  });
});

test("reserved resources count as the owner's, and return to batch work when they are not needed", () => {
  world.call('role.set', { role: 'team', maximum: 'cpus=3' });
  world.deploy({ ...sized(1), queue: 'team' });
  const taskId = world.cluster.submit({ name: 'own', queue: 'team', resources: { cpus: 1 } });
  for (const instance of batch.instances) world.crash(instance);
  world.run(100);
  expect(world.call('task.explain', { taskId }).summary).toContain('cpus=3 and holds 3');
  const large = world.cluster.submit({ name: 'large', resources: { cpus: 4 } });
  expect(world.call('task.explain', { taskId: large }).summary).toContain(
    '1 reserved for instances such as web[',
  );
  world.call('service.scale', { count: 2 });
  world.run(100);
  expect(world.cluster.get(large).state).toBe('TASK_RUNNING');
  world.call('service.stop');
  world.run(100);
  expect(
    world
      .call('cluster.state')
      .agents.map(({ available }) => available.cpus)
      .sort(),
  ).toEqual([0, 3, 4]);
});

describe('preemption', () => {
  beforeEach(() => {
    world.call('policy.set', { policy: 'capacity' });
    world.call('role.set', { role: 'hi', guarantee: 'cpus=12' });
  });

  test('takes batch work first, also that of a role with a higher priority', () => {
    world.call('role.set', { role: 'other', priority: 5 });
    world.deploy(sized(1));
    batch.submit(9, { queue: 'other' });
    batch.submit(5, { queue: 'hi', name: 'owed' });
    world.run(5_000);
    expect([world.status.lastEnds, batch.running.length]).toEqual([[], 9]);
  });

  test('takes a service before the one that it depends on', () => {
    world.apply({ name: 'db', count: 1, listen: 8081, ...sized(4) });
    world.deploy({ count: 4, ...sized(2), dependsOn: ['db'] });
    batch.submit(2, { queue: 'hi', resources: { cpus: 4 } });
    world.run(12_000);
    expect([world.call('service.status', { name: 'db' }).ready, batch.running.length]).toEqual([
      1, 2,
    ]);
  });

  test('drains one instance at a time, says why, and does not repeat for each task', () => {
    world.deploy({ count: 6, ...sized(1) });
    batch.submit(9, { queue: 'hi', name: 'owed', resources: { cpus: 4 } });
    const leaving = new Set<number>();
    for (let elapsedMs = 0; elapsedMs < 20_000; elapsedMs += 250) {
      const states = world.status.instances.map(({ state }) => state);
      leaving.add(states.filter((state) => state === 'draining' || state === 'stopping').length);
      world.run(250);
    }
    expect([Math.max(...leaving), batch.running.length]).toEqual([1, 3]);
    expect(world.status.lastEnds![0]).toMatchObject({
      cause: 'preemption',
      message: expect.stringMatching(/preempted for the task 7 of the role hi/),
    });
    const started = world.started.length;
    for (let count = 0; count < 6; count++) batch.finishOne();
    expect(world.started.length - started).toBe(6);
    for (let count = 0; count < 3; count++) batch.finishOne();
    world.run(15_000);
    expect(world.status.state).toBe('healthy');
  });

  test('gives a preempted instance the room that is made for it later', () => {
    world.call('role.set', { role: 'hi', guarantee: 'cpus=4' });
    world.deploy(sized(4));
    batch.submit(9, { queue: 'hi', resources: { cpus: 4 } });
    world.run(20_000);
    expect([world.status.ready, batch.started.length]).toEqual([2, 1]);
    world.call('role.set', { role: 'hi', guarantee: null });
    world.call('role.set', { role: 'default', guarantee: 'cpus=12' });
    world.run(20_000);
    expect([world.status.ready, batch.started.length]).toEqual([3, 1]);
  });
});
