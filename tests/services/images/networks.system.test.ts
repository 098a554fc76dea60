/** Private networks and port bindings on a real engine, with two agents. The cases build on each other. */

import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import type { ServiceStatus } from '#protocol/services/service-views.ts';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { HOST_ADDRESS, ImageHost } from './host.ts';

vi.setConfig({ testTimeout: 300_000 });

const SERVE = `#!/bin/sh
echo "$MESOZOO_SERVICE$VERSION" >/tmp/index.html
exec httpd -f -p 80 -h /tmp`;
const common = {
  image: 'server',
  resources: { cpus: 0.05, mem: 32 },
  update: { minReadySeconds: 0 },
  killGraceSeconds: 1,
  readinessCheck: { tcp: { port: 'http' } },
  ports: [{ name: 'http', containerPort: 80 }],
};
const publish = (listen: number) => [{ ...common.ports[0], listen }];
const defineShop = (VERSION = '') => ({
  name: 'shop',
  networks: { back: { internal: true } },
  services: {
    db: { ...common, env: { VERSION }, networks: { back: { aliases: ['main_db'] } } },
    api: {
      ...common,
      ports: publish(8080),
      networks: { back: {}, default: {} },
      dependsOn: ['db'],
      beforeDeploy: { command: 'wget -qO- db | grep shop-db' },
    },
    front: {
      ...common,
      hostPorts: [
        { containerPort: 80, port: 8081, address: '127.0.0.1' },
        { containerPort: 53, port: 5353, protocol: 'udp' },
      ],
    },
  },
});
const blog = { name: 'blog', networks: {}, services: { db: common } };

let host: ImageHost;
let printed: string;
beforeAll(async () => {
  host = await ImageHost.open({ agents: 2, up: ['--proxy-host=0.0.0.0'] });
  await host.build('server', ['CMD ["/serve"]'], { serve: SERVE });
  await host.request('service.apply', { ...common, name: 'plain', ports: publish(8082) });
  [printed] = await Promise.all([apply(defineShop()), apply(blog)]);
}, 300_000);
afterAll(() => host?.close(), 300_000);

const poll = <Value>(read: () => Promise<Value>) =>
  expect.poll(read, { timeout: 60_000, interval: 1000 });
const getStatus = (name: string) => host.request<ServiceStatus>('service.status', { name });
const listNetworks = async (prefix: string) =>
  (await host.docker('network', 'ls', '-q', `--filter=name=mesozoo-${prefix}`)).match(/\w+/g) ?? [];

function apply(file: { name: string; services: object }): Promise<string> {
  const directory = host.write(file.name, { 'app.json': JSON.stringify(file) });
  return host.shell(`mesozoo service apply ${directory}/app.json 2>&1`);
}

async function findContainer(service: string): Promise<string> {
  const { taskId } = (await getStatus(service)).instances[0]!;
  return (await host.docker('ps', '-q', `--filter=name=mesozoo-${taskId}\\.`)).trim();
}

async function getAddress(service: string): Promise<string> {
  const format = '--format={{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}';
  return (await host.docker('inspect', format, await findContainer(service))).trim();
}

/** Resolves with the answer of each target to a request from the service's container, or `none`. */
async function fetchFrom(service: string, ...targets: string[]): Promise<string[]> {
  const script = 'for target; do timeout 3 wget -qO- $target || echo none; done';
  const id = await findContainer(service);
  return (await host.docker('exec', id, 'sh', '-c', script, 'sh', ...targets)).trim().split('\n');
}

const listBindings = async (service: string) => host.docker('port', await findContainer(service));

test('names and aliases resolve within the networks of one application', async () => {
  await poll(() => fetchFrom('shop-api', 'db', 'main_db', 'front')).toEqual([
    'shop-db',
    'shop-db',
    'shop-front',
  ]);
  const [db, front] = await Promise.all([getAddress('shop-db'), getAddress('shop-front')]);
  await poll(() => fetchFrom('shop-front', 'api', db)).toEqual(['shop-api', 'none']);
  await poll(() => fetchFrom('blog-db', 'db', front)).toEqual(['blog-db', 'none']);
  const output = await host.mesozoo('service', 'run', 'shop-front', '--', 'wget', '-qO-', 'api');
  expect(output).toContain('shop-api');
});

test('only published ports are bound, each to its address', async () => {
  expect(printed).toMatch(/published at 0.0.0.0:8080 on \S+: other hosts can connect/);
  expect(await host.outside(`curl -sS ${HOST_ADDRESS}:8080`)).toBe('shop-api\n');
  expect(await host.shell('curl -sS 127.0.0.1:8081')).toBe('shop-front\n');
  await expect(host.outside(`curl -sS ${HOST_ADDRESS}:8081`)).rejects.toThrow('exited with 7');
  expect(await listBindings('blog-db')).toBe('');
  expect(await listBindings('shop-front')).toContain('53/udp -> 0.0.0.0:5353');
  for (const service of ['shop-api', 'plain'])
    await poll(() => listBindings(service)).toMatch(/^80\/tcp -> 127\.0\.0\.1:\d+\n$/);
});

test('a task cannot join a network by naming it', async () => {
  const [network] = await listNetworks('blog');
  expect(network).toBeDefined();
  const task = { name: 'intruder', image: 'server', command: 'true', resources: common.resources };
  const reply = await host.request('task.submit', { ...task, container: { network } });
  expect(reply.error).toBeUndefined();
  await poll(() => host.request('task.get', { taskId: reply.taskId })).toMatchObject({
    message: expect.stringContaining('is private to an application'),
  });
});

test('an instance keeps its address through a crash and an update', async () => {
  const address = await getAddress('shop-db');
  await host.docker('kill', await findContainer('shop-db'));
  await poll(() => getStatus('shop-db')).toMatchObject({ ready: 1, instances: [{ restarts: 1 }] });
  expect(await getAddress('shop-db')).toBe(address);
  await apply(defineShop('-2'));
  await poll(() => fetchFrom('shop-api', address)).toEqual(['shop-db-2']);
});

test('the networks of a removed application go, and a pruned one returns', async () => {
  expect(await listNetworks('shop')).toHaveLength(2);
  for (const name of ['shop-api', 'shop-front', 'shop-db'])
    await host.request('service.remove', { name });
  await host.request('service.stop', { name: 'blog-db' });
  await poll(() => listNetworks('shop')).toEqual([]);
  await poll(() => getStatus('blog-db')).toMatchObject({ state: 'stopped' });
  await host.docker('network', 'rm', ...(await listNetworks('blog')));
  await apply(blog);
  await poll(() => fetchFrom('blog-db', 'db')).toEqual(['blog-db']);
});

test('an address outlasts kill -9 of the agents and a restart of the engine', async () => {
  // An unpinned application moves to the other agent's subnet if that agent finds the engine first.
  const { agentId } = (await getStatus('blog-db')).instances[0]!;
  const db = { ...common, constraints: [{ attribute: 'agentId', equals: agentId }] };
  await apply({ ...blog, services: { db } });
  const address = await getAddress('blog-db');
  const { children } = new DataDirectory(`${host.directory}/.mesozoo`).readProcesses();
  const agents = children.filter(({ name }) => name.startsWith('agent'));
  expect(agents).toHaveLength(2);
  for (const { pid } of agents) process.kill(pid, 'SIGKILL');
  await host.engine.stop('SIGTERM');
  await host.engine.start();
  await poll(() => getStatus('blog-db')).toMatchObject({ ready: 1, instances: [{ restarts: 1 }] });
  await poll(() => fetchFrom('blog-db', address)).toEqual(['blog-db']);
  expect(await listNetworks('blog')).toHaveLength(1);
});

test("down removes the networks, and ports follow the agent's address", async () => {
  await host.mesozoo('down');
  expect(await listNetworks('')).toEqual([]);
  await host.startCluster({ agents: 2, env: { MESOZOO_IP: HOST_ADDRESS } });
  await poll(() => listBindings('plain')).toContain(`-> ${HOST_ADDRESS}:`);
  await poll(() => host.shell('curl -sSm5 127.0.0.1:8082')).toBe('plain\n');
  await poll(() => fetchFrom('blog-db', 'db')).toEqual(['blog-db']);
});
