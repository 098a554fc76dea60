/** The real Curator, Prometheus and Traefik follow one service through its life. The tests run in order. */
import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { connect as connectHttp2 } from 'node:http2';
import { join } from 'node:path';
import { text as readText } from 'node:stream/consumers';
import type { NatsConnection } from 'nats';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { ServiceStatus } from '#protocol/services/service-views.ts';
import {
  longMasterSessionEnv,
  pause,
  readLoginEnv,
  requestJson,
  startCluster,
  type TestCluster,
} from '../../cluster/harness.ts';
import { reservePortOffset } from '../../support/nats-server.ts';
import { startCurator, startPrometheus, startTraefik, stopClients } from './clients.ts';

const patiently = { timeout: 60_000, interval: 250 };
const FIRST_TASK_PORT = 5051;
/** Answers with its port. It is not ready while the directory in its argument has a file of that name. */
const SERVER = `
  const port = process.env.PORT0;
  http.createServer(({ url }, response) => {
    if (url === '/ready' && fs.existsSync(process.argv[1] + '/' + port)) response.statusCode = 500;
    response.end(url === '/metrics' ? '' : port);
  }).listen(port);`;
/** Answers with the instance's index: by HTTP/1 on $PORT0, and only by HTTP/2 on $PORT1. */
const TWO_PORT_SERVER = `
  const { PORT0, PORT1, MESOZOO_INSTANCE: index } = process.env;
  http.createServer((_, response) => response.end('http ' + index)).listen(PORT0);
  http2.createServer((_, response) => response.end('h2c ' + index)).listen(PORT1);`;

let cluster: TestCluster;
let client: NatsConnection;
let askCurator: ReturnType<typeof startCurator>;
let askPrometheus: Awaited<ReturnType<typeof startPrometheus>>;
let traefikUrl: string;
let traefikApiUrl: string;

async function call(name: string, body: object = {}) {
  const reply = await requestJson(client, `mz.service.${name}`, { name: 'web', ...body });
  expect(reply.error).toBeUndefined();
  return reply;
}

async function awaitDeployment() {
  const getState = async () => (await call('status')).deploymentState;
  await expect.poll(getState, patiently).toBe('succeeded');
  return ((await call('status')) as unknown as ServiceStatus).instances.filter(
    ({ state }) => state === 'available',
  );
}

/** Returns the port of the instance that has answered, or else the status. */
async function askTraefik(): Promise<number> {
  const response = await fetch(`${traefikUrl}/shop`);
  const text = await response.text();
  return response.ok ? Number(text) : response.status;
}

/** Asks by HTTP/2 over TLS, as a gRPC client does. */
async function askTraefikSecurely(cookie?: string) {
  const session = connectHttp2(traefikUrl.replace('http', 'https'), { rejectUnauthorized: false });
  const stream = session.on('error', () => undefined).request({ ':path': '/shop', cookie });
  try {
    const [headers] = await once(stream, 'response');
    return { body: await readText(stream), cookie: headers['set-cookie']?.[0] as string };
  } finally {
    session.destroy();
  }
}

async function expectDiscovered(instances: ServiceStatus['instances'], statusIfNone?: number) {
  const addresses = instances
    .map(({ address, ports }) => `${address}:${ports![0]}`)
    .sort()
    .join();
  const observe = async () => ({
    curator: await askCurator(),
    prometheus: (await askPrometheus())
      .map(({ instance }) => instance)
      .sort()
      .join(),
    traefik: new Set(await Promise.all(Array.from({ length: 6 }, askTraefik))),
  });
  await expect.poll(observe, patiently).toEqual({
    curator: { cache: addresses, query: addresses },
    prometheus: addresses,
    traefik: new Set(statusIfNone ? [statusIfNone] : instances.map(({ ports }) => ports![0])),
  });
}

/** Returns the distinct results of `probe`, which is repeated while `action` runs. */
async function probeDuring<Result>(probe: () => Promise<Result>, action: () => Promise<unknown>) {
  const results = new Set<Result>();
  const done = action().then(() => true);
  do results.add(await probe());
  while (!(await Promise.race([done, pause(20)])));
  return results;
}

describe('Curator, Prometheus and Traefik', { timeout: 180_000 }, () => {
  beforeAll(async () => {
    const taskPorts = Array.from({ length: 6 }, (_, at) => FIRST_TASK_PORT + at);
    const offset = await reservePortOffset(1, taskPorts);
    cluster = await startCluster({
      coords: 1,
      agents: 1,
      http: true,
      auth: 'required',
      env: longMasterSessionEnv,
      taskPorts: `${taskPorts[0]! + offset}-${taskPorts.at(-1)! + offset}`,
    });
    client = await cluster.client();
    // The clients start first, and Curator's cache then creates the service's znode.
    askCurator = startCurator(cluster, 'web');
    askPrometheus = await startPrometheus(cluster);
    await askCurator();
    [traefikUrl, traefikApiUrl] = await startTraefik(cluster);
  }, 180_000);

  afterAll(async () => {
    await stopClients();
    await cluster.stop();
  });

  test('find a new service', async () => {
    await expectDiscovered([], 404);
    await call('apply', {
      count: 2,
      argv: [process.execPath, '-e', SERVER, cluster.directory],
      resources: { cpus: 0.1, mem: 128, ports: 1 },
      readinessCheck: { http: { path: '/ready' }, intervalSeconds: 0.5, timeoutSeconds: 30 },
      update: { minReadySeconds: 1 },
      traefik: { rule: 'PathPrefix(`/shop`)', entryPoints: ['web'] },
      // More than the default, because Traefik may get little cpu time beside other tests.
      shutdown: { delaySeconds: 5 },
    });
    await expectDiscovered(await awaitDeployment());
    expect((await askPrometheus())[0]).toMatchObject({ service: 'web', version: '1' });
    await expect.poll(async () => (await call('status')).warnings).toEqual([]);
  });

  test('omit an instance that is not ready', async () => {
    const [unready, ...others] = await awaitDeployment();
    const file = join(cluster.directory, `${unready!.ports![0]}`);
    writeFileSync(file, '');
    await expectDiscovered(others);
    rmSync(file);
    await expect.poll(awaitDeployment, patiently).toHaveLength(2);
  });

  test('follow a rolling update, in which Traefik loses no request', async () => {
    const answers = await probeDuring(askTraefik, async () => {
      await call('restart');
      await expectDiscovered(await awaitDeployment());
    });
    expect([...answers].filter((answer) => answer < 600)).toEqual([]);
    expect(answers.size).toBeGreaterThan(2);
  });

  test('see no change when the leading master is killed', async () => {
    const leader = await cluster.leadingMaster();
    const standbyPort = cluster.httpPorts.masters[leader === 'master-1' ? 1 : 0];
    const url = `http://127.0.0.1:${standbyPort}/services/prometheus`;
    const headers = {
      authorization: `Basic ${btoa(`local:${readLoginEnv(cluster).NATS_PASSWORD}`)}`,
    };
    expect((await fetch(url, { headers, redirect: 'manual' })).status).toBe(307);
    const probe = async () => {
      const response = await fetch(url, { headers, redirect: 'manual' });
      if (response.ok) expect(await response.json()).toHaveLength(2);
      expect(await askTraefik()).toBeGreaterThan(600);
      return (await askCurator()).query;
    };
    const seen = await probeDuring(probe, async () => {
      await cluster.kill(leader);
      await cluster.waitUntilHealthy();
    });
    expect(seen.size).toBe(1);
    // Prometheus keeps the last targets of a master that does not answer.
    cluster.start(leader);
  });

  test('have no instance of a stopped service, and no route to a removed one', async () => {
    await call('stop');
    await expectDiscovered([], 503);
    await call('remove');
    await expectDiscovered([], 404);
  });

  test("follow a service's settings for TLS, sticky sessions and h2c", async () => {
    const apply = (traefik: object) =>
      call('apply', {
        name: 'shop',
        count: 2,
        argv: [process.execPath, '-e', TWO_PORT_SERVER],
        resources: { cpus: 0.1, mem: 128 },
        ports: [{ name: 'http' }, { name: 'grpc' }],
        traefik: { rule: 'PathPrefix(`/shop`)', entryPoints: ['web'], ...traefik },
      });
    const collect = async (cookie?: string) => {
      const answers = await Promise.all(
        Array.from({ length: 6 }, () => askTraefikSecurely(cookie)),
      );
      return [...new Set(answers.map(({ body }) => body))].sort();
    };
    const domains = [{ main: 'example.org', sans: ['a.example.org', 'b.example.org'] }];
    const tls = { certResolver: 'acme', options: 'default', domains };
    const settings = { name: 'server', httpOnly: true, secure: true, sameSite: 'lax', maxAge: 60 };
    await apply({
      tls,
      priority: 7,
      sticky: { cookie: settings },
      serversTransport: 'default@internal',
    });
    await expect.poll(() => collect(), patiently).toEqual(['http 0', 'http 1']);
    const router = await fetch(`${traefikApiUrl}/http/routers/shop@zookeeper`);
    expect(await router.json()).toMatchObject({ tls, priority: 7 });
    const { body, cookie } = await askTraefikSecurely();
    expect(cookie).toMatch(/^server=.*Max-Age=60; HttpOnly; Secure; SameSite=Lax/);
    expect(await collect(cookie.split(';')[0])).toEqual([body]);

    await apply({ tls: {}, sticky: { cookie: {} }, port: 'grpc', scheme: 'h2c' });
    await expect.poll(() => collect(), patiently).toEqual(['h2c 0', 'h2c 1']);
    const getCookie = async () => (await askTraefikSecurely()).cookie;
    await expect.poll(getCookie, patiently).toMatch(/^_\w+=/);
  });
});
