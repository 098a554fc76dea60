/**
 * Authentication after `npm start` with default settings: the command line, NATS clients,
 * HTTP, Python and frameworks.
 */

import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { connect } from 'nats';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { getCurrentAccount } from '#runtime/auth/current-account.ts';
import { subscribe } from '#runtime/framework.ts';
import { reservePortOffset } from '../support/nats-server.ts';
import { ensurePythonModule } from '../support/python.ts';
import { getData, reconfig } from '../zookeeper/wire/requests.ts';
import { ZooKeeperClient } from './zookeeper-client.ts';

const root = resolve(import.meta.dirname, '../..');
const entry = join(root, 'cli/launcher/mesozoo.mjs');
let directory: string;
let offset: number;
let natsUrl: string;
let upOutput: string;
let python: string;

function run(args: readonly string[], extraEnv: Readonly<Record<string, string>> = {}) {
  const env = { ...process.env, MESOZOO_NATS: natsUrl, MESOZOO_ANONYMOUS: undefined, ...extraEnv };
  return new Promise<{ code: unknown; stdout: string; stderr: string }>((done) =>
    execFile(args[0]!, args.slice(1), { env, cwd: directory }, (error, stdout, stderr) =>
      done({ code: error?.code ?? 0, stdout: stdout.trim(), stderr }),
    ),
  );
}
const mesozoo = (...args: string[]) => run([process.execPath, entry, ...args]);

/**
 * Runs a program of the clone as `nobody`. The clone may be inaccessible to that account, so it is
 * bind-mounted elsewhere.
 */
function runAsNobody(program: string, ...args: string[]) {
  const clone = join(directory, 'clone');
  const switchUser = 'setpriv --reuid nobody --regid "$(id -g nobody)" --clear-groups';
  const script = `mount --rbind "$0" ${clone} && exec ${switchUser} ${clone}/${program} "$@"`;
  return run(['unshare', '--mount', 'sh', '-c', script, root, ...args], { HOME: '/nonexistent' });
}
const asNobody = (...args: string[]) => runAsNobody('cli/mesozoo', ...args);

async function httpGet(port: number, path: string, login?: { user: string; password: string }) {
  const authorization = `Basic ${btoa(`${login?.user}:${login?.password}`)}`;
  const response = await fetch(`http://127.0.0.1:${port + offset}${path}`, {
    headers: login && { authorization },
  });
  return `${response.status} ${await response.text()}`;
}

beforeAll(async () => {
  python = join(await ensurePythonModule(), 'python');
  directory = mkdtempSync(join(tmpdir(), 'mesozoo-logins-'));
  chmodSync(directory, 0o777);
  mkdirSync(join(directory, 'clone'));
  offset = await reservePortOffset(1, [4222, 5050, 5051, 5150, 5151, 5251]);
  natsUrl = `nats://127.0.0.1:${4222 + offset}`;
  // Root hides this host's personal accounts, which a rented server often lacks.
  const hideAccounts = `awk -F: '$3 < 1000 || $1 == "nobody"' /etc/passwd > passwd &&
mount --bind passwd /etc/passwd && exec "$@"`;
  const up = await run([
    ...(process.getuid?.() === 0 ? ['unshare', '--mount', 'sh', '-c', hideAccounts, 'sh'] : []),
    ...[process.execPath, entry, 'up', '--detach', '--no-example', '--coords', '1'],
    ...['--data', 'data', '--port-offset', String(offset)],
  ]);
  upOutput = up.stdout + up.stderr;
}, 300_000);
afterAll(async () => {
  await mesozoo('down', '--data', 'data');
  rmSync(directory, { recursive: true });
});

it('every port requires credentials, and the account that started the cluster is logged in as local', async () => {
  expect(upOutput).toMatch('credentials are required, because the cluster was started without');
  expect(upOutput).toMatch('ZooKeeper access: a login is required, except from root and the');
  expect(upOutput).not.toMatch('#login=');
  await expect(connect({ servers: natsUrl })).rejects.toThrow('Authorization');
  for (const port of [5050, 5150, 5051])
    await expect.poll(() => httpGet(port, '/state')).toMatch(/^40[13] /);
  const zooKeeper = new ZooKeeperClient([{ host: '127.0.0.1', port: 2181 + offset }], 0, 30_000);
  expect((await zooKeeper.request(reconfig({}))).error).toBe(-102);
  expect((await zooKeeper.request(getData('/mesozoo/agents'))).error).toBe(-102);
  zooKeeper.disconnect();

  expect((await mesozoo('whoami')).stdout).toBe('local');
  const login = JSON.parse((await mesozoo('whoami', '--credentials', '--json')).stdout);
  await expect.poll(() => httpGet(5150, '/whoami', login)).toBe('200 {"owner":"local"}');
});

it.runIf(process.getuid?.() === 0)(
  'a system account without credentials is refused at every port',
  async () => {
    const script = join(directory, 'clone/tests/cluster/anonymous-client.ts');
    const { stdout, stderr } = await runAsNobody(
      'node_modules/node/bin/node',
      script,
      String(offset),
    );
    expect(stdout.split('\n'), stderr).toEqual([
      'NATS: AUTHORIZATION_VIOLATION',
      'NATS as anonymous: AUTHORIZATION_VIOLATION',
      'scheduler API: 401',
      'operator API: 401',
      'agent API: 401',
      'ZooKeeper read: -124',
      'ZooKeeper reconfig: -124',
    ]);
    expect(JSON.parse((await mesozoo('ps', '--all', '--json')).stdout)).toEqual([]);
  },
);

it("a user's tasks, frameworks, and Python and Node programs act as that user", async () => {
  await mesozoo('user', 'add', 'c.i', '--account', getCurrentAccount());
  const asUser = { MESOZOO_OWNER: 'c.i' };
  const submitArgs = ['submit', '--', process.execPath, entry, 'whoami'];
  expect((await run([process.execPath, entry, ...submitArgs], asUser)).stdout).toBe('c.i');

  const program = `import asyncio, mesozoo
async def main():
    async with mesozoo.connect() as cluster:
        print((await cluster.request("user.get", {}))["name"])
asyncio.run(main())`;
  const module = { PYTHONPATH: join(root, 'integrations/python') };
  expect((await run([python, '-Bc', program], { ...module, ...asUser })).stdout).toBe('c.i');
  const whoami = await run([process.execPath, entry, 'whoami', '--env', '--json'], asUser);
  const variables = JSON.parse(whoami.stdout);
  expect((await run([python, '-Bc', program], { ...module, ...variables })).stdout).toBe('c.i');

  const script = `const client = await require(${JSON.stringify(join(root, 'cli/launcher/client.cjs'))}).connect();
    console.log((await client.get(await client.submit({ name: 'own', command: 'true' }))).owner);
    await client.close();`;
  for (const env of [asUser, variables])
    expect((await run([process.execPath, '-e', `(async () => { ${script} })()`], env)).stdout).toBe(
      'c.i',
    );

  const framework = await subscribe({ nats: variables.MESOZOO_NATS, info: { name: 'his' } });
  await framework.close();
  expect((await mesozoo('audit')).stdout).toMatch(/c\.i +NATS \S+ +framework/);
}, 120_000);

it.runIf(process.getuid?.() === 0)(
  'a second account becomes a user with its first command, until the user is removed',
  async () => {
    expect((await asNobody('submit', '--', 'id', '-un')).stdout).toBe('nobody');
    const login = JSON.parse((await asNobody('whoami', '--credentials', '--json')).stdout);
    await expect.poll(() => httpGet(5150, '/whoami', login)).toBe('200 {"owner":"nobody"}');
    const client = await connect({
      servers: natsUrl,
      reconnect: false,
      user: login.user,
      pass: login.password,
      inboxPrefix: login.inboxPrefix,
    });
    const response = await client.request('mz.as.nobody.user.get', '{}', { timeout: 30_000 });
    expect(response.json()).toMatchObject({ name: 'nobody', isOperator: false });
    expect(await asNobody('log-level')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining(
        'NATS does not allow the user nobody to send requests on mz.log.level',
      ),
    });

    await mesozoo('user', 'rm', 'nobody');
    await client.closed();
    expect((await asNobody('ps')).stderr).toMatch('the user nobody was removed');
    await expect.poll(() => httpGet(5150, '/whoami', login)).toMatch(/^401 /);
  },
  120_000,
);

it.runIf(process.getuid?.() === 0)(
  "the inspector's events are not served to another account",
  async () => {
    const args = [entry, 'inspect', '--serve', '--port', '0', '--nats', natsUrl];
    const inspector = spawn(process.execPath, args);
    onTestFinished(() => void inspector.kill());
    const { port } = new URL(String((await once(inspector.stdout, 'data'))[0]).trim());
    const script = `use IO::Socket::INET; my $socket = IO::Socket::INET->new("127.0.0.1:${port}");
print $socket join "\\r\\n", "GET /live HTTP/1.1", "Host: localhost", "Connection: Upgrade",
  "Upgrade: websocket", "Sec-WebSocket-Version: 13", "Sec-WebSocket-Key: ${'A'.repeat(22)}==", "", "";
print scalar <$socket>`;
    const connectAs = async (uid: string) =>
      (await run(['setpriv', '--reuid', uid, 'perl', '-e', script])).stdout;
    expect(await connectAs('0')).toContain(' 101 ');
    expect(await connectAs('nobody')).toContain(' 403 ');
  },
  60_000,
);
