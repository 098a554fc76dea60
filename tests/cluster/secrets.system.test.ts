/**
 * `--secret` on a real cluster: tasks get the value under any leader, and it appears in nothing
 * that the cluster stores or publishes.
 */
import { execFile } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import type { NatsConnection } from 'nats';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Seal } from '#actors/shared/auth/seal.ts';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { pause, requestJson, startCluster, type TestCluster } from './harness.ts';

const entry = resolve(import.meta.dirname, '../../cli/launcher/mesozoo.mjs');
const VALUE = randomBytes(16).toString('hex');
/** The hash that tasks print instead of the value. */
const VALUE_HASH = createHash('sha256').update(VALUE).digest('hex');
const PRINT_HASH = 'printf %s "$TOKEN" | sha256sum';

let cluster: TestCluster;
let client: NatsConnection;
let directory: string;
/** All events, task output, inspection messages and command output. */
const published: string[] = [];

beforeAll(async () => {
  const env = { MESOZOO_LOG_LEVEL: 'debug', MESOZOO_ENDED_TASKS_IN_TREE: '2' };
  cluster = await startCluster({ coords: 1, masters: 2, agents: 1, http: true, env });
  directory = mkdtempSync(join(tmpdir(), 'mesozoo-secrets-'));
  client = await cluster.client();
  for (const subject of ['mz.task.events.>', 'mz.task.logs.>', 'mz.inspect.*.>'])
    client.subscribe(subject, { callback: (_, message) => void published.push(message.string()) });
}, 120_000);
afterAll(async () => {
  await cluster.stop();
  rmSync(directory, { recursive: true, force: true });
});

async function mesozoo(...args: string[]): Promise<string> {
  await requestJson(client, 'mz.inspect.start', {});
  const env = { ...process.env, MESOZOO_NATS: cluster.natsUrl, TOKEN: VALUE, COPY: `x${VALUE}` };
  const running = promisify(execFile)(process.execPath, [entry, ...args], { cwd: directory, env });
  running.child.stdin!.end();
  const { stdout, stderr } = await running;
  published.push(stdout, stderr);
  return stdout;
}

function readOrEmpty(path: string): string {
  try {
    return readFileSync(path, 'latin1');
  } catch {
    // The path is a directory, or has been deleted.
    return '';
  }
}

it('a secret reaches tasks, jobs, schedules and services, before and after a failover', async () => {
  const secret = ['--secret', 'TOKEN'];
  expect(await mesozoo('submit', '-n', 'first', ...secret, '--', PRINT_HASH)).toContain(VALUE_HASH);
  writeFileSync(join(directory, 'token'), `${VALUE}\n`);
  const task = { name: 'inner', secrets: ['KEY=@token'], command: 'test "$KEY" = "$(cat token)"' };
  writeFileSync(join(directory, 'job.json'), JSON.stringify({ tasks: [task] }));
  await mesozoo('submit', '-f', 'job.json', '--export', 'NONE');
  const service = {
    name: 'web',
    secrets: ['TOKEN'],
    command: `${PRINT_HASH}; sleep 600`,
    resources: { cpus: 0.1 },
    count: 0,
  };
  writeFileSync(join(directory, 'web.json'), JSON.stringify(service));
  await mesozoo('service', 'apply', '--json', 'web.json');
  await mesozoo('cron', 'add', '@daily', '-n', 'daily', ...secret, '--', PRINT_HASH);
  await mesozoo(
    'submit',
    '-d',
    '-n',
    'later',
    '--hold',
    '--array',
    '1-3',
    ...secret,
    '--',
    PRINT_HASH,
  );

  await mesozoo('secret', 'set', 'shop/token', '--from', 'token');

  await cluster.kill(await cluster.leadingMaster());
  const named = ['--secret', 'TOKEN=secret:shop/token', '--export', 'NONE'];
  expect(await mesozoo('submit', ...named, '--', PRINT_HASH)).toContain(VALUE_HASH);
  await mesozoo('release', 'later');
  await mesozoo('wait', 'later');
  expect((await mesozoo('logs', 'later')).split(VALUE_HASH)).toHaveLength(4);
  await mesozoo('retry', 'first');
  await mesozoo('wait', 'first');
  expect(await mesozoo('logs', 'first')).toContain(VALUE_HASH);
  await mesozoo('service', 'scale', '--json', 'web', '1');
  while (!(await mesozoo('service', 'logs', 'web')).includes(VALUE_HASH)) await pause(500);
}, 180_000);

it('a secret appears in no file, znode, listing, event or process argument', async () => {
  const longTaskArgs = ['-d', '-n', 'long', '--secret', 'TOKEN', '--health-cmd', 'true'];
  await mesozoo('submit', ...longTaskArgs, '--', `${PRINT_HASH}; sleep 600`);
  while (!(await mesozoo('logs', 'long').catch(() => '')).includes(VALUE_HASH)) await pause(500);
  for (const line of [
    'ps -a --json',
    'explain long',
    'cron show daily --json',
    'audit --json',
    'secret ls --json',
  ])
    await mesozoo(...line.split(' '));
  for (const port of [...cluster.httpPorts.masters, ...cluster.httpPorts.agents])
    published.push(
      await fetch(`http://127.0.0.1:${port}/state`).then((response) => response.text(), String),
    );

  const paths = readdirSync(cluster.directory, { recursive: true, withFileTypes: true })
    .filter((found) => found.isFile())
    .map(({ parentPath, name }) => join(parentPath, name));
  const processes = readdirSync('/proc').map((pid) => `/proc/${pid}/cmdline`);
  const contents = new Map([...paths, ...processes].map((path) => [path, readOrEmpty(path)]));
  contents.set('published output', published.join('\n'));
  expect(contents.get('published output')).toContain('@xstate.');

  // The coords' logs, the history and the agent's journal contain sealed data. Even sealed, the
  // secret may appear only in the agent's journal and the masters' secret stores.
  const seal = new Seal(`system:${new DataDirectory(cluster.directory).loadSecrets().system}`);
  const unsealAll = (text: string) =>
    [...text.matchAll(/[A-Za-z0-9+/]{60,}=*/g)].map(([sealed]) =>
      JSON.stringify(seal.unseal(sealed)),
    );
  const findPathsWithValue = (read: (text: string) => string) =>
    [...contents].filter(([, text]) => read(text).includes(VALUE)).map(([path]) => path);
  expect(findPathsWithValue((text) => text)).toEqual([]);
  const sealedIn = findPathsWithValue((text) => unsealAll(text).join()).map((path) =>
    path
      .slice(cluster.directory.length + 1)
      .split('/', 2)
      .join('/'),
  );
  expect(new Set(sealedIn)).toEqual(
    new Set(['agent-1/state', 'master-1/secrets', 'master-2/secrets']),
  );
  const coordFiles = paths.filter((path) => path.includes('/coord-1/')).map(readOrEmpty);
  expect(
    unsealAll(coordFiles.join()).join(),
    "the search can unseal data in the coord's log",
  ).toContain('"PATH"');
}, 180_000);
