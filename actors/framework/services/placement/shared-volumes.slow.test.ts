/** The names and volumes of applications, on a real master. */
import { beforeEach, expect, test } from 'vitest';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import { ServiceCluster, web } from '../testing/service-cluster.ts';

let world: ServiceCluster;
const data = { name: 'data', scope: 'application' } as const;
const base = { ...web, count: 1, listen: undefined };
const listVolumes = () => world.call('volume.list').volumes;
const listAgents = () => world.running.map(({ agent }) => agent.agentId);

function apply(application: string, services: Record<string, Partial<ServiceInput>>): void {
  const specs = Object.entries(services).map(([name, fields]) => ({
    ...base,
    application,
    name: `${application}-${name}`,
    volumes: [data],
    ...fields,
  }));
  world.call('service.applyAll', { name: undefined, services: specs });
  world.run(4_000);
}

function remove(name: string): void {
  world.call('service.remove', { name });
  world.run(3_000);
}

beforeEach(() => {
  world = new ServiceCluster([
    { cpus: 4, mem: 500 },
    { cpus: 2, mem: 2000 },
  ]);
});

test('two applications keep their own volumes through a failover, and an update stops first', () => {
  apply('shop', { db: {} });
  apply('blog', { db: {} });
  world.failOver();
  world.run(4_000);
  apply('shop', { db: { command: 'v2' } });
  const [blog, shop] = listVolumes();
  expect(shop).toMatchObject({ name: 'shop-data', application: 'shop', sizeMiB: 0 });
  expect(world.started.map(({ launch }) => launch.volumes![0]!.id)).toEqual([
    shop!.id,
    blog!.id,
    shop!.id,
  ]);
  expect(world.bounds.runningMax).toBe(2);
});

test('nothing of another application, or of none, is taken over, even after its removal', () => {
  const own = { volumes: [{ name: 'own', sizeMiB: 1 }] };
  const takeovers = [
    () => apply('a', { 'b-c': own }),
    () => world.apply({ ...base, ...own, name: 'a-b-c' }),
    () => apply('a', { other: { volumes: [{ ...data, name: 'b-data' }] } }),
  ];
  apply('a-b', { c: { volumes: [data, ...own.volumes] } });
  for (const takeOver of takeovers) expect(takeOver).toThrow('belongs to the application a-b');
  expect(() => apply('a', { x: { volumes: [{ ...data, name: 'b-c-own-7' }] } })).toThrow(
    'full name',
  );
  remove('a-b-c');
  for (const takeOver of takeovers) expect(takeOver).toThrow(/VOLUME_EXISTS.*application a-b/);

  world.call('volume.create', { name: 'x-db-own-1', sizeMiB: 1 });
  apply('x', { db: own });
  expect(() => world.call('service.scale', { name: 'x-db', count: 2 })).toThrow('no application');
});

test.each<[string, Partial<ServiceInput>]>([
  ['constraints', { constraints: [{ attribute: 'agentId', equals: 'a2' }] }],
  ['memory', { resources: { cpus: 0.1, mem: 450 } }],
])('a volume is created where the %s of a later service allow it to run', (_, fields) => {
  const volumes = [{ ...data, readOnly: true }];
  apply('shop', { db: {}, web: { ...fields, volumes, dependsOn: ['shop-db'] } });
  expect(listAgents()).toEqual(['a2', 'a2']);
  expect(world.running.map(({ launch }) => launch.volumes![0]!.isReadOnly)).toEqual([
    undefined,
    true,
  ]);
});

test('a volume is created where the local image of a later service is', () => {
  world.addAgent({ docker: 'yes' }, { cpus: 8 });
  world.addAgent({ docker: 'yes' }, { cpus: 1 }).engine.build('app');
  world.run(1_000);
  apply('shop', { db: {}, web: { image: 'app', dependsOn: ['shop-db'] } });
  expect(listAgents()).toEqual(['a4', 'a4']);
});

test('services that no agent can run together create no volume, and say why', () => {
  apply('shop', { db: { resources: { cpus: 3, mem: 1 } }, web: { resources: { mem: 1000 } } });
  expect(listVolumes()).toEqual([]);
  const [instance] = world.call('service.status', { name: 'shop-db' }).instances;
  expect(instance!.message).toContain('shop-web, which must be beside the volume shop-data');
});

test('beforeDeploy gets a new volume, also under the longest name', () => {
  const application = '1'.repeat(60);
  apply(application, {
    db: { beforeDeploy: { command: 'migrate' } },
    x: { resources: { mem: 1000 }, dependsOn: [`${application}-db`] },
  });
  expect([world.commands, listAgents()]).toEqual([['migrate'], ['a2']]);
  expect(world.running[0]!.launch.volumes).toMatchObject([{ name: `${application}-data` }]);
});

test('a renamed service does not start beside its predecessor', () => {
  apply('shop', { db: {} });
  expect(() => apply('shop', { postgres: {} })).toThrow('service rm shop-db');
  remove('shop-db');
  apply('shop', { postgres: {} });
  expect(listVolumes()).toMatchObject([
    { id: world.started[0]!.launch.volumes![0]!.id, state: 'used' },
  ]);
});

test('a size can be added and removed without a restart', () => {
  for (const sizeMiB of [undefined, 600, undefined, 900]) {
    const sized = { volumes: [{ ...data, sizeMiB }] };
    apply('shop', { db: sized, web: sized });
    expect([listVolumes()[0]!.sizeMiB, world.started.length]).toEqual([sizeMiB ?? 0, 2]);
  }
});

test.each([false, true])('a lost volume waits for its owner (restored: %s)', (isRestored) => {
  apply('shop', { db: {} });
  world.call('cluster.gone', { agentId: listAgents()[0], loseVolumes: true });
  if (isRestored) world.call('volume.create', { name: 'shop-data', sizeMiB: 0 });
  else
    expect(() => world.call('service.run', { name: 'shop-db', argv: ['a'] })).toThrow(
      '--size unlimited',
    );
  apply('shop', { db: {} });
  expect(world.started).toHaveLength(1);
  world.call('volume.accept', { name: 'shop-data', empty: true });
  world.run(4_000);
  expect(listVolumes()).toMatchObject([{ application: 'shop', state: 'used' }]);
});
