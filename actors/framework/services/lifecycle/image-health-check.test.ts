import { expect, test } from 'vitest';
import { LATEST_CLUSTER_VERSION } from '#protocol/core/cluster-version.ts';
import type { ImageDeclarations } from '#protocol/services/application/images.ts';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { ServiceCluster } from '../testing/service-cluster.ts';

const app = { image: 'app', count: 1 };
const healthCheck = {
  test: ['CMD', 'probe'],
  intervalMs: 7_000,
  retries: 5,
  startPeriodMs: 20_000,
};
const tcp = { type: 'TCP' };
const runs = (...words: string[]) => ({ command: { command: { arguments: words } } });

function createWorld(declarations: ImageDeclarations = { healthCheck }): ServiceCluster {
  const world = new ServiceCluster([]);
  world.addAgent({ docker: 'yes' });
  world.cluster.registry.push('app', declarations);
  world.run(500);
  return world;
}

test.each<[ImageDeclarations, Partial<ServiceInput>, object]>([
  [
    { healthCheck },
    {},
    { ...runs('probe'), interval_seconds: 7, timeout_seconds: 30, thresholds: { failures: 5 } },
  ],
  [
    { healthCheck: { test: ['CMD-SHELL', 'a b'] }, shell: ['bash', '-c'] },
    {},
    runs('bash', '-c', 'a b'),
  ],
  [{ healthCheck: { test: ['CMD', '${{'] } }, { interpolate: true }, runs('$${{')],
  [{ healthCheck: { test: ['NONE'] } }, {}, tcp],
  [{ healthCheck }, { imageHealthCheck: false }, tcp],
  [{ healthCheck }, { readinessCheck: { tcp: {} } }, tcp],
  [
    { healthCheck },
    { imageHealthCheck: { intervalSeconds: 1 } },
    { ...runs('probe'), interval_seconds: 1 },
  ],
  [{}, { imageHealthCheck: { command: 'own' } }, runs('/bin/sh', '-c', 'own')],
])('an image with %j is checked with %j', (declarations, fields, check) => {
  const world = createWorld(declarations);
  world.deploy({ ...app, ...fields });
  expect(world.running[0]!.launch.info.check).toMatchObject(check);
  expect(world.running[0]!.launch.info.health_check).toBeUndefined();
  expect(world.apply({ ...app, ...fields }).changed).toBe(false);
});

test('the deadline begins after the start period', () => {
  const world = createWorld();
  world.apply({
    ...app,
    listen: undefined,
    command: 'never-ready',
    update: { deadlineSeconds: 5 },
  });
  world.run(20_000);
  expect(world.status).toMatchObject({ ready: 0, deploymentState: 'rolling' });
  expect(world.finish().state).toBe('failed');
});

test('a service of release 1.1 keeps its check until its file asks for that of the image', () => {
  const world = createWorld();
  const setClusterVersion = (data: string) => {
    world.cluster.coord.write('set', { path: treePaths.root, data });
    world.failOver();
    world.run(5_000);
  };
  setClusterVersion('1.1');
  world.deploy(app);
  for (const fields of [
    { restart: 'never' },
    { imageHealthCheck: {} },
    { dependsOn: [{ service: 'db', condition: 'started' }] },
  ] satisfies Partial<ServiceInput>[])
    expect(() => world.apply({ ...app, ...fields })).toThrow(/NOT_FINALIZED/);
  setClusterVersion(LATEST_CLUSTER_VERSION);
  world.deploy({ ...app, command: 'v2' });
  world.deploy({ ...app, command: 'v2', imageHealthCheck: {} });
  expect(world.started.map(({ launch }) => launch.info.check)).toMatchObject([
    tcp,
    tcp,
    runs('probe'),
  ]);
});
