import { expect, test } from 'vitest';
import { ServiceCluster } from '../testing/service-cluster.ts';

const volumes = [{ name: 'data', sizeMiB: 1 }];
const getEntry = (world: ServiceCluster) => world.agents[0]!.catalog.get('web')!;

test('the proxies learn why an instance is unlisted, and the status says what a drain awaits', () => {
  const world = new ServiceCluster();
  world.deploy({ count: 1 });
  const id = world.status.instances[0]!.taskId!;
  world.setReady(world.running[0]!, false);
  world.run(100);
  expect(getEntry(world).unlisted).toEqual([{ id, state: 'unready' }]);
  expect(getEntry(world).expectsInstance).toBeUndefined();
  world.setReady(world.running[0]!, true);
  for (const agent of world.agents)
    agent.proxyReport = { ...agent.proxyReport, draining: [id], awaited: [{ id, count: 2 }] };
  world.apply({ count: 1, command: 'v2' });
  world.run(5_000);
  expect(getEntry(world).unlisted).toEqual([{ id, state: 'draining' }]);
  expect(world.status.instances[0]!.message).toBe(
    'it waits for 6 busy connections, for at most 30 s (shutdown.timeoutSeconds)',
  );
  for (const agent of world.agents.slice(1))
    agent.proxyReport = { ...agent.proxyReport, proxyId: 'shared' };
  world.run(2_000);
  expect(world.status.instances[0]!.awaitedConnections).toBe(4);
});

test.each([
  ['overlap by default', {}, 6],
  ['stay within an explicit maxSurge', { update: { maxSurge: 1 } }, 4],
  ['do not overlap with volumes', { volumes }, 3],
])('drains of long polls %s', (_, settings, runningCount) => {
  const world = new ServiceCluster();
  world.deploy({ count: 3, ...settings });
  const draining = world.status.instances.map(({ taskId }) => taskId!);
  for (const agent of world.agents) agent.proxyReport = { ...agent.proxyReport, draining };
  world.apply({ count: 3, ...settings, command: 'v2' });
  world.run(25_000);
  expect(world.running).toHaveLength(runningCount);
  world.run(15_000);
  expect(world.commands.includes('v1')).toBe(runningCount < 6);
});

test.each([
  ['a higher maxSurge', { update: { maxSurge: 3 } }, 40_000],
  ['a higher maxUnavailable', { volumes, update: { maxUnavailable: 3 } }, 40_000],
  ['a shorter timeout', { volumes, shutdown: { timeoutSeconds: 3 } }, 20_000],
])('%s shortens a bounded rollout with long polls', (_, settings, durationMs) => {
  const world = new ServiceCluster();
  world.deploy(settings);
  const draining = world.status.instances.map(({ taskId }) => taskId!);
  for (const agent of world.agents) agent.proxyReport = { ...agent.proxyReport, draining };
  world.apply({ ...settings, command: 'v2' });
  world.run(durationMs);
  expect(world.commands).toEqual(['v2', 'v2', 'v2']);
});

test('the proxies learn of a shorter timeout only after the drain that has the longer one', () => {
  const world = new ServiceCluster();
  world.deploy({ count: 1, singleton: true, shutdown: { timeoutSeconds: 60 } });
  const draining = world.status.instances.map(({ taskId }) => taskId!);
  for (const agent of world.agents) agent.proxyReport = { ...agent.proxyReport, draining };
  world.apply({ count: 1, singleton: true, command: 'v2', shutdown: { timeoutSeconds: 1 } });
  world.run(50_000);
  expect([world.commands, getEntry(world).stop?.timeoutSeconds]).toEqual([['v1'], 60]);
  world.run(15_000);
  expect([world.commands, getEntry(world).stop?.timeoutSeconds]).toEqual([['v2'], 1]);
});

test('a rollback returns to the explicit limits of its version', () => {
  const world = new ServiceCluster();
  world.deploy();
  world.deploy({ update: { maxSurge: 1, maxUnavailable: 0 } });
  world.apply({ command: 'crash' });
  expect(world.finish().state).toBe('rolledBack');
  world.failOver();
  world.run(3_000);
  world.call('role.set', { role: 'default', tasksMax: 3 });
  expect(() => world.call('service.restart')).toThrow('only in place of');
  world.call('role.set', { role: 'default', tasksMax: 9 });
  const draining = world.status.instances.map(({ taskId }) => taskId!);
  for (const agent of world.agents) agent.proxyReport = { ...agent.proxyReport, draining };
  world.call('service.restart');
  world.run(15_000);
  expect(world.running).toHaveLength(4);
});

test.each([
  [undefined, 'v2'],
  [5, 'v1'],
])(
  'with a delay of %s, the only instance soon runs %s, and is expected',
  (delaySeconds, command) => {
    const world = new ServiceCluster();
    const spec = { count: 1, update: { maxSurge: 0 }, shutdown: { delaySeconds } };
    world.deploy(spec);
    world.apply({ ...spec, command: 'v2' });
    world.run(150);
    expect(getEntry(world)).toMatchObject({ endpoints: [], expectsInstance: true });
    world.run(750);
    expect(world.commands).toEqual([command]);
    world.call('service.stop');
    world.run(100);
    expect(getEntry(world).expectsInstance).toBeUndefined();
  },
);
