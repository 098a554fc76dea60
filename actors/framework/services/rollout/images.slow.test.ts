import { expect, test } from 'vitest';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import { type FakeProcess, ServiceCluster } from '../testing/service-cluster.ts';

const app = { image: 'app', count: 1 } satisfies Partial<ServiceInput>;
const pulled = { ...app, container: { pull: 'always' } } satisfies Partial<ServiceInput>;
const volumes = [{ name: 'data', sizeMiB: 10 }];
const getImage = ({ launch }: FakeProcess) => launch.info.container!.docker!.image!;

function createWorld(docker = 'yes') {
  const world = new ServiceCluster([]);
  const [first, second] = [world.addAgent({ docker }), world.addAgent({ docker })];
  world.run(500);
  return { world, first, second, registry: world.cluster.registry };
}

test('all tasks of a version run its image, after the tag has moved and without the registry', () => {
  const { world, registry } = createWorld();
  const good = registry.push('app');
  const spec = { ...pulled, volumes, config: [{ key: 'mode', env: 'MODE' }] };
  world.call('config.set', { key: 'mode', value: 'a' });
  world.deploy(spec);
  const bad = registry.push('app');
  world.apply({ ...spec, command: 'crash' });
  expect(world.finish()).toMatchObject({
    state: 'rolledBack',
    version: 2,
    image: { reference: bad },
  });
  const from = world.started.length - 1;
  registry.error = 'connection refused';
  world.failOver();
  world.crash(world.running[0]!);
  world.run(15_000);
  world.call('service.restart');
  expect(world.finish().state).toBe('succeeded');
  world.call('config.set', { key: 'mode', value: 'b' });
  expect(world.finish()).toMatchObject({ state: 'succeeded', cause: 'config' });
  world.call('service.scale', { count: 2 });
  world.call('service.run', { argv: ['true'] });
  world.finish();
  expect(
    world.started.slice(from).map(({ launch }) => launch.info.container!.docker),
  ).toMatchObject(Array(6).fill({ image: good, force_pull_image: false }));
});

test('a mistyped tag fails before beforeDeploy, and stops nothing', () => {
  const { world, registry } = createWorld();
  world.deploy({ ...app, volumes });
  registry.error = 'manifest unknown';
  world.apply({ ...app, volumes, image: 'app:typo', beforeDeploy: { command: 'migrate' } });
  expect(world.finish()).toMatchObject({
    state: 'rolledBack',
    failure: { message: 'on a1, manifest unknown' },
  });
  expect(world.started).toHaveLength(1);
  expect(world.running).toHaveLength(1);
});

test('a first version without its image starts nothing until it is deployed again', () => {
  const { world, registry } = createWorld();
  registry.error = 'unauthorized';
  world.apply(app);
  expect(world.finish().state).toBe('failed');
  expect(() => world.call('service.run', { argv: ['true'] })).toThrow('has not been fetched');
  expect(world.started).toEqual([]);
  registry.error = undefined;
  const digest = registry.push('app');
  world.call('service.restart');
  world.finish();
  expect(world.running.map(getImage)).toEqual([digest]);
});

test('each old instance serves during a pull that outlasts the deadline and the leader', () => {
  const { world, first, second, registry } = createWorld();
  const spec = { ...pulled, volumes, count: 2, update: { deadlineSeconds: 10 } };
  const old = registry.push('app');
  world.deploy(spec);
  const next = registry.push('app:2');
  first.engine.isSlow = second.engine.isSlow = true;
  world.apply({ ...spec, image: 'app:2' });
  for (const [agent, expected] of [
    [first, [old, old]],
    [second, [old, next]],
  ] as const) {
    world.run(15_000);
    world.failOver();
    world.run(15_000);
    expect(world.running.map(getImage)).toEqual(expected);
    agent.engine.isSlow = false;
  }
  registry.push('app:2');
  expect(world.finish().state).toBe('succeeded');
  expect(world.running.map(getImage)).toEqual([next, next]);
});

test('an update fails if the agent of an instance cannot pull what another one has', () => {
  const { world, second, registry } = createWorld();
  world.deploy({ ...app, volumes });
  second.engine.fetch({ name: 'app:2', pull: 'always' });
  registry.error = 'unauthorized';
  world.apply({ ...app, volumes, image: 'app:2' });
  expect(world.finish().failure?.message).toBe('on a1, unauthorized');
  expect(world.running).toEqual([world.started[0]]);
});

test('a drain stops a singleton only when the next agent has the image', () => {
  const { world, second, registry } = createWorld();
  world.deploy({ ...app, singleton: true });
  world.addAgent({ docker: 'yes' }, { cpus: 8 });
  registry.error = 'connection refused';
  world.call('cluster.drain', { agentId: 'a1' });
  world.run(5_000);
  expect(world.status.instances).toMatchObject([
    { agentId: 'a1', message: expect.stringContaining('connection refused') },
  ]);
  expect(second.started).toEqual([]);
  registry.error = undefined;
  world.run(20_000);
  const [moved] = world.running;
  expect(moved!.agent.agentId).not.toBe('a1');
  expect(moved!.agent.engine.images.has(getImage(moved!))).toBe(true);
});

test('an unchanged file is deployed only if its tag names another image', () => {
  const { world, registry } = createWorld();
  const reapply = () => {
    world.apply({ ...pulled, update: { canary: 1 } });
    world.run(8_000);
    return world.status;
  };
  reapply();
  expect(reapply().deployment).toMatchObject({ number: 1, state: 'succeeded' });
  registry.error = 'connection refused';
  expect(reapply()).toMatchObject({ state: 'healthy', imageCheck: { state: 'failed' } });
  registry.error = undefined;
  const reference = registry.push('app');
  const expected = {
    number: 2,
    state: 'awaitingPromotion',
    image: { reference },
    changes: [{ field: 'image' }],
  };
  expect(reapply().deployment).toMatchObject(expected);
  expect(reapply().deployment).toMatchObject(expected);
  expect(world.started).toHaveLength(2);
});

test('a local image runs only where it is present, and the last build wins', () => {
  const { world, first, second } = createWorld();
  const listPlaced = () => world.running.map((one) => [one.agent.agentId, getImage(one)]);
  first.engine.build('app');
  const id = second.engine.build('app');
  world.deploy({ ...app, count: 2 });
  world.call('cluster.drain', { agentId: 'a2' });
  world.apply({ ...app, count: 2 });
  world.run(5_000);
  expect(listPlaced()).toEqual(Array(2).fill(['a2', id]));
  expect(JSON.stringify(world.status.instances)).toContain('docker load');
  first.engine.images.set(id, second.engine.images.get(id)!);
  world.run(70_000);
  expect(listPlaced()).toEqual(Array(2).fill(['a1', id]));
});

test('a build on one agent stops no per-agent instance of another', () => {
  const { world, first } = createWorld();
  world.deploy({ ...app, count: 'per-agent' });
  first.engine.build('app');
  world.apply({ ...app, count: 'per-agent', command: 'v2' });
  expect(world.finish().failure?.message).toContain('is missing on a2');
  expect(world.commands).toEqual(['v1', 'v1']);
});

test.each([{ count: 'per-agent' as const }, { volumes }])(
  'an engine starts late, and stops: %j',
  (fields) => {
    const { world, first } = createWorld('no');
    const setEngine = (docker: string) => {
      first.attributes.docker = docker;
      first.register();
      world.run(8_000);
    };
    world.apply({ ...app, ...fields });
    expect(world.status.waitingFor).toContain('Docker engine');
    setEngine('yes');
    setEngine('no');
    expect(world.running).toEqual([world.started[0]]);
    world.crash(world.running[0]!);
    world.run(3_000);
    expect(JSON.stringify(world.status)).toContain('Docker engine');
    if (fields.volumes) expect(() => world.apply({ ...app, ...fields })).toThrow('Docker engine');
    setEngine('yes');
    expect(world.running).toHaveLength(1);
  },
);

test('agents keep the local images of the current and of the previous version', () => {
  const { world, first } = createWorld();
  const ids = ['v1', 'v2', 'v3'].map((command) => {
    const id = first.engine.build('app');
    world.deploy({ ...app, command });
    return id;
  });
  world.run(1_000);
  expect(first.catalog.get('web')!.localImages).toEqual([ids[2], ids[1]]);
});
