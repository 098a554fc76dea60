import { beforeEach, expect, test } from 'vitest';
import { limits } from '#protocol/core/limits.ts';
import { toPathVolumeName } from '#protocol/services/spec/image-volumes.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { ServiceCluster, web } from '../testing/service-cluster.ts';

const app = { image: 'app', count: 1 };
const uploads = { mounts: [{ source: './uploads', target: '/uploads' }] };
const grant = { to: 'ada', right: 'docker' };
let world: ServiceCluster;

beforeEach(() => {
  world = new ServiceCluster([]);
  world.addAgent({ docker: 'yes' });
  world.addAgent({ docker: 'yes' });
  world.cluster.registry.push('app', { user: 'app', volumes: ['/var/db/'], hasEntrypoint: true });
  world.call('user.add', { name: 'ada' });
  world.run(500);
});

const getNotes = () => `${world.status.notes}`;
const listPaths = () => (world.running[0]!.launch.volumes ?? []).map(({ path }) => path);

function setClusterVersion(data: string): void {
  world.cluster.coord.write('set', { path: treePaths.root, data });
  world.failOver();
  world.run(5_000);
}

test('a VOLUME keeps one volume through a crash, a failover, an update and a rollback', () => {
  world.deploy(app);
  expect(getNotes()).toContain('/var/db is kept in the volume web-at.var.db-<index>');
  world.crash(world.running[0]!);
  world.failOver();
  world.run(15_000);
  world.cluster.registry.push('app:2', { volumes: ['/var/db'], hasEntrypoint: true });
  world.apply({ ...app, image: 'app:2', command: 'crash' });
  expect(world.finish()).toMatchObject({
    state: 'rolledBack',
    failure: { message: expect.stringContaining('use argv') },
  });
  expect(world.bounds.runningMax).toBe(1);
  expect(new Set(world.started.map(({ launch }) => launch.volumes![0]!.id)).size).toBe(1);
  expect(() => world.call('volume.remove', { name: 'web-at.var.db-0' })).toThrow('web');
});

test('the data of a VOLUME is not left behind silently', () => {
  world.deploy({ ...app, volumes: [{ name: 'var', path: '/var', sizeMiB: 1 }] });
  expect(listPaths()).toEqual(['/var', '/var/db']);
  expect(getNotes()).toContain('/var/db is not part of the mount at /var');
  const volumes = [
    { name: 'var', path: '/var', sizeMiB: 1 },
    { name: 'db', path: '/var/db', sizeMiB: 1 },
  ];
  expect(() => world.apply({ ...app, volumes })).toThrow('without its data in web-at.var.db-0');
  world.apply({ ...app, image: 'other', volumes: volumes.slice(0, 1) });
  expect(JSON.stringify(world.finish())).toContain('the new image has no VOLUME /var/db');
  expect(listPaths()).toEqual(['/var', '/var/db']);
  const kept = { name: 'at.var.db', path: '/data', scope: 'instance' } as const;
  world.deploy({ ...app, image: 'other', volumes: [volumes[0]!, kept] });
  expect(listPaths()).toEqual(['/var', '/data']);
});

test.each([{ maxSurge: 1 }, { maxUnavailable: 0 }, { canary: 1 }])(
  'with %j, no instance starts until the file says where the data of a VOLUME goes',
  (update) => {
    world.apply({ ...app, update });
    expect(JSON.stringify(world.finish())).toMatch(
      new RegExp(`/var/db would lose its data.*remove update.${Object.keys(update)}`),
    );
    expect(world.started).toEqual([]);
    const container = { parameters: [{ key: 'tmpfs' as const, value: '/var/db' }] };
    world.deploy({ ...app, container, update });
    expect(listPaths()).toEqual([]);
  },
);

test('no instance starts with more VOLUMEs than it can have volumes', () => {
  const volumes = Array.from({ length: limits.volumesPerTask + 1 }, (_, at) => `/data/${at}`);
  world.cluster.registry.push('many', { volumes });
  world.apply({ ...app, image: 'many' });
  expect(JSON.stringify(world.finish())).toContain(`${volumes.at(-1)} would lose its data`);
  expect(world.started).toEqual([]);
});

test('an overlap that is added later does not take the data of a VOLUME away', () => {
  world.deploy(app);
  for (const update of [{ maxSurge: 1 }, { maxUnavailable: 0 }, { canary: 1 }])
    for (const image of ['app', 'app:2'])
      expect(() => world.apply({ ...app, image, update })).toThrow('without its data');
  const container = { parameters: [{ key: 'tmpfs' as const, value: '/var/db' }] };
  world.deploy({ ...app, container, update: { maxSurge: 1 } });
  expect(listPaths()).toEqual([]);
});

test('similar paths have different volumes', () => {
  const paths = ['/a/b', '/a.b', '/a-b', '/A/b', `/${'a'.repeat(50)}`, `/${'a'.repeat(51)}`];
  expect(new Set(paths.map(toPathVolumeName)).size).toBe(paths.length);
});

test('a relative mount needs a file that provides it', () => {
  expect(() => world.apply({ ...app, container: uploads })).toThrow('container.mounts.0.source');
  const parameters = [{ key: 'volume' as const, value: './uploads:/uploads' }];
  expect(() => world.apply({ ...app, container: { parameters } })).toThrow('empty directory');
  world.deploy({ ...app, container: uploads, files: [{ path: 'uploads/a', data: '' }] });
  expect(getNotes()).toContain('/uploads is mounted from the sandbox');
});

test('a stored version without a container user keeps its account until it sets runAs', () => {
  world.deploy(app);
  const { coord } = world.cluster;
  const path = `${treePaths.serviceVersions}/web-1`;
  const record = JSON.parse(Buffer.from(coord.nodes.get(path)!.data).toString());
  coord.write('set', { path, data: JSON.stringify({ ...record, containerUser: undefined }) });
  setClusterVersion('1.5');
  expect(getNotes()).toContain('USER is ignored');
  world.deploy(app);
  expect(getNotes()).toContain('runs as the account');
  world.deploy({ ...app, runAs: 'image' });
  expect(getNotes()).not.toContain('runs as the account');
});

const listDenials = () =>
  world.call('cluster.state').problems.filter(({ code }) => code === 'IMAGE_DENIED');
const askAsAda = (name: string, request: object) => world.cluster.ask(`as.ada.${name}`, request);
const applyAsAda = (fields: object = {}) =>
  askAsAda('service.apply', { ...web, ...app, ...fields });
const refused = { error: { message: expect.stringContaining('"mesozoo grant ada docker"') } };

test("a trusted user's image runs as its own user, with any option", () => {
  expect(applyAsAda()).toMatchObject(refused);
  world.call('user.grant', grant);
  applyAsAda({ container: { privileged: true, mounts: [{ source: '/srv', target: '/in' }] } });
  expect(world.finish().state).toBe('succeeded');
  expect(getNotes()).not.toContain('expects to run as');
});

test.each([{}, { maxSurge: 1 }])(
  'after a revocation, an instance with %j runs on, and its successor waits for the grant',
  (update) => {
    // A surge needs an image without a VOLUME.
    if ('maxSurge' in update) world.cluster.registry.push('app', { user: 'app' });
    world.call('user.grant', grant);
    askAsAda('config.set', { key: 'colour', value: 'blue' });
    applyAsAda({
      config: [{ key: 'colour', env: 'COLOUR' }],
      update: { ...web.update, ...update },
    });
    world.finish();
    world.call('user.revoke', grant);
    expect(askAsAda('service.restart', { name: 'web' })).toMatchObject(refused);
    expect(askAsAda('service.rollback', { name: 'web', version: 1 })).toMatchObject(refused);
    expect(askAsAda('service.run', { name: 'web', argv: ['id'] })).toMatchObject(refused);
    askAsAda('config.set', { key: 'colour', value: 'red' });
    world.failOver();
    world.run(700_000);
    expect(world.running).toEqual([world.started[0]]);
    expect(listDenials()[0]?.message).toMatch(/^service web will not start/);
    world.crash(world.running[0]!);
    world.run(10_000);
    expect(world.started).toHaveLength(1);
    expect(JSON.stringify(world.status.instances)).toContain('grant ada docker');
    world.call('user.grant', grant);
    world.run(10_000);
    expect(world.running).toHaveLength(1);
  },
);

test('a per-agent service that lacks the grant keeps its count', () => {
  world.call('user.grant', grant);
  applyAsAda({ count: 'per-agent' });
  world.finish();
  world.call('user.revoke', grant);
  for (const process of world.running) world.crash(process);
  world.run(5_000);
  expect(world.status).toMatchObject({ desired: 2, ready: 0 });
  expect(world.status.instances[0]!.message).toContain('grant ada docker');
});

test("without the grant, only the account's own agent pulls and runs its image", () => {
  const own = world.addAgent({ docker: 'yes' });
  own.account = { name: 'ada', uid: 1000 };
  own.register();
  world.run(500);
  applyAsAda({ count: 3 });
  expect(world.finish().state).toBe('succeeded');
  expect(world.started.map(({ agent }) => agent.agentId)).toEqual(Array(3).fill(own.agentId));
  expect(world.agents.map(({ engine }) => engine.images.size > 0)).toEqual([false, false, true]);
  expect(listDenials()).toEqual([]);
});

test('grants that were stored as image-user are read and written under their own names', () => {
  const earlier = (role?: string) => ({ to: 'ada', right: 'image-user', role });
  const roles = [undefined, 'lab', 'mesozoo-route', 'mesozoo-exceed-share'];
  const stored = [{ to: 'ada', right: 'submit' }, ...roles.map(earlier)];
  world.cluster.coord.write('create', { path: treePaths.grants, data: JSON.stringify(stored) });
  setClusterVersion('1.5');
  expect(applyAsAda()).toMatchObject(refused);
  expect(() => world.call('user.grant', earlier())).toThrow('right');
  expect(() => world.call('user.grant', { ...grant, role: 'lab' })).toThrow('omit the role');
  world.call('user.grant', grant);
  const { data } = world.cluster.coord.nodes.get(treePaths.grants)!;
  expect(JSON.parse(Buffer.from(data).toString())).toEqual(
    ['submit', 'route', 'exceed-share', 'docker'].map((right) => ({ to: 'ada', right })),
  );
});

test.each(['app', undefined])(
  "a per-agent service with the image %s outlasts its owner's grant and account",
  (image) => {
    for (const agent of world.agents) {
      agent.account = { name: 'ada', uid: 1001 };
      agent.register();
    }
    world.call('user.grant', grant);
    world.run(1_000);
    applyAsAda({ image, count: 'per-agent' });
    expect(world.finish().state).toBe('succeeded');
    world.call('user.revoke', grant);
    world.call('user.add', { name: 'ada', account: 'other' });
    world.failOver();
    world.run(30_000);
    expect([world.running.length, world.started.length]).toEqual([2, 2]);
  },
);
