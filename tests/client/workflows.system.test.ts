/** Workflows on a real cluster: examples/approval, through the library and the command line. */

import { cpSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, expectTypeOf, test, vi } from 'vitest';
import { type Client, connect } from '#cli/client.ts';
import { skipTime } from '#cli/launcher/testing.cjs';
import { order } from '../../examples/approval/order.ts';
import { createCommandRunners } from '../cluster/command-runner.ts';
import type { TestCluster } from '../cluster/harness.ts';
import { useSharedCluster } from '../cluster/shared-cluster.ts';

const PATIENCE = { timeout: 60_000, interval: 50 };
vi.setConfig({ testTimeout: 120_000 });

const directory = mkdtempDisposableSync(join(tmpdir(), 'mesozoo-workflows-'));
const book = { item: 'book', amount: 25 };
let cluster: TestCluster;
let client: Client;

const { mesozoo } = createCommandRunners(() => cluster.natsUrl);
const apply = () => runCommand('service', 'apply', join(directory.path, 'worker.yaml'));
const workflow = (...words: string[]) => runCommand('workflow', ...words);

async function runCommand(...words: string[]) {
  const command = mesozoo('ignore', ...words);
  return { exitCode: await command.exit, output: command.output };
}

function edit(file: string, change: (text: string) => string): void {
  const path = join(directory.path, file);
  writeFileSync(path, change(readFileSync(path, 'utf8')));
}

async function startAwaiting(id: string, input = book) {
  const run = await client.start(order, id, input);
  expect((await skipTime(client, run, { seconds: 0 })).states).toEqual(['awaiting']);
  return run;
}

useSharedCluster(async (shared) => {
  cluster = shared;
  client = await connect({ nats: cluster.natsUrl });
  cpSync(join(import.meta.dirname, '../../examples/approval'), directory.path, { recursive: true });
  edit('worker.yaml', (text) => `${text}resources: {cpus: 0.1}\nupdate: {minReadySeconds: 0}\n`);
  expect(await apply()).toMatchObject({ exitCode: 0 });
});
afterAll(async () => {
  await client.request('service.remove', { name: 'orders' });
  await client.close();
  directory.remove();
});

test('an approved order is paid once, also if its start and its approval are repeated', async () => {
  const run = await startAwaiting('approved');
  expect(await client.start(order, 'approved', book)).toEqual(run);
  const approve = () =>
    client.send(order, 'approved', { type: 'APPROVE' }, { idempotencyKey: 'a' });
  expect([await approve(), await approve()]).toEqual([true, true]);
  expect(await client.send(order, 'approved', { type: 'REJECT' })).toBe(false);
  const output = await client.result(run);
  expectTypeOf(output).toEqualTypeOf<{ isPaid: boolean }>();
  expect(output).toEqual({ isPaid: true });
  const steps = (await client.getRun(order, 'approved')).transitions.flatMap((t) => t.steps ?? []);
  expect(steps.map(({ name }) => name)).toEqual(['reserving invoke 0', 'charging invoke 0']);
  expect(await client.output(steps[0]!)).toBe('reserving book\n');
});

test('a day without an approval releases the reservation', async () => {
  const run = await client.start(order, 'late', book);
  expect((await skipTime(client, run, { seconds: 86_000 })).states).toEqual(['awaiting']);
  await skipTime(client, run, { seconds: 400 });
  expect(await client.result(run)).toEqual({ isPaid: false });
});

test('the command line starts, lists, shows and cancels runs, and sends events', async () => {
  expect(await workflow('start', 'order', 'cli', '{"item":"piano","amount":9000}')).toMatchObject({
    output: expect.stringMatching(/^\d+\n$/),
  });
  const other = await startAwaiting('other');
  await skipTime(client, await client.getRun(order, 'cli'), { seconds: 0 });
  expect((await workflow('ls')).output).toMatch(/^order +orders +2 +0 +0 +awaiting 2$/m);
  expect((await workflow('ls', 'order', '--state', 'awaiting')).output).toMatch(/other.*\n.*cli/);
  expect((await workflow('show', 'order', 'cli')).output).toMatch(/timer +awaiting after day: /);
  expect(await workflow('send', 'order', 'cli', 'SHIP')).toMatchObject({
    exitCode: 1,
    output: expect.stringContaining('the event SHIP was ignored'),
  });
  expect(await workflow('send', 'order', 'cli', 'APPROVE')).toMatchObject({ exitCode: 0 });
  const waited = await workflow('start', 'order', 'cli', '{"item":"piano","amount":9000}', '-w');
  expect(JSON.parse(waited.output)).toEqual({ isPaid: false });
  expect((await workflow('cancel', String(other.number))).output).toContain('is cancelled');
});

test('a waiting run outlasts a failover, and a deployment that renames its state', async () => {
  const run = await startAwaiting('renamed');
  await cluster.kill(await cluster.leadingMaster());
  edit('order.ts', (text) => text.replaceAll('awaiting', 'pending'));
  expect(await apply()).toMatchObject({
    exitCode: 1,
    output: expect.stringContaining('wait in "awaiting" (1 run)'),
  });
  edit('order.ts', (text) =>
    text.replace('(machine)', "(machine, {migrate: {awaiting: 'pending'}})"),
  );
  expect(await apply()).toMatchObject({ exitCode: 0 });
  expect(await client.send(order, 'renamed', { type: 'APPROVE' })).toBe(true);
  expect(await client.result(run)).toEqual({ isPaid: true });
});

test('a failure without a handler stops the run, until it is repaired and retried', async () => {
  const run = await client.start('order', 'stopped', null);
  const isStopped = async () => (await client.getRun(order, 'stopped')).status === 'stopped';
  await vi.waitUntil(isStopped, PATIENCE);
  await expect(client.send(order, 'stopped', { type: 'REJECT' })).rejects.toMatchObject({
    message: expect.stringContaining('the run is stopped'),
    definite: false,
  });
  edit('steps.ts', (text) => text.replace('{ item }: Order', 'item'));
  expect(await apply()).toMatchObject({ exitCode: 0 });
  expect((await workflow('retry', 'order', '--all')).output).toBe('retried 1 run\n');
  expect((await skipTime(client, run, { seconds: 0 })).context).toHaveProperty('reservation');
});

test('the command line calls a function, and finds and explains the call', async () => {
  const input = '{"item":"pen","amount":1001}';
  expect(await runCommand('call', 'charge', input, '--key', 'pen')).toMatchObject({
    exitCode: 1,
    output: expect.stringMatching(/the card was declined\n +at .*steps\.ts/),
  });
  const [{ number }] = JSON.parse((await runCommand('ps', '--key', 'pen', '--json')).output);
  expect((await runCommand('explain', `${number}`)).output).toContain(`Input: ${input}`);
  expect(await runCommand('cron', 'add', '@yearly', '--call', 'release', '"r-0"')).toMatchObject({
    exitCode: 0,
  });
  expect((await runCommand('cron', 'run', '--wait', 'release')).output).toBe('releasing r-0\n');
  const job = join(directory.path, 'job.yaml');
  writeFileSync(
    job,
    'tasks: [{name: a, command: "true"}, {name: b, function: release, input: r-1, dependsOn: [a]}]',
  );
  expect(await runCommand('submit', '-f', job)).toMatchObject({ exitCode: 0 });
  expect((await runCommand('logs', 'b')).output).toBe('releasing r-1\n');
});

test('the client downloads files, and refuses an unknown request at once', async () => {
  const task = await client.submit({
    name: 'writer',
    command: 'mkdir out; echo hi > out/a',
    constraints: ['host!=far'],
  });
  await client.wait(task);
  const target = join(directory.path, 'copy');
  expect(await client.download(task, 'out', target)).toEqual([
    { path: join(target, 'a'), bytes: 3 },
  ]);
  await expect(client.request('explian' as never, {} as never)).rejects.toMatchObject({
    code: 'BAD_ARGUMENT',
    message: expect.stringContaining('task.explain'),
  });
});
