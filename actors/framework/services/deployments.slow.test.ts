/** Deployments on a real master. The first group has rows of docs/reference/deployments.md. */
import { beforeEach, describe, expect, test } from 'vitest';
import { ServiceCluster, web } from './testing/service-cluster.ts';

let world: ServiceCluster;
beforeEach(() => {
  world = new ServiceCluster();
});

const three = (command: string) => [command, command, command];

describe('the twelve situations of the comparison with Nomad', () => {
  test('an instance whose check fails leaves discovery, and returns when it passes', () => {
    world.deploy();
    world.setReady(world.running[1]!, false);
    world.run(100);
    expect(world.discovered).toEqual(['0:1', '2:1']);
    expect(world.status).toMatchObject({ state: 'degraded', ready: 2 });
    world.setReady(world.running[1]!, true);
    world.run(100);
    expect(world.discovered).toEqual(['0:1', '1:1', '2:1']);
  });

  test('a rolling update stops an instance only when its replacement is ready', () => {
    world.deploy();
    world.apply({ command: 'v2' });
    expect(world.finish()).toMatchObject({
      state: 'succeeded',
      changes: [{ field: 'command', from: '"v1"', to: '"v2"' }],
    });
    expect(world.commands).toEqual(three('v2'));
    expect(world.bounds).toEqual({ readyMin: 3, runningMax: 4 });
  });

  test('an update replaces an unready instance first, and counts it as unavailable', () => {
    const settings = { count: 2, update: { maxSurge: 0, maxUnavailable: 1 } };
    world.deploy(settings);
    world.setReady(world.running[1]!, false);
    world.run(100);
    world.apply({ ...settings, command: 'v2' });
    expect(world.finish().state).toBe('succeeded');
    expect(world.started.slice(2).map(({ index }) => index)).toEqual([1, 0]);
    expect(world.bounds).toEqual({ readyMin: 1, runningMax: 2 });
  });

  test('a configuration change is rolled out like a version', () => {
    world.call('config.set', { key: 'colour', value: 'red' });
    world.deploy({ config: [{ key: 'colour', env: 'COLOUR' }] });
    const { services } = world.call('config.set', { key: 'colour', value: 'blue' });
    expect(services).toEqual([{ name: 'web', deployment: 2 }]);
    expect(world.finish()).toMatchObject({ state: 'succeeded', cause: 'config', version: 2 });
    expect(world.bounds).toEqual({ readyMin: 3, runningMax: 4 });
  });

  test('a version that never becomes ready is rolled back, at full capacity', () => {
    world.deploy();
    world.apply({ command: 'never-ready', update: { deadlineSeconds: 5 } });
    expect(world.finish()).toMatchObject({
      state: 'rolledBack',
      message: 'no further instance of version 2 became available in 5 s',
      failure: { index: 0, taskId: expect.any(String), message: 'connection refused' },
    });
    expect(world.running).toEqual(world.started.slice(0, 3));
  });

  test('the same file after a failed deployment is tried again', () => {
    world.deploy();
    for (const number of [2, 3]) {
      expect(world.apply({ command: 'crash' }).changed).toBe(true);
      const failure = { message: 'its task ended: exit code 3' };
      expect(world.finish()).toMatchObject({ number, state: 'rolledBack', failure });
    }
    expect(world.bounds.readyMin).toBe(3);
  });

  test.each([true, false])('scaling after a failure uses the good version (%s)', (autoRollback) => {
    world.deploy({ count: 1 });
    world.apply({ count: 1, command: 'crash', update: { autoRollback } });
    expect(world.finish().state).toBe(autoRollback ? 'rolledBack' : 'failed');
    world.call('service.scale', { count: 3 });
    expect(world.finish().state).toBe('succeeded');
    expect(world.commands).toEqual(three('v1'));
  });

  test.each([1, 5])('scaling to %i during a deployment is accepted', (count) => {
    world.deploy();
    world.apply({ command: 'v2' });
    world.run(1_500);
    world.call('service.scale', { count });
    expect(world.finish()).toMatchObject({ number: 2, state: 'succeeded' });
    expect(world.commands).toEqual(Array(count).fill('v2'));
  });

  test('after scale, plan shows the count of the file, and a file without one keeps it', () => {
    world.deploy();
    world.call('service.scale', { count: 5 });
    world.finish();
    expect(world.call('service.plan', web)).toMatchObject({
      changes: [{ field: 'count', from: '5', to: '3' }],
      instances: { start: [], replace: [], stop: [3, 4], keep: [0, 1, 2] },
    });
    expect(world.apply({ count: undefined }).changed).toBe(false);
    expect(world.status.count).toBe(5);
  });

  test('a change of the count, the port or the update settings restarts nothing', () => {
    world.deploy();
    world.deploy({ count: 4 });
    world.deploy({ count: 4, listen: 8081, update: { canary: 1 } });
    expect(world.started).toHaveLength(4);
    expect(world.running).toHaveLength(4);
  });

  test('a canary is in discovery, waits past the deadline, and shows its share', () => {
    world.deploy();
    world.apply({ command: 'v2', update: { canary: 1, deadlineSeconds: 5 } });
    expect(() => world.call('service.promote')).toThrow('not all available yet');
    const requests = [30, 10].map((count, at) => ({ service: 'web', version: at + 1, count }));
    for (const agent of world.agents) agent.proxyReport = { ...agent.proxyReport, requests };
    world.run(20_000);
    expect(world.discovered).toEqual(['0:1', '0:2', '1:1', '2:1']);
    expect(world.status.canary).toEqual({ requests: 30, totalRequests: 120 });
    world.call('service.promote');
    expect(world.finish().state).toBe('succeeded');
    expect(world.started).toHaveLength(6);
  });

  test('a grace period of 60 s is honoured, and one that is too long is refused', () => {
    world.deploy({ killGraceSeconds: 60 });
    world.call('service.stop');
    world.run(2_000);
    expect(world.agents.flatMap(({ graces }) => graces)).toEqual([60_000, 60_000, 60_000]);
    expect(() => world.apply({ killGraceSeconds: 4000 })).toThrow('killGraceSeconds');
  });
});

test('superseded canaries count toward the surge until they have stopped', () => {
  world.deploy();
  for (const command of ['v2', 'v3', 'v4', 'v5']) {
    world.apply({ command, update: { canary: 1 }, shutdown: { delaySeconds: 5 } });
    world.run(500);
  }
  world.run(10_000);
  expect(world.commands).toEqual(['v1', 'v1', 'v1', 'v5']);
  expect(world.bounds).toEqual({ readyMin: 3, runningMax: 5 });
});

test('an old instance is signalled only when its connections have ended, or at the timeout', () => {
  world.deploy({ shutdown: { timeoutSeconds: 20 } });
  const [first, second] = world.status.instances.map(({ taskId }) => taskId!);
  const proxy = world.agents[2]!;
  proxy.proxyReport = { ...proxy.proxyReport, draining: [first!, second!] };
  world.apply({ command: 'v2', update: { maxSurge: 1, deadlineSeconds: 5 } });
  world.run(10_000);
  expect(world.discovered).toEqual(['0:2', '1:1', '2:1']);
  expect(world.commands).toEqual([...three('v1'), 'v2']);
  proxy.proxyReport = { ...proxy.proxyReport, draining: [second!] };
  world.run(1_000);
  expect(world.commands).toEqual(['v1', 'v1', 'v2', 'v2']);
  expect(world.finish().state).toBe('succeeded');
});

test('a new apply supersedes the deployment, and a repeated one joins it', () => {
  world.deploy();
  world.apply({ command: 'v2' });
  world.run(3_000);
  expect(world.apply({ command: 'v2' })).toMatchObject({
    changed: false,
    deployment: { number: 2 },
  });
  world.apply({ command: 'v3' });
  world.finish();
  const states = world.call('service.history').deployments.map(({ state }) => state);
  expect(states).toEqual(['succeeded', 'superseded', 'succeeded']);
  expect(world.commands).toEqual(three('v3'));
  expect(world.bounds).toEqual({ readyMin: 3, runningMax: 4 });
});

test('a deployment continues after the master is killed at any write of a step', () => {
  for (let writes = 0; writes < 14; writes++) {
    world = new ServiceCluster();
    world.deploy();
    world.apply({ command: 'v2' });
    for (let seen = 0; seen < writes; seen++) {
      const before = world.cluster.coord.zxid;
      world.cluster.world.runUntil(() => world.cluster.coord.zxid !== before);
    }
    world.failOver();
    expect(world.finish().state).toBe('succeeded');
    expect(world.started.map(({ command }) => command)).toEqual([...three('v1'), ...three('v2')]);
    expect(world.bounds).toEqual({ readyMin: 3, runningMax: 4 });
  }
});

test('a count that is set during a deployment survives a failover', () => {
  world.deploy();
  world.apply({ command: 'v2' });
  world.run(500);
  world.call('service.scale', { count: 2 });
  world.failOver();
  world.finish();
  expect(world.commands).toEqual(['v2', 'v2']);
});

test('rollback returns to the previous good version, once for one idempotency key', () => {
  world.deploy();
  expect(() => world.call('service.rollback')).toThrow('NO_VERSION');
  world.deploy({ command: 'v2' });
  for (let repeat = 0; repeat < 2; repeat++) {
    world.call('service.rollback', { idempotencyKey: 'k' });
    expect(world.finish()).toMatchObject({ number: 3, version: 1, state: 'succeeded' });
  }
  expect(world.commands).toEqual(three('v1'));
});

test('restart replaces every instance, and the file still counts as applied', () => {
  world.deploy();
  world.call('service.restart');
  world.finish();
  expect(world.running).toEqual(world.started.slice(3));
  expect(world.bounds).toEqual({ readyMin: 3, runningMax: 4 });
  expect(world.apply().changed).toBe(false);
});

test('restart does not promote a canary', () => {
  world.deploy();
  world.apply({ command: 'v2', update: { canary: 1 } });
  world.run(3_000);
  world.call('service.restart');
  world.run(20_000);
  expect(world.commands).toEqual([...three('v1'), 'v2']);
});

test('a port that no proxy can bind fails the deployment, and the old port stays', () => {
  world.deploy();
  const errors = [{ port: 9000, message: 'in use' }];
  for (const agent of world.agents) agent.proxyReport = { ...agent.proxyReport, errors };
  world.apply({ listen: 9000 });
  const message = 'no proxy can listen on port 9000: in use';
  expect(world.finish()).toMatchObject({ state: 'rolledBack', message });
  expect(world.agents[0]!.catalog.get('web')!.listeners).toEqual([{ port: 8080, protocol: 'tcp' }]);
});

test('a first version whose port is taken stops, and does not wait to take the port', () => {
  const errors = [{ port: 9000, message: 'in use' }];
  for (const agent of world.agents) agent.proxyReport = { ...agent.proxyReport, errors };
  world.apply({ listen: 9000 });
  expect(world.finish().state).toBe('failed');
  expect(world.status.state).toBe('stopping');
  world.run(2_000);
  expect([world.status.state, world.running]).toEqual(['stopped', []]);
  expect(world.agents[0]!.catalog.get('web')!.listeners).toEqual([]);
  world.deploy();
});

test('a stopped service can start again, and a removed one leaves no record', () => {
  world.deploy();
  world.call('service.stop');
  world.run(2_000);
  expect([world.status.state, world.running]).toEqual(['stopped', []]);
  world.deploy();
  expect(world.commands).toEqual(three('v1'));
  world.call('service.remove');
  expect(() => world.apply()).toThrow('is being removed');
  world.failOver();
  world.run(5_000);
  expect(() => world.status).toThrow('NO_SERVICE');
  expect([world.running, world.agents[0]!.catalog.size]).toEqual([[], 0]);
  const paths = [...world.cluster.coord.nodes.keys()];
  expect(paths.filter((path) => /service.*web/.test(path))).toEqual([]);
});

test('a rollback after a restart returns to the version before the restarted one', () => {
  world.deploy();
  world.deploy({ command: 'v2' });
  for (const endpoint of ['service.restart', 'service.rollback'] as const) {
    world.call(endpoint);
    world.finish();
  }
  expect(world.commands).toEqual(three('v1'));
});
