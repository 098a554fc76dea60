/** The proxy of a real cluster with two agents, under load. The tests build on each other. */
import { Resolver } from 'node:dns/promises';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { NatsConnection } from 'nats';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { isGone, readStat } from '#runtime/agent/linux/proc.ts';
import { pause, requestJson, startCluster, type TestCluster } from '../cluster/harness.ts';
import { reservePort, reservePortRange } from '../support/nats-server.ts';

/** It dies of SIGTERM at once, so only draining saves its requests. */
const SERVER = `
  const read = () => fs.readFileSync("etc/greeting", "utf8");
  let greeting = read();
  process.on("SIGHUP", () => (greeting = read()));
  http
    .createServer((_, response) => setTimeout(() => response.end(greeting + process.env.V), 100))
    .listen(process.env.PORT0, "127.0.0.1");`;

vi.setConfig({ testTimeout: 180_000, hookTimeout: 180_000 });

let cluster: TestCluster;
let client: NatsConnection;
let listen: number;
let stopped: Promise<void> | undefined;

const eventually = <Value>(look: () => Value) =>
  expect.poll(look, { timeout: 90_000, interval: 200 });
const getStatus = () => requestJson(client, 'mz.service.status', { name: 'web' });
const readProxyPid = () => Number(readFileSync(join(cluster.directory, 'proxy/proxy.pid'), 'utf8'));
/** The proxy never sends a POST twice, so no retry hides a lost request. */
const post = () =>
  fetch(`http://127.0.0.1:${listen}`, { method: 'POST', body: 'x' }).then((reply) => reply.text());

async function deploy(version: number, changes: object = {}): Promise<void> {
  const reply = await requestJson(client, 'mz.service.apply', {
    name: 'web',
    command: `${process.execPath} -e '${SERVER}'; exit 1`,
    env: { V: String(version) },
    count: 2,
    resources: { cpus: 0.1, mem: 128, ports: 1 },
    listen,
    protocol: 'http',
    config: [{ key: 'greeting', file: 'etc/greeting', onChange: 'signal' }],
    update: { minReadySeconds: 1 },
    shutdown: { delaySeconds: 0 },
    ...changes,
  });
  expect(reply).toMatchObject({ changed: true });
  await eventually(getStatus).toMatchObject({ version, deploymentState: 'succeeded' });
}

/** Returns the distinct responses and errors that clients got from before `action` to after it. */
async function underLoad(action: () => Promise<void>): Promise<string[]> {
  const seen = new Set([await post()]);
  let isDone = false;
  const clients = Array.from({ length: 6 }, async () => {
    while (!isDone) seen.add(await post().catch((error) => pause(100).then(() => `${error}`)));
    seen.add(await post());
  });
  await action().finally(() => {
    isDone = true;
  });
  await Promise.all(clients);
  return [...seen];
}

beforeAll(async () => {
  const taskPorts = [await reservePortRange(8), await reservePortRange(8)];
  cluster = await startCluster({ coords: 1, masters: 1, agents: 2, taskPorts });
  [client, listen] = [await cluster.client(), await reservePort()];
});
afterAll(() => stopped ?? cluster.stop());

it('starts one proxy for both agents, with the first service', async () => {
  await requestJson(client, 'mz.config.set', { key: 'greeting', value: 'hello' });
  expect(readProxyPid).toThrow('ENOENT');
  await deploy(1);
  await eventually(post).toBe('hello1');
  await expect.poll(getStatus).toMatchObject({ warnings: [] });
});

it('loses no request in a rolling update', async () => {
  expect(await underLoad(() => deploy(2))).toEqual(['hello1', 'hello2']);
});

it('holds requests while all instances restart', async () => {
  const update = { maxSurge: 0, maxUnavailable: 2, minReadySeconds: 0 };
  expect(await underLoad(() => deploy(3, { update }))).toEqual(['hello2', 'hello3']);
});

it('loses no request when the agents are killed, and reloads a file afterwards', async () => {
  const seen = await underLoad(async () => {
    for (const name of ['agent-1', 'agent-2']) await cluster.kill(name);
    for (const name of ['agent-1', 'agent-2']) cluster.start(name);
    await requestJson(client, 'mz.config.set', { key: 'greeting', value: 'bye' });
    await eventually(async () => {
      const { instances } = (await getStatus()) as { instances: { ports: number[] }[] };
      // An instance that is not placed has no ports. That must throw before any request is sent.
      const urls = instances.map(({ ports }) => `http://127.0.0.1:${ports[0]}`);
      return Promise.all(urls.map(async (url) => (await fetch(url)).text()));
    }).toEqual(['bye3', 'bye3']);
  });
  expect(seen).toEqual(['hello3', 'bye3']);
  await eventually(getStatus).toMatchObject({
    ready: 2,
    instances: [{ restarts: 0 }, { restarts: 0 }],
  });
});

it('serves without master, quorum and NATS, even after its own restart', async () => {
  const seen = await underLoad(async () => {
    for (const name of ['master-1', 'coord-1', 'nats', 'agent-1', 'agent-2'])
      await cluster.kill(name);
  });
  expect(seen).toEqual(['bye3']);
  process.kill(readProxyPid(), 'SIGKILL');
  await expect(post()).rejects.toThrow();
  cluster.start('agent-1');
  await eventually(post).toBe('bye3');
  const resolver = new Resolver();
  resolver.setServers([`127.0.0.1:${cluster.dnsPort}`]);
  await expect.poll(() => resolver.resolve4('web.service.mesozoo')).toEqual(['127.0.0.1']);
});

it('stops with the cluster', async () => {
  const pid = readProxyPid();
  stopped = cluster.stop();
  await stopped;
  await eventually(() => isGone(readStat(pid))).toBe(true);
});
