/** A service that the real previous release has started from an image keeps its user and its volume. */
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { LATEST_CLUSTER_VERSION } from '#protocol/core/cluster-version.ts';
import type { ServiceStatus } from '#protocol/services/service-views.ts';
import { buildEarlierRelease, PREVIOUS_RELEASE } from '../../operations/releases/build.ts';
import { packCheckout } from '../../operations/upgrade/release.ts';
import { ImageHost } from './host.ts';

const service = {
  image: 'app',
  resources: { cpus: 0.1, mem: 64 },
  killGraceSeconds: 1,
  readinessCheck: { command: 'test -e /tmp/ready', intervalSeconds: 1 },
  volumes: [{ name: 'data', path: '/store', sizeMiB: 8 }],
};

test('a running service keeps its user and volume', async () => {
  const [{ installation }, next] = await Promise.all([
    buildEarlierRelease(PREVIOUS_RELEASE),
    packCheckout(),
  ]);
  const host = await ImageHost.open(false);
  onTestFinished(() => host.close(), 120_000);
  const previous = (...args: string[]) =>
    host.check([process.execPath, join(installation, 'cli/launcher/mesozoo.mjs'), ...args]);
  const write = (fields: object) =>
    join(host.write('app', { 'app.json': JSON.stringify({ ...service, ...fields }) }), 'app.json');
  const getTaskId = async (name: string) =>
    (await host.request<ServiceStatus>('service.status', { name })).instances.at(-1)!.taskId!;
  const readUsers = async (name: string) =>
    host.mesozoo('exec', await getTaskId(name), '--', 'cat', '/store/users');

  await host.build(
    'app',
    ['USER 70', 'CMD ["/start"]'],
    { start: '#!/bin/sh -e\nid -u >>/store/users; touch /tmp/ready; exec sleep 3600' },
    'mkdir store; chown 70 store',
  );
  // Without `.mesozoo`, a package that runs as root would keep its data in /var/lib.
  await host.shell('mkdir -p .mesozoo');
  await previous('up', '--detach', '--no-example', '--no-link');
  await previous('service', 'apply', write({ name: 'old' }));
  const taskId = await getTaskId('old');
  const applyAsAda = (name: string) =>
    host.requestAs('ada', 'service.apply', { ...service, name, container: { network: 'none' } });
  const awaitDeployment = (name: string) =>
    expect
      .poll(() => host.request('service.status', { name }), { timeout: 120_000, interval: 500 })
      .toHaveProperty('deployment.state', 'succeeded');
  await host.request('user.add', { name: 'ada', account: 'nobody' });
  await previous('grant', 'ada', 'docker');
  await applyAsAda('granted');
  await awaitDeployment('granted');

  await previous('upgrade', next);
  await host.mesozoo('upgrade', 'rollback');
  expect(await previous('grant')).toMatch(/ada +docker/);
  await previous('upgrade', next);
  expect(await applyAsAda('granted')).toHaveProperty('changed', false);
  expect(await readUsers('granted')).toBe('70\n');
  await host.mesozoo('service', 'restart', 'granted');
  expect(await readUsers('granted')).toBe('70\n70\n');
  expect(await host.shell('docker ps -aq | wc -l')).toBe('2\n');
  await host.mesozoo('service', 'apply', write({ name: 'old' }));
  await host.mesozoo('upgrade', 'finalize');
  await expect
    .poll(() => host.request('cluster.state'))
    .toHaveProperty('clusterVersion', LATEST_CLUSTER_VERSION);
  await host.mesozoo('service', 'apply', write({ name: 'old' }));
  expect(await getTaskId('old')).toBe(taskId);

  await host.mesozoo('service', 'apply', write({ name: 'old', env: { CHANGED: 'yes' } }));
  expect(await readUsers('old')).toBe('70\n70\n');
}, 1_200_000);
