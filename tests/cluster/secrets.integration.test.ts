/** `--secret` on a real cluster: tasks get the value under any leader, and nothing that we write or tell has it. */
import { execFile } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import type { NatsConnection } from 'nats';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Seal } from '../../actors/shared/auth/seal.ts';
import { DataDirectory } from '../../supervisor/config/data-directory.ts';
import { ask, pause, startCluster, type TestCluster } from './harness.ts';

const entry = resolve(import.meta.dirname, '../../cli/launcher/mesozoo.mjs');
const VALUE = randomBytes(16).toString('hex');
/** What tasks print in its place. */
const PROOF = createHash('sha256').update(VALUE).digest('hex');
const PROVE = 'printf %s "$TOKEN" | sha256sum';

let cluster: TestCluster;
let client: NatsConnection;
let directory: string;
/** Events, output and inspection, and all that the command has printed. */
const told: string[] = [];

beforeAll(async () => {
  const env = { MESOZOO_LOG_LEVEL: 'debug', MESOZOO_ENDED_TASKS_IN_TREE: '2' };
  cluster = await startCluster({ coords: 1, masters: 2, agents: 1, pages: true, env });
  directory = mkdtempSync(join(tmpdir(), 'mesozoo-secrets-'));
  client = await cluster.client();
  for (const subject of ['mz.task.events.>', 'mz.task.logs.>', 'mz.inspect.*.>'])
    client.subscribe(subject, { callback: (_, message) => void told.push(message.string()) });
}, 120_000);
afterAll(async () => {
  await cluster.stop();
  rmSync(directory, { recursive: true, force: true });
});

async function mesozoo(...args: string[]): Promise<string> {
  await ask(client, 'mz.inspect.start', {});
  const env = { ...process.env, MESOZOO_NATS: cluster.natsUrl, TOKEN: VALUE, COPY: `x${VALUE}` };
  const running = promisify(execFile)(process.execPath, [entry, ...args], { cwd: directory, env });
  running.child.stdin!.end();
  const { stdout, stderr } = await running;
  told.push(stdout, stderr);
  return stdout;
}

function contentOf(path: string): string {
  try {
    return readFileSync(path, 'latin1');
  } catch {
    // A directory, or gone meanwhile.
    return '';
  }
}

it('reaches tasks, jobs and schedules, before and after a failover', async () => {
  const secret = ['--secret', 'TOKEN'];
  expect(await mesozoo('submit', '-n', 'first', ...secret, '--', PROVE)).toContain(PROOF);
  writeFileSync(join(directory, 'token'), `${VALUE}\n`);
  const task = { name: 'inner', secrets: ['KEY=@token'], command: 'test "$KEY" = "$(cat token)"' };
  writeFileSync(join(directory, 'job.json'), JSON.stringify({ tasks: [task] }));
  await mesozoo('submit', '-f', 'job.json', '--export', 'NONE');
  await mesozoo('cron', 'add', '@daily', '-n', 'daily', ...secret, '--', PROVE);
  await mesozoo('submit', '-d', '-n', 'later', '--hold', '--array', '1-3', ...secret, '--', PROVE);

  await cluster.kill(await cluster.leadingMaster());
  await mesozoo('release', 'later');
  await mesozoo('wait', 'later');
  expect((await mesozoo('logs', 'later')).split(PROOF)).toHaveLength(4);
  await mesozoo('retry', 'first');
  await mesozoo('wait', 'first');
  expect(await mesozoo('logs', 'first')).toContain(PROOF);
}, 180_000);

it('stands in no file, znode, listing, event or argument', async () => {
  const lasting = ['-d', '-n', 'long', '--secret', 'TOKEN', '--health-cmd', 'true'];
  await mesozoo('submit', ...lasting, '--', `${PROVE}; sleep 600`);
  while (!(await mesozoo('logs', 'long').catch(() => '')).includes(PROOF)) await pause(100);
  for (const line of ['ps -a --json', 'explain long', 'cron show daily --json', 'audit --json'])
    await mesozoo(...line.split(' '));
  for (const port of [...cluster.pagePorts.masters, ...cluster.pagePorts.agents])
    told.push(await fetch(`http://127.0.0.1:${port}/state`).then((got) => got.text(), String));

  const paths = readdirSync(cluster.directory, { recursive: true, withFileTypes: true })
    .filter((found) => found.isFile())
    .map(({ parentPath, name }) => join(parentPath, name));
  const processes = readdirSync('/proc').map((pid) => `/proc/${pid}/cmdline`);
  const places = new Map([...paths, ...processes].map((path) => [path, contentOf(path)]));
  places.set('what was told', told.join('\n'));
  expect(places.get('what was told')).toContain('@xstate.');

  // Coords' logs, the history and the agent's journal have what is sealed; the journal alone may have the secret so.
  const seal = new Seal(`system:${new DataDirectory(cluster.directory).secrets().system}`);
  const opened = (text: string) =>
    [...text.matchAll(/[A-Za-z0-9+/]{60,}=*/g)].map(([sealed]) =>
      JSON.stringify(seal.unseal(sealed)),
    );
  const having = (read: (text: string) => string) =>
    [...places].filter(([, text]) => read(text).includes(VALUE)).map(([path]) => path);
  expect(having((text) => text)).toEqual([]);
  const sealedIn = having((text) => opened(text).join()).map((path) =>
    path
      .slice(cluster.directory.length + 1)
      .split('/', 2)
      .join('/'),
  );
  expect(new Set(sealedIn)).toEqual(
    new Set(['agent-1/state', 'master-1/secrets', 'master-2/secrets']),
  );
  const ofCoord = paths.filter((path) => path.includes('/coord-1/')).map(contentOf);
  expect(opened(ofCoord.join()).join(), 'the search sees into the tree').toContain('"PATH"');
}, 180_000);
