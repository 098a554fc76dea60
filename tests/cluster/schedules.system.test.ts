/** `cron`, `wait` and `--notify` through the command line, across a master failover. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { json } from 'node:stream/consumers';
import { afterAll, expect, it, onTestFinished } from 'vitest';
import type { TestCluster } from './harness.ts';
import { useSharedCluster } from './shared-cluster.ts';

const root = resolve(import.meta.dirname, '../..');
const directory = mkdtempSync(join(tmpdir(), 'mesozoo-schedules-'));
const pollOptions = { timeout: 90_000, interval: 250 };
let cluster: TestCluster;

useSharedCluster((shared) => {
  cluster = shared;
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

function mesozoo(...args: string[]): Promise<{ exitCode: unknown; output: string }> {
  const env = { ...process.env, MESOZOO_NATS: cluster.natsUrl, TZ: 'Asia/Tokyo', WHO: 'ann' };
  return new Promise((done) => {
    execFile(
      process.execPath,
      [join(root, 'cli/launcher/mesozoo.mjs'), ...args],
      { cwd: directory, env },
      (error, stdout, stderr) => done({ exitCode: error?.code ?? 0, output: stdout + stderr }),
    ).stdin?.end();
  });
}

it('a YAML job runs, and wait covers its array elements', async () => {
  expect(await mesozoo('submit', '-f', join(root, 'examples/pipeline.yaml'))).toMatchObject({
    exitCode: 0,
  });
  const { output } = await mesozoo('wait', 'check_[1-2]', 'ti*');
  expect(output.match(/(?<=^\d+(?:_\d+)? )\w+(?= finished)/gm)).toEqual(['check', 'check', 'tidy']);
}, 120_000);

it('no scheduled time runs twice and the notification is delivered, although the leader is killed', async () => {
  const notifications: unknown[] = [];
  const hook = createServer(async (request, response) => {
    notifications.push(await json(request));
    response.end();
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void hook.close());
  await once(hook, 'listening');
  const url = `http://127.0.0.1:${(hook.address() as AddressInfo).port}/secret`;
  writeFileSync(join(directory, 'ticks'), '');
  const ticks = () => readFileSync(join(directory, 'ticks'), 'utf8').split('\n').slice(0, -1);

  const added = await mesozoo(
    'cron',
    'add',
    '* * * * * *',
    '-n',
    'tick',
    '--',
    'echo $WHO $MESOZOO_DUE_AT >>ticks',
  );
  expect(added.output).toContain('Asia/Tokyo');
  await mesozoo(
    'submit',
    '-d',
    '-n',
    'long',
    '--notify',
    url,
    '--',
    'until [ -e go ]; do sleep 0.2; done; exit 3',
  );
  const waiting = mesozoo('wait', 'long');
  expect(await mesozoo('wait', '--timeout', '2', 'long')).toMatchObject({ exitCode: 124 });
  await expect.poll(() => ticks()[0], pollOptions).toMatch(/^ann \d{4}-/);

  await cluster.kill(await cluster.leadingMaster());
  const before = ticks().length;
  writeFileSync(join(directory, 'go'), '');
  expect(await waiting).toMatchObject({ exitCode: 3 });
  await expect
    .poll(() => notifications[0], pollOptions)
    .toMatchObject({ name: 'long', exitCode: 3 });
  await expect.poll(() => ticks().length, pollOptions).toBeGreaterThan(before + 2);
  await mesozoo('cron', 'pause', 'tick');
  expect((await mesozoo('cron', 'ls')).output).toMatch(/^tick .* paused /m);
  const all = ticks();
  expect(all).toEqual([...new Set(all)]);
  await expect
    .poll(async () => (await mesozoo('explain', 'long')).output, pollOptions)
    .toContain('Notification: delivered');
}, 240_000);
