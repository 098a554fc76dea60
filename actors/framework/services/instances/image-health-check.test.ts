import { expect, test } from 'vitest';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import type { ImageDeclarations } from '#protocol/services/spec/images.ts';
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
