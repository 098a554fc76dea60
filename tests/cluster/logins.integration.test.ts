/** `npm start` on a machine of several accounts: the command, NATS clients, HTTP, Python and frameworks. */
import { execFile } from 'node:child_process';
import { chmodSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { connect } from 'nats';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { subscribe } from '../../runtime/framework.ts';
import { freePortOffset } from '../support/nats-server.ts';
import { ensureVirtualenv } from '../support/python.ts';
import { reconfig } from '../zookeeper/wire/requests.ts';
import { ZooKeeperClient } from './zookeeper-client.ts';

const root = resolve(import.meta.dirname, '../..');
const entry = join(root, 'cli/launcher/mesozoo.mjs');
let directory: string;
let offset: number;
let natsUrl: string;
let started: string;
let python: string;

function run(words: readonly string[], more: Readonly<Record<string, string>> = {}) {
  const env = { ...process.env, MESOZOO_NATS: natsUrl, ...more };
  return new Promise<{ code: unknown; stdout: string; stderr: string }>((done) =>
    execFile(words[0]!, words.slice(1), { env, cwd: directory }, (error, stdout, stderr) =>
      done({ code: error?.code ?? 0, stdout: stdout.trim(), stderr }),
    ),
  );
}
const mesozoo = (...words: string[]) => run([process.execPath, entry, ...words]);

/** The clone may lie where no other account gets: this one sees it in a second place. */
function asNobody(...words: string[]) {
  const clone = join(directory, 'clone');
  const become = 'setpriv --reuid nobody --regid "$(id -g nobody)" --clear-groups';
  const script = `mount --rbind "$0" ${clone} && exec ${become} ${clone}/cli/mesozoo "$@"`;
  return run(['unshare', '--mount', 'sh', '-c', script, root, ...words], { HOME: '/nonexistent' });
}

async function overHttp(port: number, path: string, login?: { user: string; password: string }) {
  const authorization = `Basic ${btoa(`${login?.user}:${login?.password}`)}`;
  const answer = await fetch(`http://127.0.0.1:${port + offset}${path}`, {
    headers: login && { authorization },
  });
  return `${answer.status} ${await answer.text()}`;
}

beforeAll(async () => {
  const requirements = join(root, 'examples/python/requirements.txt');
  python = join(await ensureVirtualenv('python-module', requirements, console.log), 'python');
  directory = mkdtempSync(join(tmpdir(), 'mesozoo-logins-'));
  chmodSync(directory, 0o777);
  mkdirSync(join(directory, 'clone'));
  offset = await freePortOffset(1, [4222, 5050, 5051, 5150]);
  natsUrl = `nats://127.0.0.1:${4222 + offset}`;
  const up = await mesozoo(
    ...['up', '--detach', '--no-example', '--coords', '1', '--anonymous', 'off'],
    ...['--data', 'data', '--port-offset', String(offset)],
  );
  started = up.stdout + up.stderr;
}, 300_000);
afterAll(async () => {
  await mesozoo('down', '--data', 'data');
  rmSync(directory, { recursive: true });
});

it('no port does anything without credentials, and the starter is local without typing any', async () => {
  expect(started).toMatch('nobody gets in without credentials, since it was started with');
  expect(started).not.toMatch('#login=');
  await expect(connect({ servers: natsUrl })).rejects.toThrow('Authorization');
  for (const port of [5050, 5150, 5051]) expect(await overHttp(port, '/state')).toMatch(/^40[13] /);
  const zooKeeper = new ZooKeeperClient([{ host: '127.0.0.1', port: 2181 + offset }], 0, 30_000);
  expect((await zooKeeper.ask(reconfig({}))).error).toBe(-102);
  zooKeeper.drop();

  expect((await mesozoo('whoami')).stdout).toBe('local');
  const login = JSON.parse((await mesozoo('whoami', '--credentials', '--json')).stdout);
  expect(await overHttp(5150, '/whoami', login)).toBe('200 {"owner":"local"}');
});

it("a user's tasks, frameworks and Python ask as him", async () => {
  await mesozoo('user', 'add', 'c.i', '--account', String(process.getuid!()));
  const asHim = { MESOZOO_OWNER: 'c.i' };
  const inside = ['submit', '--', process.execPath, entry, 'whoami'];
  expect((await run([process.execPath, entry, ...inside], asHim)).stdout).toBe('c.i');

  const program = `import asyncio, mesozoo
async def main():
    async with mesozoo.connect() as cluster:
        print((await cluster.ask("user.get", {}))["name"])
asyncio.run(main())`;
  const module = { PYTHONPATH: join(root, 'examples/python') };
  expect((await run([python, '-Bc', program], { ...module, ...asHim })).stdout).toBe('c.i');
  const told = await run([process.execPath, entry, 'whoami', '--env', '--json'], asHim);
  const variables = JSON.parse(told.stdout);
  expect((await run([python, '-Bc', program], { ...module, ...variables })).stdout).toBe('c.i');

  const framework = await subscribe({ nats: variables.MESOZOO_NATS, info: { name: 'his' } });
  await framework.close();
  expect((await mesozoo('audit')).stdout).toMatch(/c\.i +NATS \S+ +framework/);
}, 120_000);

it.runIf(process.getuid?.() === 0)(
  'a second account becomes a user at its first command, until it is removed',
  async () => {
    expect((await asNobody('submit', '--', 'id', '-un')).stdout).toBe('nobody');
    const login = JSON.parse((await asNobody('whoami', '--credentials', '--json')).stdout);
    expect(await overHttp(5150, '/whoami', login)).toBe('200 {"owner":"nobody"}');
    const client = await connect({
      servers: natsUrl,
      reconnect: false,
      user: login.user,
      pass: login.password,
      inboxPrefix: login.inboxPrefix,
    });
    const answer = await client.request('mz.as.nobody.user.get', '{}', { timeout: 30_000 });
    expect(answer.json()).toMatchObject({ name: 'nobody', isOperator: false });
    expect(await asNobody('log-level')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('NATS does not let the user nobody ask on mz.log.level'),
    });

    await mesozoo('user', 'rm', 'nobody');
    await client.closed();
    expect((await asNobody('ps')).stderr).toMatch('the user nobody was removed');
    await expect.poll(() => overHttp(5150, '/whoami', login)).toMatch(/^401 /);
  },
  120_000,
);
