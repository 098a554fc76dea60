/** Checks, `exec`, `stats` and `log-level` on a real cluster, as people use them. */
import { execFileSync } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import type { NatsConnection } from 'nats';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { commandsOn, PROMPT } from './command-run.ts';
import { ASK_AGAIN_MS, ask, startCluster, type TestCluster } from './harness.ts';

vi.setConfig({ testTimeout: 120_000 });
const patiently = { timeout: 60_000, interval: 100 };

let cluster: TestCluster;
let client: NatsConnection;
let taskId: string;
const { mesozoo, inTerminal } = commandsOn(() => cluster.natsUrl);

async function outputOf(...args: string[]): Promise<string> {
  const run = mesozoo('ignore', ...args);
  expect(await run.exit, run.output).toBe(0);
  return run.output.trim();
}
const submit = async (...args: string[]): Promise<string> =>
  JSON.parse(
    await outputOf('submit', '-d', '--json', '--no-cwd', '-c', '0.1', '-m', '256', ...args),
  ).taskId;
const task = (id: string) =>
  expect.poll(() => ask(client, 'mz.task.get', { taskId: id }), patiently);

beforeAll(async () => {
  cluster = await startCluster({ coords: 1, masters: 1, agents: 1 });
  client = await cluster.client();
  taskId = await submit('--env', 'WHO=task', '--', 'sleep', '600');
  const runs = async () =>
    (await ask(client, 'mz.task.get', { taskId }, 30_000)).state === 'TASK_RUNNING';
  await vi.waitUntil(runs, patiently);
}, 120_000);
afterAll(() => cluster?.stop());

it('exec carries input, output and exit code', async () => {
  const bytes = randomBytes(5_000_000);
  const run = mesozoo('pipe', 'exec', '-i', taskId, '--', 'cat; exit 7');
  run.child.stdin!.end(bytes);
  expect(await run.exit).toBe(7);
  const hash = (all: Buffer) => createHash('sha256').update(all).digest('hex');
  expect(hash(Buffer.from(run.output, 'latin1'))).toBe(hash(bytes));
});

it('exec is one request over NATS', async () => {
  const request = { taskId, command: 'cat; echo $WHO >&2', stdin: 'in' };
  expect(await ask(client, 'mz.task.exec', request, 60_000)).toMatchObject({
    exitCode: 0,
    stdout: 'in',
    stderr: 'task\n',
  });
});

it('exec -it gives a terminal that follows ours', async () => {
  const run = inTerminal('exec', '-it', taskId, '--', 'sh');
  await run.says(PROMPT);
  execFileSync('stty', [
    '-F',
    run.output.match(/\/dev\/pts\/\d+/)![0],
    'rows',
    '40',
    'cols',
    '120',
  ]);
  run.type('until stty size | grep "40.120"; do sleep 0.05; done; exit 5\r');
  await run.says('left with 5');
});

it('stats and log-level tell what there is', async () => {
  await expect.poll(() => outputOf('stats', 'sleep'), patiently).toMatch(/MiB of 256 MiB/);
  expect(await outputOf('log-level', 'debug', 'agent', '--for', '1h')).toMatch(/agent-1 +debug/);
});

it('a task that falls ill after a crash of its agent is killed, and tried again', async () => {
  const checks = ['health', 'ready'].flatMap((kind) => [
    ...[`--${kind}-cmd`, 'test ! -f ill', `--${kind}-delay`, '0', `--${kind}-interval`, '0.1'],
  ]);
  const id = await submit(...checks, '--retry', '2', '--', 'sleep', '600');
  await task(id).toMatchObject({ attempt: { healthy: true, ready: true } });
  expect(await outputOf('ps', id)).toContain('healthy, ready');
  await cluster.kill('agent-1');
  cluster.start('agent-1');
  const exec = (command: string) =>
    ask(client, 'mz.task.exec', { taskId: id, command }, ASK_AGAIN_MS);
  await expect.poll(() => exec('true'), patiently).toMatchObject({ exitCode: 0 });
  await mesozoo('ignore', 'exec', id, '--', 'touch', 'ill').exit;
  await task(id).toMatchObject({
    attempts: 2,
    earlierAttempts: [{ healthy: false }],
    attempt: { healthy: true },
  });
});
