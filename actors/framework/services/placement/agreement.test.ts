/** Admission, `plan`, the rollout, `status` and alerts agree with the allocator and with each other. */
import { describe, expect, test } from 'vitest';
import { ServiceCluster, web } from '../testing/service-cluster.ts';

const base = { ...web, count: 1, listen: undefined, resources: { cpus: 1, mem: 64 } };
const networked = { image: 'app', networks: { default: {} } };
const shared = { volumes: [{ name: 'data', scope: 'application', sizeMiB: 600 }] };
const listAgents = ({ running }: ServiceCluster) => running.map(({ agent }) => agent.agentId);

function createWorld(...cpus: number[]): ServiceCluster {
  const world = new ServiceCluster([]);
  for (const count of cpus) world.addAgent({ docker: 'yes' }, { cpus: count });
  world.run(1_000);
  return world;
}

/** Returns the request for an application with the services `shop-0`, `shop-1` and so on. */
function toFile(...services: object[]) {
  const define = (fields: object, at: number) => ({
    ...base,
    name: `shop-${at}`,
    application: 'shop',
    ...fields,
  });
  return { name: undefined, services: services.map(define) };
}

describe('the largest agent, which runs under another account,', () => {
  function createMixedWorld(): ServiceCluster {
    const world = createWorld(8, 4);
    world.agents[0]!.account = { name: 'bob', uid: 1001 };
    world.agents[0]!.register();
    world.run(1_000);
    return world;
  }

  test.each([networked, { ...shared, beforeDeploy: { command: 'migrate' } }])(
    'does not get an application with %j',
    (fields) => {
      const world = createMixedWorld();
      world.call('service.applyAll', toFile({ ...fields, user: 'ada' }));
      world.run(5_000);
      expect(listAgents(world)).toEqual(['a2']);
    },
  );

  test('is named with the remedy if no other one is open', () => {
    const world = createMixedWorld();
    world.call('cluster.drain', { agentId: 'a2' });
    world.apply({ count: 'per-agent', user: 'ada' });
    expect(`${world.status.warnings}`).toMatch(/a1 .* neither as ada nor as root; start an agent/);
  });

  test('gets no instance of a per-agent service', () => {
    const world = createMixedWorld();
    for (const command of ['v1', 'v2']) world.deploy({ count: 'per-agent', user: 'ada', command });
    expect([listAgents(world), world.status.desired]).toEqual([['a2'], 1]);
  });
});

test.each([
  [[2, 2], false],
  [[2, 3], true],
])('plan knows whether one of the agents %j has room for an application', (cpus, fits) => {
  const world = createWorld(...cpus);
  const file = toFile(networked, { ...networked, count: 2 });
  expect(world.call('service.planAll', file).services.every((one) => one.fits)).toBe(fits);
  for (const fields of [networked, shared]) {
    const [alone] = toFile({ ...fields, count: 3 }).services;
    expect(world.call('service.plan', alone).fits).toBe(fits);
  }
  world.call('service.applyAll', file);
  world.run(5_000);
  expect(world.running).toHaveLength(fits ? 3 : 0);
});

test('a new shared volume counts once for all instances', () => {
  const world = createWorld(4);
  for (const fields of [{ command: 'v1' }, { ...shared, command: 'v2' }]) {
    const file = toFile({ ...fields, count: 2 });
    expect(world.call('service.planAll', file).services).toMatchObject([
      { fits: true, errors: [] },
    ]);
    world.call('service.applyAll', file);
    world.run(20_000);
    expect(world.commands).toEqual([fields.command, fields.command]);
  }
});

test('an instance that has left a drained agent has one cause in its status and its alert', () => {
  const world = createWorld(4);
  world.apply({ ...base, name: 'db' });
  world.deploy({ ...base, dependsOn: ['db'], update: { maxUnavailable: 1 } });
  world.addAgent();
  world.call('service.stop', { name: 'db' });
  world.run(5_000);
  world.call('cluster.drain', { agentId: 'a1', withinSeconds: 0 });
  world.run(10_000);
  expect(world.status).toMatchObject({
    instances: [{ message: expect.stringContaining('the service db') }],
    blockedBy: { kind: 'service', name: 'db' },
  });
});
