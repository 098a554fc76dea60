/**
 * Tests docker-compose.yml as shipped: required secrets, authentication, health checks and
 * persistence.
 */

import { execFile, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { get } from 'node:https';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { connect } from 'nats';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { InstanceOutput } from '#protocol/services/service-views.ts';
import { removeSlowNotices } from '#tests/support/slow-notices.ts';
import { pause, requestJson } from '../cluster/harness.ts';
import { openDocker } from '../prerequisites/docker.ts';
import { openSession } from '../zookeeper/session.ts';
import { auth, create, getData, sync } from '../zookeeper/wire/requests.ts';
import { agents, ContainerCluster, coords, masters } from './compose/cluster.ts';

const root = fileURLToPath(new URL('../../', import.meta.url));
/** Long enough for a health check to run all its retries after a change. */
const HEALTH_TIMEOUT_MS = 30_000;

afterAll(await openDocker());

describe('docker compose', () => {
  let cluster: ContainerCluster;
  beforeAll(async () => {
    cluster = await ContainerCluster.start();
  }, 300_000);
  afterAll(() => cluster?.stop(), 60_000);

  const waitForHealth = async (services: readonly string[], expected: string) => {
    const endMs = performance.now() + HEALTH_TIMEOUT_MS;
    for (;;) {
      const statuses = await Promise.all(
        services.map(async (name) => (await cluster.service(name).inspect()).health),
      );
      if (statuses.every((health) => health === expected) || performance.now() > endMs)
        return statuses;
      await pause(200);
    }
  };
  const stopAll = (services: readonly string[]) =>
    Promise.all(services.map((name) => cluster.service(name).stop()));
  const startAll = (services: readonly string[]) =>
    Promise.all(services.map((name) => cluster.service(name).start()));

  it('refuses to start without secrets, and explains how to generate them', () => {
    const { MESOZOO_NATS: _, ...environment } = process.env;
    const done = spawnSync('docker', ['compose', '--env-file', '/dev/null', 'config'], {
      cwd: root,
      env: environment,
      encoding: 'utf8',
    });
    expect(done.status).not.toBe(0);
    expect(done.stderr).toContain('generate the secrets first with "npm run secrets"');
  });

  it('starts a cluster in which every container is healthy', async () => {
    const names = cluster.all().map(({ name }) => name);
    expect(names).toHaveLength(11);
    expect(await waitForHealth(names, 'healthy')).toEqual(names.map(() => 'healthy'));
  });

  it('rejects NATS clients without credentials', async () => {
    for (const server of cluster.natsUrl.split(','))
      await expect(connect({ servers: server })).rejects.toMatchObject({
        code: 'AUTHORIZATION_VIOLATION',
      });
  });

  it('serves the command line on the host, given all NATS servers', () => {
    const servers = cluster.natsUrl.replaceAll('nats://', `nats://client:${cluster.clientSecret}@`);
    const run = (...command: string[]) =>
      spawnSync(process.execPath, [`${root}cli/main.ts`, '--nats', servers, ...command], {
        encoding: 'utf8',
      });
    expect(run('status').stdout).toMatch(/master-[12]-[0-9a-f]{8} leads/);
    const submitted = run('submit', '--no-cwd', '--', 'echo', 'hi');
    expect(removeSlowNotices(submitted.stderr)).toBe('');
    expect(submitted).toMatchObject({ status: 0, stdout: 'hi\n' });
  }, 30_000);

  it('serves ZooKeeper clients on each coord, once they have logged in', async () => {
    const stranger = await openSession({ host: '127.0.0.1', port: cluster.zookeeperPorts[0]! });
    expect((await stranger.request(getData('/'))).error).toBe(-124);
    stranger.drop();

    const secret = await cluster.service('coord-1').run('printenv MESOZOO_SYSTEM_SECRET');
    const sessions = await Promise.all(
      cluster.zookeeperPorts.map((port) => openSession({ host: '127.0.0.1', port })),
    );
    for (const session of sessions)
      await session.request(auth('digest', `system:${secret.trim()}`));
    const [first, second] = sessions;
    const created = await first!.request(create('/compose'));
    expect(created.error).toBe(0);
    await second!.request(sync('/compose'));
    expect((await second!.request(getData('/compose'))).error).toBe(0);
    for (const session of sessions) session.drop();
  }, 60_000);

  it('requires a password from Mesos clients, and redirects them from each master to the leader', async () => {
    const headers = { Authorization: `Basic ${btoa(`client:${cluster.clientSecret}`)}` };
    for (const port of cluster.masterPorts) {
      const url = `http://127.0.0.1:${port}/state`;
      await expect.poll(async () => (await fetch(url)).status).toBe(401);
      const statusAtLeader = async () => {
        const first = await fetch(url, { headers, redirect: 'manual' });
        return (await fetch(new URL(first.headers.get('location') ?? '', url), { headers })).status;
      };
      await expect.poll(statusAtLeader).toBe(200);
    }
  });

  it('serves HTTPS with a certificate from the CA that a master prints', async () => {
    const ca = await cluster.service('master-1').run('node supervisor/install/compose/print-ca.ts');
    for (const port of cluster.masterPorts) {
      const [response] = await once(get(`https://127.0.0.1:${port}/state`, { ca }), 'response');
      expect(response.resume().statusCode).toBe(401);
    }
  });

  it('reports coords and masters as unhealthy while there is no quorum', async () => {
    const [first, second, third] = coords;
    const leader = await cluster.leadingMaster();
    await stopAll([first, second]);
    expect(await waitForHealth([third], 'unhealthy')).toEqual(['unhealthy']);
    expect(await waitForHealth([leader], 'unhealthy')).toEqual(['unhealthy']);
    await startAll([first, second]);
    const all = [...coords, ...masters, ...agents];
    expect(await waitForHealth(all, 'healthy')).toEqual(all.map(() => 'healthy'));
    await cluster.waitUntilHealthy();
  }, 120_000);

  it('gives services their grace period in "compose stop", and stops a dependency last', async () => {
    const ask = async (endpoint: string, request: object) =>
      requestJson(await cluster.client(endpoint), `mz.service.${endpoint}`, request);
    const define = (name: string, savingSeconds: number) => ({
      name,
      command: `cat data/times; trap 'date +%s%3N >data/times; sleep ${savingSeconds}; date +%s%3N >>data/times; exit' TERM; sleep 900 & wait`,
      resources: { cpus: 0.1 },
      volumes: [{ name: 'data', sizeMiB: 5 }],
      update: { minReadySeconds: 0 },
    });
    const patient = { timeout: 120_000, interval: 1000 };
    await ask('apply', define('db', 5));
    await ask('apply', { ...define('app', 5), dependsOn: ['db'] });
    await expect.poll(() => ask('status', { name: 'app' }), patient).toMatchObject({ ready: 1 });

    await promisify(execFile)('docker', ['compose', '-p', cluster.project, 'stop'], { cwd: '/' });
    await startAll(cluster.all().map(({ name }) => name));
    await cluster.waitUntilHealthy();
    const readTimes = async (name: string) => {
      const { instances } = (await ask('logs', { name })) as { instances: InstanceOutput[] };
      return instances[0]?.stdout.match(/\d+/g)?.map(Number) ?? [];
    };
    for (const name of ['app', 'db'])
      await expect.poll(() => readTimes(name), patient).toHaveLength(2);
    const [[, appEndedMs], [dbSignalledMs]] = [await readTimes('app'), await readTimes('db')];
    expect(dbSignalledMs).toBeGreaterThanOrEqual(appEndedMs!);
    for (const name of ['app', 'db']) await ask('remove', { name });
    await expect.poll(() => ask('list', {}), patient).toEqual({ services: [] });
  }, 600_000);

  it('keeps its data across a restart of all containers, and does not bootstrap again', async () => {
    const client = await cluster.client('kept');
    await requestJson(client, 'mz.znode.create', { path: '/kept', data: 'as it was' });
    const all = cluster.all().map(({ name }) => name);
    await stopAll(all);
    await cluster.service('bootstrap').start();
    await startAll(all);
    await cluster.waitUntilHealthy();
    expect(await cluster.service('bootstrap').log(1)).toContain('the cluster exists');
    // The first client may still be reconnecting, and would drop the request.
    const later = await cluster.client('later');
    expect(await requestJson(later, 'mz.znode.get', { path: '/kept' })).toMatchObject({
      data: 'as it was',
    });
  }, 120_000);
});
