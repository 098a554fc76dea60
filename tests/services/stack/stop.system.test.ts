/** Real databases and workers through `service restart` and `mesozoo down`. The tests share a cluster. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { connect, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import type { ServiceStatus } from '#protocol/services/service-views.ts';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { signalProcess } from '#supervisor/core/process-identity.ts';
import { which } from '#supervisor/core/programs.ts';
import { findPostgresDirectory } from '../../prerequisites/debian.ts';
import { reserveLowPortOffset, reservePort } from '../../support/nats-server.ts';

vi.setConfig({ testTimeout: 300_000, hookTimeout: 300_000 });

const entry = join(import.meta.dirname, '../../../cli/launcher/mesozoo.mjs');
const run = promisify(execFile);
const root = mkdtempSync(join(tmpdir(), 'mesozoo-stop-'));
const [data, shared] = [join(root, 'data'), join(root, 'shared')];
const resources = { cpus: 0.1, mem: 128 };
const pool: Socket[] = [];
let portOffset: number;
let redisPort: number;
let postgresPort: number;

const eventually = <Value>(look: () => Value) =>
  expect.poll(look, { timeout: 120_000, interval: 500 });
const readEvents = () => readFileSync(join(shared, 'events'), 'utf8').trim().split('\n');
const redis = async (...args: string[]) =>
  (await run('redis-cli', ['-p', String(redisPort), ...args])).stdout.trim();

/** Resolves with stdout and stderr. Rejects unless the command succeeds. */
async function mesozoo(line: string, input = ''): Promise<string> {
  const env = { ...process.env, MESOZOO_NATS: `nats://127.0.0.1:${4222 + portOffset}` };
  const running = run(process.execPath, [entry, ...line.split(' ')], { env });
  running.child.stdin!.end(input);
  const { stdout, stderr } = await running;
  return stdout + stderr;
}

const apply = (spec: ServiceInput) =>
  mesozoo('service apply -', JSON.stringify({ resources, ...spec }));
const getStatus = async (name: string): Promise<ServiceStatus> =>
  JSON.parse(await mesozoo(`service status ${name} --json`));

async function up(): Promise<void> {
  const size = '--coords 1 --masters 1 --agents 2';
  await mesozoo(`up --detach --no-example ${size} --data ${data} --port-offset ${portOffset}`);
}

/** Opens idle sessions through the proxy, as a connection pool has. */
async function fillPool(): Promise<void> {
  const startup = Buffer.from('\0\0\0\x17\0\x03\0\0user\0postgres\0\0', 'latin1');
  for (let count = 0; count < 3; count++) {
    const socket = connect(postgresPort, '127.0.0.1').on('error', () => undefined);
    pool.push(socket);
    socket.write(startup);
    // `R` is the reply to a login.
    expect((await once(socket, 'data'))[0].toString('latin1', 0, 1)).toBe('R');
  }
}

/** Makes Redis take 5 s to save its keys. */
async function fillRedis(count: number): Promise<void> {
  await redis('debug', 'populate', String(count));
  await redis('config', 'set', 'rdb-key-save-delay', String(Math.round(5_000_000 / count)));
}

beforeAll(async () => {
  mkdirSync(shared);
  chmodSync(root, 0o755);
  chmodSync(shared, 0o777);
  portOffset = (await reserveLowPortOffset(1, [4222, 5050])).offset;
  [redisPort, postgresPort] = [await reservePort(), await reservePort()];
  await up();
  const bin = findPostgresDirectory()!;
  const served = {
    resources: { ...resources, ports: 1 },
    volumes: [{ name: 'data', sizeMiB: 200 }],
  };
  await Promise.all([
    apply({
      name: 'redis',
      command: `${which('redis-server')} --port $PORT0 --dir data --save 3600 1 --enable-debug-command yes`,
      ...served,
      listen: redisPort,
      shutdown: { timeoutSeconds: 3 },
    }),
    apply({
      name: 'db',
      command: `[ -d data/pg ] || ${bin}/initdb -N -U postgres data/pg; ${bin}/postgres -D data/pg -p $PORT0 -k ''`,
      ...(process.getuid!() === 0 && { user: 'nobody' }),
      ...served,
      listen: postgresPort,
      readinessCheck: { command: `${bin}/pg_isready -h 127.0.0.1 -p $PORT0 -U postgres` },
    }),
  ]);
  // One on each agent. When told to stop, it lets its child finish a job that needs Redis.
  const job = `until [ -e stop ]; do sleep 0.1; done; sleep 2; redis-cli -p ${redisPort} ping >>${shared}/events`;
  const program = `import signal, subprocess
signal.signal(15, lambda *_: open('stop', 'w'))
open('ready', 'w')
subprocess.run('${job}', shell=True)`;
  await apply({
    name: 'worker',
    count: 'per-agent',
    argv: ['python3', '-c', program],
    readinessCheck: { command: 'test -e ready' },
    dependsOn: ['redis'],
  });
});

afterAll(async () => {
  for (const socket of pool) socket.destroy();
  await mesozoo(`down --now --data ${data}`);
  rmSync(root, { recursive: true, force: true, maxRetries: 5 });
});

it('a restart lets workers finish their jobs, and stops PostgreSQL cleanly under a pool', async () => {
  await fillPool();
  const outputs = await Promise.all(
    ['worker', 'db'].map((name) => mesozoo(`service restart ${name}`)),
  );
  expect(outputs.join()).not.toContain('killed');
  expect(readEvents()).toEqual(['PONG', 'PONG']);
  expect(await mesozoo('service logs db')).toContain('database system was shut down at');
});

it.concurrent.for(['bash', 'dash'])(
  'nginx finishes a download while a %s script stops it',
  async (shell, { expect }) => {
    const [name, port] = [`nginx-${shell}`, await reservePort()];
    const directory = join(shared, name);
    const sizeBytes = 600_000;
    const temporaryPaths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
      (kind) => `${kind}_temp_path tmp;`,
    );
    const files = {
      download: 'x'.repeat(sizeBytes),
      'nginx.conf': `daemon off; pid pid; error_log log notice; events {}
      http { access_log off; ${temporaryPaths.join(' ')}
        server { listen 127.0.0.1:${port}; root .; limit_rate 75k; } }`,
      'start.sh': `${which('nginx')} -p ${directory} -e log -c nginx.conf & pid=$!
      trap 'kill -QUIT $pid; wait $pid' TERM
      wait $pid`,
    };
    mkdirSync(directory);
    for (const [file, text] of Object.entries(files)) writeFileSync(join(directory, file), text);
    const readinessCheck = { command: `test -e ${directory}/pid` };
    await apply({ name, argv: [shell, join(directory, 'start.sh')], readinessCheck });

    const response = await fetch(`http://127.0.0.1:${port}/download`);
    const [body] = await Promise.all([response.text(), mesozoo(`service stop ${name}`)]);
    expect(body.length).toBe(sizeBytes);
    expect(readFileSync(join(directory, 'log'), 'utf8').match(/SIG(QUIT|TERM)/g)).toEqual([
      'SIGQUIT',
    ]);
  },
);

it.each(['with a master', 'without a quorum'])('down %s keeps all data', async (how) => {
  const keyCount = how === 'with a master' ? 100 : 200;
  rmSync(join(shared, 'events'));
  await Promise.all([fillPool(), fillRedis(keyCount)]);
  const idleClient = connect(redisPort, '127.0.0.1').on('error', () => undefined);
  pool.push(idleClient);
  idleClient.write('PING\r\n');
  await once(idleClient, 'data');
  if (how === 'without a quorum')
    for (const child of new DataDirectory(data).readProcesses().children)
      if (child.name === 'coord-1') signalProcess(child, 'SIGSTOP');
  const output = await mesozoo(`down --data ${data}`);
  expect(output).toContain('redis[0] stops after worker');
  expect(output).toMatch(/redis\[0\] waits for 1 busy connection.*shutdown.timeoutSeconds/);
  expect(output).toContain('redis[0] has up to 30 s to exit');
  expect(output).toContain('data is kept');
  expect(readEvents()).toEqual(['PONG', 'PONG']);

  await up();
  for (const name of ['redis', 'db', 'worker']) {
    await eventually(() => getStatus(name)).toMatchObject({ state: 'healthy' });
    const { lastEnds } = await getStatus(name);
    expect(lastEnds![0]!.message).toMatch(/agent was stopped(?!.*killed)/);
  }
  await eventually(() => redis('dbsize')).toBe(String(keyCount));
  expect(await mesozoo('service logs db')).toContain('database system was shut down at');
});

it('down --now hurries a down that waits, and both name what was killed', async () => {
  const command = `trap 'touch ${shared}/signalled' TERM; touch ready; while :; do sleep 0.1; done`;
  const readinessCheck = { command: 'test -e ready' };
  await apply({ name: 'stubborn', command, readinessCheck, killGraceSeconds: 3600 });
  const waiting = mesozoo(`down --data ${data}`);
  await eventually(() => existsSync(join(shared, 'signalled'))).toBe(true);
  for (const output of await Promise.all([waiting, mesozoo(`down --now --data ${data}`)])) {
    expect(output).toContain('stubborn[0] was killed after its grace period of 3 s');
    expect(output).not.toContain('data is kept');
  }
});
