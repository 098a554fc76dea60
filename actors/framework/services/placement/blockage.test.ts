/** No deployment waits for room that only it could release. Agents have 4 cpus each. */
import { beforeEach, expect, test } from 'vitest';
import { ServiceCluster, web } from '../testing/service-cluster.ts';

let world: ServiceCluster;
beforeEach(() => {
  world = new ServiceCluster();
});

const sized = (cpus: number) => ({ resources: { cpus, mem: 64, ports: 1 } });
const other = { name: 'other', listen: 8081, command: 'other' };
/** Far less than the deadline. A new leader first gives agents 15 s to register. */
const SOON_MS = 20_000;

test.each([0, 1])(
  'an update with maxSurge %i begins with the instance whose room suffices',
  (maxSurge) => {
    world = new ServiceCluster([{ cpus: 4 }, { cpus: 3 }]);
    world.deploy({ count: 2, ...sized(2) });
    const constraints = [{ attribute: 'agentId', equals: 'a2' }];
    world.apply({ count: 2, ...sized(1.5), constraints, update: { maxSurge } });
    world.run(SOON_MS);
    expect([world.status.deployment.state, world.bounds.readyMin]).toEqual(['succeeded', 1]);
  },
);

test('an update is refused if its first instances fit, but not all', () => {
  world.deploy({ count: 4, ...sized(1) });
  expect(() => world.apply({ count: 4, ...sized(3) })).toThrow('only 3 of 4 new instances fit');
  world.call('role.set', { role: 'team', maximum: 'cpus=7' });
  expect(() => world.apply({ count: 4, ...sized(2), queue: 'team' })).toThrow('raise the quota');
});

test('an update is refused if it needs the room of a dependent that is deployed after it', () => {
  const database = { ...web, ...other, count: 1, update: { maxSurge: 0 } };
  const toFile = (cpus: number, dependsOn: string[]) => ({
    services: [
      { ...database, ...sized(cpus) },
      { ...web, ...sized(4 - cpus), dependsOn },
    ],
  });
  world.cluster.ask('service.applyAll', toFile(1, ['other']));
  world.finish();
  expect(world.cluster.ask('service.applyAll', toFile(3, ['other'])).error).toMatchObject({
    message: expect.stringMatching(/^services.other: .*shrink another service/),
  });
  world.cluster.ask('service.applyAll', toFile(3, []));
  world.run(SOON_MS);
  expect(world.call('service.status', { name: 'other' }).deployment.state).toBe('succeeded');
});

test.each([
  ['surge', { update: { maxUnavailable: 0 } }, 'raise update.maxUnavailable'],
  ['canary', { update: { canary: 1 } }, 'use fewer canaries'],
  ['beforeDeploy', { beforeDeploy: { command: 'migrate' } }, 'lower beforeDeploy.resources'],
])(
  'an update fails at once if the room for its %s turns out to be missing',
  (_, fields, remedy) => {
    world.deploy(sized(3));
    const spare = world.addAgent();
    world.run(500);
    world.call('cluster.drain', { agentId: spare.agentId });
    world.apply({ ...sized(3), command: 'v2', ...fields });
    world.run(SOON_MS);
    expect(world.status.deployment.endedAtMs).toBeUndefined();
    world.call('cluster.gone', { agentId: spare.agentId });
    world.run(6_000);
    expect(world.status.deployment).toMatchObject({
      state: 'rolledBack',
      message: expect.stringContaining(remedy),
    });
    expect(world.bounds.readyMin).toBe(3);
  },
);

test('of two updates that need the room of each other, one fails at once', () => {
  world = new ServiceCluster([{ cpus: 4, mem: 400 }]);
  const toFile = (...sizes: [number, number][]) => ({
    services: [web, { ...web, ...other }].map((spec, at) => ({
      ...spec,
      count: 1,
      resources: { cpus: sizes[at]![0], mem: sizes[at]![1], ports: 1 },
    })),
  });
  world.cluster.ask('service.applyAll', toFile([3, 100], [1, 300]));
  world.finish();
  world.cluster.ask('service.applyAll', toFile([1, 300], [3, 100]));
  world.run(SOON_MS);
  expect([world.status.deployment.state, world.running.length]).toEqual(['rolledBack', 2]);
});
