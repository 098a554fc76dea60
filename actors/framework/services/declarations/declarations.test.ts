import { beforeEach, expect, test } from 'vitest';
import { LATEST_CLUSTER_VERSION } from '#protocol/core/cluster-version.ts';
import { toPathVolumeName } from '#protocol/services/application/image-volumes.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { ServiceCluster, web } from '../testing/service-cluster.ts';

const app = { image: 'app', count: 1 };
const uploads = { mounts: [{ source: './uploads', target: '/uploads' }] };
const grant = { to: 'ada', right: 'image-user' };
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
  world.deploy({ ...app, image: 'other', volumes: volumes.slice(0, 1) });
  expect(getNotes()).toContain('web-at.var.db-<index>, which this one does not mount');
});

test.each([{ maxSurge: 1 }, { maxUnavailable: 0 }, { canary: 1 }])(
  'a written %j holds',
  (update) => {
    world.deploy({ ...app, update });
    expect(listPaths()).toEqual([]);
    expect(getNotes()).toMatch(new RegExp(`/var/db loses its data.*${Object.keys(update)}`));
  },
);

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

test('a service of release 1.1 runs as before until it sets runAs', () => {
  setClusterVersion('1.1');
  expect(() => world.apply({ ...app, runAs: 'image' })).toThrow('NOT_FINALIZED');
  expect(() => world.call('user.grant', grant)).toThrow('NOT_FINALIZED');
  world.deploy(app);
  setClusterVersion(LATEST_CLUSTER_VERSION);
  expect(world.apply(app).changed).toBe(false);
  world.deploy({ ...app, command: 'v2' });
  expect(listPaths()).toEqual([]);
  expect(getNotes()).toMatch(/USER is ignored.*\/var\/db loses its data/);
  world.deploy({ ...app, runAs: 'image' });
  expect(listPaths()).toEqual(['/var/db']);
});

test("another account gets the image's user only while it has the grant, and without the host", () => {
  const container = { network: 'bridge' };
  const apply = (fields: object = {}) =>
    world.cluster.ask('as.ada.service.apply', { ...web, ...app, container, ...fields });
  const refused = { error: { code: 'NOT_ALLOWED' } };
  expect(apply({ runAs: 'image' })).toMatchObject(refused);
  apply({ command: 'crash' });
  expect(world.finish().failure!.message).toMatch(
    /as app, but runs as the account ada.*grant ada image-user/,
  );
  apply();
  world.finish();
  world.call('user.grant', grant);
  expect(apply().changed).toBe(false);
  const mounts = [{ source: '/home/ada', target: '/in' }];
  for (const fields of [
    { container: {} },
    { container: { ...container, mounts } },
    { cwd: '/tmp' },
  ])
    expect(apply({ runAs: 'image', ...fields })).toMatchObject(refused);
  apply({ runAs: 'image' });
  expect(world.finish().state).toBe('succeeded');
  expect(getNotes()).not.toContain('expects to run as');
  const { taskId } = world.status.instances[0]!;
  // An earlier crash would roll back to the account.
  world.run(120_000);
  world.call('user.revoke', grant);
  world.crash(world.running[0]!);
  world.run(10_000);
  expect(world.commands).toEqual([]);
  expect(world.cluster.ask('as.ada.task.retry', { taskId })).toHaveProperty('error');
});

test('an option that the agents would refuse is refused before anything changes', () => {
  const apply = (container: object) => {
    const { error } = world.cluster.ask('as.ada.service.apply', {
      ...web,
      ...app,
      container: { network: 'bridge', ...container },
    });
    return (error as { message: string } | undefined)?.message;
  };
  const user = { key: 'user', value: '70' };
  expect(apply({ privileged: true })).toMatch(/^container.privileged: .* account ada/);
  expect(apply({ parameters: [user] })).toContain('the parameter user');
  world.call('user.grant', grant);
  expect(apply({ parameters: [user, { key: 'cap-add', value: 'ALL' }] })).toMatch(
    /^container.parameters.1: /,
  );
  expect(world.call('service.list').services).toEqual([]);
  expect(apply({ parameters: [user] })).toBeUndefined();
});
