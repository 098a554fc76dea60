/** Services that end, and those that depend on them, against a real master. */
import { beforeEach, describe, expect, test } from 'vitest';
import { assessService } from '#protocol/services/service-alerts.ts';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import { ServiceCluster, web } from '../testing/service-cluster.ts';

const once = { count: 1, restart: 'never' } as const;
let world: ServiceCluster;
beforeEach(() => {
  world = new ServiceCluster([{}, {}]);
});

const listStarted = () => world.started.map(({ command }) => command);

function exit(command: string, how: 'completes' | 'fails'): void {
  world.run(1_500);
  const process = world.running.find((one) => one.command === command)!;
  if (how === 'fails') world.crash(process);
  else process.agent.finish(process.launch.attemptId);
  world.run(1_500);
}

test.each([
  ['completes', 'completed', 'succeeded', undefined],
  ['fails', 'failed', 'failed', 'ended'],
] as const)('an instance that %s stays %s, without resources', (how, state, outcome, alert) => {
  const resources = { cpus: 3, mem: 64, ports: 1 };
  world.apply({ ...once, resources, update: { minReadySeconds: 5 } });
  exit('v1', how);
  for (const name of ['a', 'b']) world.cluster.submit({ name, command: name, resources });
  world.run(1_000);
  expect(world.commands).toEqual(['a', 'b']);
  world.failOver();
  world.run(10_000);
  expect(world.status).toMatchObject({ state, deploymentState: outcome, instances: [{ state }] });
  expect(assessService(world.status, 0)).toBe(alert);
});

test('a completed instance runs again with a new version, a restart or a start', () => {
  const changed = { ...once, restart: 'on-failure' } as const;
  const stopAndApply = () => {
    world.call('service.stop');
    world.run(1_000);
    world.apply(changed);
  };
  world.apply(once);
  exit('v1', 'completes');
  for (const act of [
    () => world.apply(changed),
    () => world.call('service.restart'),
    stopAndApply,
  ]) {
    act();
    exit('v1', 'completes');
    expect(world.call('service.plan', { ...web, ...changed }).action).toBe('none');
    expect(world.apply(changed).changed).toBe(false);
    expect(world.status.state).toBe('completed');
  }
  expect(world.started).toHaveLength(4);
});

test.each([
  [0, {}, 1],
  [0, { maxUnavailable: 0 }, 2],
  [1, {}, 2],
])('with %i ports and the update %j, %i versions run at once', (ports, update, runningMax) => {
  const spec = { ...once, listen: undefined, resources: { cpus: 0.1, mem: 64, ports }, update };
  world.deploy(spec);
  world.apply({ ...spec, command: 'v2' });
  expect(world.finish().state).toBe('succeeded');
  expect(world.bounds.runningMax).toBe(runningMax);
});

test('apply replaces only a failed instance, and a bad update of a server rolls back', () => {
  const spec = { ...once, count: 2, update: { maxSurge: 0 } };
  world.deploy(spec);
  exit('v1', 'fails');
  expect(world.status.state).toBe('degraded');
  world.deploy(spec);
  expect(world.started).toHaveLength(3);
  world.apply({ ...spec, command: 'crash' });
  expect(world.finish().state).toBe('rolledBack');
  expect(world.commands).toEqual(['v1', 'v1']);
});

test('only failures of the program count toward maxRestarts', () => {
  world.deploy({ count: 1, restart: 'on-failure', maxRestarts: 1 });
  exit('v1', 'fails');
  world.failOver();
  for (const [state, reason] of [
    ['TASK_LOST', 'REASON_AGENT_RESTARTED'],
    ['TASK_KILLED', 'REASON_AGENT_DRAINING'],
    ['TASK_FAILED', 'REASON_CONTAINER_LAUNCH_FAILED'],
  ] as const) {
    const { agent, launch } = world.running[0]!;
    agent.status(launch.attemptId, state, { reason });
    world.run(5_000);
  }
  exit('v1', 'fails');
  expect(world.status.instances).toMatchObject([{ state: 'failed', restarts: 4 }]);
});

test('the volume of a completed version stays protected after its successor has failed', () => {
  const spec = { ...once, volumes: [{ name: 'data', sizeMiB: 10 }] };
  world.apply(spec);
  exit('v1', 'completes');
  world.apply({ ...spec, command: 'crash' });
  expect(world.finish().state).toBe('failed');
  expect(() => world.apply(once)).toThrow(/BAD_REQUEST.*volume/);
  expect(world.call('service.rollback').deployment.version).toBe(1);
});

test('a per-agent service runs once on each agent', () => {
  world.apply({ ...once, count: 'per-agent' });
  exit('v1', 'completes');
  exit('v1', 'completes');
  world.failOver();
  world.addAgent();
  world.run(5_000);
  exit('v1', 'completes');
  expect(world.status).toMatchObject({ state: 'completed', completed: 3 });
  expect(world.started).toHaveLength(3);
});

describe('a dependency', () => {
  const migrate = { name: 'migrate', resources: web.resources, ...once };
  const createApp = (condition: 'completed' | 'started', maxSurge = 1): ServiceInput => ({
    ...web,
    count: 1,
    dependsOn: [{ service: 'migrate', condition }],
    update: { minReadySeconds: 1, deadlineSeconds: 5, maxSurge },
  });
  const applyAll = (...services: ServiceInput[]) =>
    world.cluster.ask('service.applyAll', { services });
  const applyVersion = (number: number, maxSurge?: number) =>
    applyAll(
      { ...migrate, command: `m${number}` },
      { ...createApp('completed', maxSurge), command: `v${number}` },
    );

  function deployFirst(maxSurge?: number): void {
    applyVersion(1, maxSurge);
    exit('m1', 'completes');
    expect(world.finish().state).toBe('succeeded');
  }

  test.each([
    [0, 1],
    [20_000, 1],
    [20_000, 0],
  ])('that fails after %i ms leaves the old version serving (surge %i)', (durationMs, maxSurge) => {
    deployFirst(maxSurge);
    applyVersion(2, maxSurge);
    world.run(durationMs);
    exit('m2', 'fails');
    expect(world.finish()).toMatchObject({
      state: 'rolledBack',
      message: expect.stringContaining('dependency migrate'),
    });
    exit('v1', 'fails');
    expect(listStarted()).toEqual(['m1', 'v1', 'm2', 'v1']);
    applyVersion(2, maxSurge);
    exit('m2', 'completes');
    expect(world.finish().state).toBe('succeeded');
    expect(world.commands).toEqual(['v2']);
  });

  test.each([
    [1, 20_000],
    [2, 0],
  ])('must complete again after a stop (version %i)', (number, durationMs) => {
    deployFirst();
    for (const name of ['web', 'migrate']) world.call('service.stop', { name });
    world.run(5_000);
    applyVersion(number);
    world.run(durationMs);
    exit(`m${number}`, 'fails');
    expect(world.finish().state).toBe('failed');
    expect(listStarted()).toEqual(['m1', 'v1', `m${number}`]);
  });

  test('that is always restarted cannot complete', () => {
    const { error } = applyAll(
      { ...migrate, command: 'm', restart: 'always' },
      createApp('completed'),
    );
    expect(error).toMatchObject({
      message: expect.stringMatching(/dependsOn.0: .*never completes/),
    });
  });

  test('that only has to start need not be ready', () => {
    applyAll(createApp('started'), { ...migrate, command: 'never-ready', listen: 5432 });
    expect(world.finish().state).toBe('succeeded');
    expect(listStarted()).toEqual(['never-ready', 'v1']);
  });
});
