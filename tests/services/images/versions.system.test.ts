/** A version has one image: with a real engine, and a registry that needs a password. */

import { afterAll, beforeAll, expect, test } from 'vitest';
import { silentLog } from '#actors/testing/silent-log.ts';
import type { ServiceStatus } from '#protocol/services/service-views.ts';
import { ensureImage } from '#runtime/agent/containers/docker/images.ts';
import { KeptImages } from '#runtime/agent/containers/docker/kept-images.ts';
import {
  type CollectionDeps,
  PulledImages,
} from '#runtime/agent/containers/docker/pulled-images.ts';
import { ensureCredentialHelper } from '../../prerequisites/docker.ts';
import { ImageHost } from './host.ts';

const GOOD = ['CMD ["sleep", "600"]', 'EXPOSE 80'];
let host: ImageHost;

beforeAll(async () => {
  host = await ImageHost.open(false);
  await host.build('local', GOOD);
  await host.engine.stop('SIGTERM');
  await host.startCluster();
}, 300_000);
afterAll(() => host?.close(), 120_000);

const getStatus = (name: string) => host.request<ServiceStatus>('service.status', { name });
const poll = <Value>(read: () => Promise<Value>) =>
  expect.poll(read, { timeout: 90_000, interval: 300 });
const getTaskId = async (name: string) => (await getStatus(name)).instances[0]!.taskId;
const common = {
  resources: { cpus: 0.1, mem: 64 },
  volumes: [{ name: 'data', sizeMiB: 8 }],
  update: { minReadySeconds: 0 },
  readinessCheck: { command: 'test ! -e /broken', intervalSeconds: 1 },
  killGraceSeconds: 1,
};

function apply(spec: object) {
  const cwd = host.write('versions', { 'service.json': JSON.stringify({ ...common, ...spec }) });
  return host.run(['mesozoo', 'service', 'apply', 'service.json'], { cwd });
}

test('a local image runs once the engine starts, and is replaced only by a rebuild', async () => {
  const spec = { name: 'local', image: 'local' };
  await host.request('service.apply', { ...common, ...spec });
  await poll(() => getStatus('local')).toMatchObject({
    waitingFor: expect.stringContaining('Docker engine'),
  });
  await host.engine.start();
  await poll(() => getStatus('local')).toMatchObject({ deploymentState: 'succeeded' });
  expect((await apply(spec)).output).toMatch(/version 1 is unchanged.*from no registry/s);
  const id = await host.build('local', [...GOOD, 'ENV BUILD=2']);
  expect((await apply(spec)).output).toContain('version 2 is deployed');
  expect(await host.docker('ps', '--no-trunc', '--format={{.Image}}')).toBe(`${id}\n`);
  expect(await host.mesozoo('service', 'history', 'local')).toContain(`local@${id.slice(7, 19)}`);
}, 300_000);

test('a broken rebuild of a local image rolls back', async () => {
  await host.build('local', ['CMD ["false"]'], { broken: '' });
  expect((await apply({ name: 'local', image: 'local' })).output).toContain(
    'rolled back to version 2; 1 of 1 instances ready',
  );
}, 300_000);

test("an agent's tag keeps an image until that agent releases it", async () => {
  const id = await host.build('kept', ['ENV KEPT=1']);
  const [own, other] = ['a', 'b'].map((agent) => new KeptImages(host.engine, agent, silentLog));
  await own!.keep(id, []);
  await host.docker('rmi', 'kept');
  await other!.retain([]);
  await own!.retain([id]);
  expect(await host.engine.find(`GET /images/${id}/json`)).toBeDefined();
  await own!.retain([]);
  expect(await host.engine.find(`GET /images/${id}/json`)).toBeUndefined();
}, 300_000);

test('an agent removes only images that it has pulled and that nothing needs', async () => {
  const { engine } = host;
  const repository = `${await host.startRegistry()}/shop`;
  const tags = ['created', 'earlier', 'needed', 'old', 'recent', 'tagged'];
  const images = tags.map((tag) => `${repository}:${tag}`);
  for (const image of images) await host.build(image, [...GOOD, `ENV NAME=${image}`]);
  await host.docker('push', '--all-tags', repository);
  await host.docker('rmi', ...images.filter((image) => !image.endsWith('earlier')));
  const open = () => new PulledImages(engine, `${host.directory}/pulled`, silentLog);
  let pulled = open();
  const use = (image: string, alwaysPull = false) =>
    ensureImage({ engine, pulled }, { image, alwaysPull }, new AbortController().signal);
  for (const image of images) await use(image, true);
  await host.docker('tag', `${repository}:tagged`, 'mine');
  await host.docker('create', `${repository}:created`);
  const collect = async (day: number, overrides: Partial<CollectionDeps> = {}) => {
    const nowMs = () => day * 86_400_000;
    const deps = {
      clock: { uptimeMs: nowMs, monotonicMs: nowMs },
      trustedClock: { nowMs, stampMs: nowMs },
      isSpaceShort: () => false,
      findNeeded: async (names: string[]) => names.filter((name) => name.endsWith(':needed')),
      ...overrides,
    };
    await poll(async () => pulled.collect(deps)).toBe(false);
    const left = await host.docker('images', '--format={{.Tag}}', repository);
    return tags.filter((tag) => !left.includes(tag));
  };

  expect(await collect(0)).toEqual([]);
  pulled = open();
  await use(`${repository}:recent`);
  expect(await collect(8, { findNeeded: () => Promise.reject(new Error('no leader')) })).toEqual(
    [],
  );
  expect(await collect(9)).toEqual(['old']);
  expect(await collect(10, { isSpaceShort: () => true })).toEqual(['old', 'recent']);
}, 300_000);

test('a failed pull stops nothing, and a rollback returns to the digest', async () => {
  const registry = await host.startRegistry({ user: 'ann', password: 'secret' });
  const image = `${registry}/app`;
  const spec = { name: 'db', image, container: { pull: 'always' } };
  await host.docker('login', '--username=ann', '--password=secret', registry);
  await host.build(image, GOOD);
  const [digest] = /sha256:\w{64}/.exec(await host.docker('push', image))!;
  await host.docker('rmi', image);
  expect(await apply(spec)).toMatchObject({ code: 0 });
  const taskId = await getTaskId('db');
  expect(await apply({ ...spec, image: `${image}:typo` })).toMatchObject({
    code: 1,
    output: expect.stringContaining('manifest unknown'),
  });
  expect(await getTaskId('db')).toBe(taskId);

  await host.build(image, ['CMD ["false"]'], { broken: '' });
  await host.docker('push', image);
  expect((await apply(spec)).output).toContain('rolled back to version 1; 1 of 1 instances ready');

  await host.docker('logout', registry);
  expect(await apply(spec)).toMatchObject({
    code: 1,
    output: expect.stringContaining('docker login'),
  });
  await host.mesozoo('service', 'restart', 'db');
  expect(await host.mesozoo('service', 'status', 'db')).toContain(`${image}@${digest}`);
}, 300_000);

test('a login through a credential helper resolves a tag, and pulls its digest again', async () => {
  const registry = await host.startRegistry({ user: 'ann', password: 'secret' });
  const image = `${registry}/helped`;
  const spec = { name: 'helped', image, container: { pull: 'always' } };
  const setUp = `export HOME=${host.write('keys', {})} PATH=${await ensureCredentialHelper()}:$PATH`;
  host.write('bin', {
    'docker-credential-own': `#!/bin/sh\n${setUp}\nexec docker-credential-pass "$@"`,
  });
  await host.build(image, [...GOOD, 'ENV HELPED=1']);
  await host.shell(`${setUp}
    gpg --batch --passphrase '' --quick-generate-key ann future-default; pass init ann
    echo '{"credHelpers": {"${registry}": "own"}}' >$DOCKER_CONFIG/config.json
    docker login --username=ann --password=secret ${registry}
    docker push ${image}; docker rmi ${image}`);
  expect(await apply(spec)).toMatchObject({ code: 0 });

  const taskId = await getTaskId('helped');
  await host.mesozoo('service', 'scale', 'helped', '0');
  await host.docker('rmi', image);
  await host.mesozoo('service', 'scale', 'helped', '1');
  expect(await getTaskId('helped')).not.toBe(taskId);

  await host.docker('logout', registry);
  expect((await apply(spec)).output).toContain(
    `docker-credential-own has no login for ${registry}`,
  );
}, 300_000);

test('the status names an engine that has stopped', async () => {
  await host.engine.stop('SIGTERM');
  await host.request('service.apply', { ...common, name: 'late', image: 'local' });
  await poll(() => host.request('service.plan', { name: 'other', image: 'local' })).toMatchObject({
    capacity: expect.stringContaining('no Docker engine'),
  });
  expect(JSON.stringify(await getStatus('late'))).toContain('Docker engine');
  await host.engine.start();
}, 300_000);
