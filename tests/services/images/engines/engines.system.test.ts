/** What the table of engines promises. MESOZOO_TEST_LONG=1 adds Podman 4, and root's Podman. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import type { ServiceStatus } from '#protocol/services/service-views.ts';
import { probe } from '#runtime/agent/processes/probe.ts';
import { connector } from '#runtime/agent/processes/testing/connector.ts';
import { removeSlowNotices } from '#tests/support/slow-notices.ts';
import { createTask, TestAgent } from '../../../executors/agent.ts';
import { IMAGE } from '../../../executors/engine.ts';
import { listGuideSteps } from '../../../guide-steps.ts';
import { isLong } from '../../../long-form.ts';
import { HOST_ADDRESS, ImageHost } from '../host.ts';
import { Account, NOBODY, UP } from './account.ts';

const SERVE = `#!/bin/sh -e
trap 'echo stopped >>/data/log; exit' USR1
echo "$(id -u) $(cat /data/seed /run/secrets/token)" >>/data/log
head -c 1048576 /dev/zero >/data/large
httpd -f -p 3000 -h /data & wait`;
const SHOP = `name: shop
services:
  app:
    image: app
    command: sh -c '/serve; true'
    stop_signal: SIGUSR1
    mem_limit: 64m
    secrets: [token]
    volumes: [data:/data]
    ports: ["8710:3000", "${HOST_ADDRESS}:8711:3000"]
secrets: { token: { file: token } }
volumes: { data: }`;
/** Both ask for the host's network. `front` is ready only once it has reached `back`. */
const LINKED = `name: linked
services:
  back:
    image: ${IMAGE}
    command: echo linked >/tmp/index.html; exec httpd -f -p $PORT0 -h /tmp
    resources: { cpus: 0.1 }
    ports: [{ name: web, listen: 8720 }]
    readinessCheck: { http: { path: / }, intervalSeconds: 1 }
  front:
    image: ${IMAGE}
    command: until wget -P /tmp \${{ service.back.address }}; do sleep 1; done; exec httpd -f -p $PORT0 -h /tmp
    resources: { cpus: 0.1 }
    ports: [{ name: web, listen: 8721 }]`;

const read = (path: string) =>
  readFileSync(resolve(import.meta.dirname, '../../../..', path), 'utf8');
const poll = <Value>(look: () => Promise<Value>) =>
  expect.poll(look, { timeout: 120_000, interval: 2_000 });
let host: ImageHost;

vi.setConfig({ testTimeout: 600_000, hookTimeout: 300_000 });
beforeAll(async () => {
  host = await ImageHost.open(false);
});
afterAll(() => host?.close());

/** Resolves with the output of `submit`. */
async function expectTaskToOwnItsFiles(account: Account, uid: number): Promise<string> {
  const output = await account.shell(`umask 077; mkdir task; cd task; echo private >in
    mesozoo submit --image ${IMAGE} --mem 64 -- 'cat in >out'`);
  const path = join(account.home, 'task/out');
  expect([readFileSync(path, 'utf8'), statSync(path).uid]).toEqual(['private\n', uid]);
  return output;
}

async function expectRootToRefuse(dockerSocket: string, words: string): Promise<void> {
  const agent = new TestAgent({ data: host.write(crypto.randomUUID(), {}), dockerSocket });
  onTestFinished(() => agent.close());
  const missing = expect.stringContaining(words);
  expect(await agent.processes.probeEngine()).toContainEqual({ name: 'docker', missing });
  const task = createTask({ image: IMAGE, command: 'true', user: 'daemon' });
  expect(await agent.launch(task)).toMatchObject({ failure: missing });
}

describe("rootless Docker, beside root's", () => {
  let account: Account;
  const getStatus = async (name: string): Promise<ServiceStatus> =>
    JSON.parse(await account.shell(`mesozoo service status ${name} --json 2>/dev/null`));

  beforeAll(async () => {
    account = await Account.open(host, NOBODY);
    await account.startDocker();
    await host.docker('tag', IMAGE, 'busybox:1.37');
    const files = { serve: SERVE, 'data/seed': 'seeded ' };
    await host.build('app', ['USER 70'], files, 'chown -R 70 data; chmod 700 data');
    await account.load(IMAGE, 'busybox:1.37', 'app');
    await account.shell(`mesozoo ${UP}`);
  });
  afterAll(() => account?.close());

  test('is found by its context and named, and runs a task as the account', async () => {
    expect(await expectTaskToOwnItsFiles(account, NOBODY)).toContain('no memory limit is enforced');
    const output = await account.shell('mesozoo agent ls; mesozoo doctor || true');
    expect(output).toContain('docker=yes,docker.engine=rootless-docker');
    expect(output).toMatch(new RegExp(`rootless-docker \\S+ at ${account.socket}`));
    expect(output).toContain('containers get no memory');
  });

  test('is refused by an agent of root', () =>
    expectRootToRefuse(account.socket, `rootless-docker belongs to uid ${NOBODY}`));

  test.concurrent('runs the Compose tutorial', async () => {
    account.write({ 'compose.yaml': read('examples/compose/compose.yaml') });
    for (const { command, pattern } of listGuideSteps(read('docs/tutorials/compose.md')))
      expect(removeSlowNotices(await account.shell(command))).toMatch(pattern);
  });

  test.concurrent('connects services through a proxy that admits no other host', async () => {
    account.write({ 'linked.yaml': LINKED });
    await account.shell('mesozoo service apply linked.yaml');
    expect(await host.shell('curl -sS 127.0.0.1:8721')).toBe('linked\n');
    await expect(host.outside(`curl -sS ${HOST_ADDRESS}:8720`)).rejects.toThrow(/reset|Empty/);
    await account.shell('mesozoo service rm --file linked.yaml');
  });

  test("keeps a service and its volume of a subordinate uid through the agent's restart", async () => {
    account.write({ 'shop/compose.yaml': SHOP, 'shop/token': 'secret' });
    await account.shell('mesozoo service apply shop/compose.yaml');
    const started = '70 seeded secret\n';
    expect(await host.shell('curl -sS 127.0.0.1:8710/log')).toBe(started);
    expect(await host.outside(`curl -sS ${HOST_ADDRESS}:8711/log`)).toBe(started);
    const { instances, notes, volumes } = await getStatus('shop-app');
    const { taskId } = instances[0]!;
    expect(`${notes}`).toContain('enforces no memory limit');

    await account.shell('docker context use default');
    account.killAgent();
    await poll(() => account.shell(`mesozoo exec ${taskId} -- id -u`)).toMatch(/^70$/m);
    await poll(() => getStatus('shop-app')).toMatchObject({ volumes: [{ usedMiB: 1 }] });
    await account.shell(`docker context use own
      mesozoo service rm --file shop/compose.yaml; mesozoo cp ${taskId}:/data/log .`);
    expect(await account.shell('cat log')).toBe(`${started}stopped\n`);
    await account.shell(
      `mesozoo submit --image ${IMAGE} --volume ${volumes![0]!.name} -- 'tar -C "$MESOZOO_VOLUME_SHOP_DATA" -cf data.tar log'`,
    );
    await account.shell(`mesozoo volume rm ${volumes![0]!.name}`);
    await poll(() => account.shell('ls .mesozoo/agent-1/volumes/.closed')).toBe('');
  });
});

test('a check inside a network speaks TLS, and tells a closed port from its own failure', async () => {
  const script = `ip link set lo up
    openssl req -x509 -newkey ed25519 -nodes -subj /CN=a -keyout key -out certificate
    exec openssl s_server -www -no_dhe -accept 127.0.0.1:443 -key key -cert certificate`;
  const server = spawn('unshare', ['-Urn', 'sh', '-ec', script], { cwd: host.write('tls', {}) });
  onTestFinished(() => void server.kill());
  await once(server.stdout, 'data');
  const check = (port: number, isSecure?: boolean) => {
    const http = isSecure === undefined ? undefined : { path: '/', isSecure };
    const connect = () =>
      connector.connect({ account: undefined, insidePid: server.pid }, '127.0.0.1', port);
    return new Promise((done) => probe({ host: '127.0.0.1', port, http }, connect, done));
  };
  expect(await check(443, true)).toEqual({ statusCode: 200 });
  for (const isSecure of [undefined, false, true])
    expect(await check(444, isSecure)).toEqual({ refused: 'ECONNREFUSED' });
  server.kill();
  await once(server, 'exit');
  expect(await check(443)).toHaveProperty('failure');
});

const podmans = [
  ['rootless-podman', 5, NOBODY],
  ['rootless-podman', 4, NOBODY],
  ['podman', 5, 0],
  ['podman', 4, 0],
] as const;

test.each(isLong ? podmans : podmans.slice(0, 1))(
  '%s %i runs tasks, and says why it takes no service',
  async (kind, version, uid) => {
    const account = await Account.open(host, uid);
    onTestFinished(() => account.close());
    await account.startPodman(version);
    await account.load(IMAGE);
    account.write({ 'web.yaml': `{ name: web, image: "${IMAGE}", command: sleep 600 }` });
    expect(await account.shell(`mesozoo ${UP}; mesozoo agent ls`)).toContain(
      `docker=yes,docker.engine=${kind},docker.version=${version}.`,
    );
    const output = await expectTaskToOwnItsFiles(account, uid);
    expect(output.includes('no memory limit')).toBe(uid !== 0);
    for (const command of ['doctor', 'service plan web.yaml', 'service apply web.yaml'])
      expect(await account.shell(`mesozoo ${command} || true`)).toContain("Podman's Docker API");
  },
);

test('Docker with userns-remap is refused by name', async () => {
  await Account.open(host, NOBODY);
  await host.engine.stop('SIGTERM');
  await host.engine.start({ 'userns-remap': 'nobody:nogroup' });
  await expectRootToRefuse(host.engine.socket, 'docker-userns-remap');
});
