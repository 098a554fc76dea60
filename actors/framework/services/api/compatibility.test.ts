/** What a master refuses, and what it reports, while release 1.0 may still run. */
import { beforeEach, expect, test } from 'vitest';
import { LATEST_CLUSTER_VERSION } from '#protocol/core/cluster-version.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { ServiceCluster, web } from '../testing/service-cluster.ts';

let world: ServiceCluster;
beforeEach(() => {
  world = new ServiceCluster();
});

function setClusterVersion(data: string): void {
  world.cluster.coord.write('set', { path: treePaths.root, data });
  world.failOver();
  world.run(5_000);
}

test('new settings of services and tasks are refused until the upgrade is finalized', () => {
  const http = { headers: { Host: 'x' } };
  const ofTasks = {
    killSignal: { killSignal: 'SIGINT' },
    'healthCheck.http.headers': { healthCheck: { http } },
    'readinessCheck.http.headers': { readinessCheck: { http } },
    'readinessCheck.consecutiveFailures': { readinessCheck: { tcp: {}, consecutiveFailures: 2 } },
  };
  const ofServices = {
    ...ofTasks,
    beforeDeploy: { beforeDeploy: { command: 'migrate' } },
    dependsOn: { dependsOn: [] },
    interpolate: { interpolate: true },
    ports: { listen: undefined, ports: [{ name: 'http' }] },
    singleton: { singleton: true, count: 1 },
    'traefik.tls': { traefik: { tls: {} } },
    'update.maxSurge': { volumes: [{ name: 'shared' }], update: { maxSurge: 1 } },
    'update.canary': { volumes: [{ name: 'shared' }], update: { canary: 1 } },
  };
  const mpiGang = { gang: { ranks: 2, mpi: true }, resources: {} };
  const task = (fields: object) => ({
    name: 'job',
    command: 'job',
    resources: { ports: 1 },
    ...fields,
  });
  const requests = [
    ...Object.entries(ofServices).flatMap(([field, fields]) => [
      [field, 'service.apply', { ...web, ...fields }],
      [field, 'service.applyAll', { services: [{ ...web, ...fields }] }],
    ]),
    ...Object.entries({ ...ofTasks, 'gang.mpi': mpiGang }).flatMap(([field, fields]) => [
      [field, 'task.submit', task(fields)],
      [field, 'cron.add', { schedule: '@yearly', task: task(fields) }],
    ]),
  ] as [string, string, object][];
  world.call('volume.create', { name: 'shared', sizeMiB: 1 });
  setClusterVersion('1.0');
  for (const [field, endpoint, request] of requests)
    expect(world.cluster.ask(endpoint, request).error, endpoint).toMatchObject({
      code: 'NOT_FINALIZED',
      message: expect.stringContaining(`${field}: `),
    });
  expect(world.call('service.list').services).toEqual([]);
  world.deploy({ volumes: [{ name: 'shared' }] });

  setClusterVersion(LATEST_CLUSTER_VERSION);
  world.apply(ofServices['update.maxSurge']);
  world.call('task.submit', task(ofTasks.killSignal));
});

test('a service with a listen port names the hosts whose proxy is that of an older release', () => {
  const agent = world.agents[1]!;
  const current = agent.proxyReport;
  agent.proxyReport = { ...current, awaited: undefined };
  world.deploy({ listen: undefined });
  expect(world.status.warnings).toEqual([]);
  world.deploy();
  expect(world.status.warnings).toEqual([expect.stringMatching(/a2.* release 1.0.*proxy.pid/)]);
  agent.proxyReport = { ...current, proxyId: undefined };
  world.deploy({ count: 1 });
  expect(world.status.warnings).toEqual([expect.stringMatching(/a2.* release 1.1.*proxy.pid/)]);
  agent.proxyReport = current;
  world.deploy({ count: 2 });
  expect(world.status.warnings).toEqual([]);
});

test('applications and new kinds of volumes are refused at the cluster version 1.1', () => {
  const readOnly = { volumes: [{ name: 'data', readOnly: true }] };
  setClusterVersion('1.1');
  for (const [endpoint, request] of [
    ['service.apply', { ...web, name: 'shop-web', application: 'shop' }],
    ['service.apply', { ...web, ...readOnly }],
    ['service.apply', { ...web, volumes: [{ name: 'data', scope: 'instance' }] }],
    ['service.apply', { ...web, volumes: [{ name: 'x'.repeat(60), sizeMiB: 1 }] }],
    ['task.submit', { name: 'job', command: 'job', ...readOnly }],
    ['volume.create', { name: 'data', sizeMiB: 0 }],
    ['volume.create', { name: 'data', application: 'shop' }],
    ['volume.create', { name: 'x'.repeat(64) }],
  ] as const)
    expect(() => world.call(endpoint, request), JSON.stringify(request)).toThrow('NOT_FINALIZED');
});

test('a version of release 1.1 keeps its tag until its task changes', () => {
  world.addAgent({ docker: 'yes' });
  setClusterVersion('1.1');
  world.deploy({ image: 'app' });
  setClusterVersion(LATEST_CLUSTER_VERSION);
  expect(world.apply({ image: 'app' }).changed).toBe(false);
  world.deploy({ image: 'app', update: { deadlineSeconds: 99 } });
  expect(world.started).toHaveLength(3);
  expect(world.status.image).toBeUndefined();
  const reference = world.cluster.registry.push('app');
  world.deploy({ image: 'app', command: 'v2' });
  expect(world.status.image).toEqual({ name: 'app', reference });
});
