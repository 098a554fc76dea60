/** Health checks, `exec`, `stats` and `log-level` on a real cluster, through the command line. */
import { execFileSync } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import type { NatsConnection } from 'nats';
import { expect, it, vi } from 'vitest';
import { createCommandRunners, PROMPT } from './command-runner.ts';
import { RETRY_TIMEOUT_MS, requestJson, type TestCluster } from './harness.ts';
import { useSharedCluster } from './shared-cluster.ts';

vi.setConfig({ testTimeout: 120_000 });
const pollOptions = { timeout: 60_000, interval: 100 };

let cluster: TestCluster;
let client: NatsConnection;
let taskId: string;
const { mesozoo, inTerminal } = createCommandRunners(() => cluster.natsUrl);

async function runOk(...args: string[]): Promise<string> {
  const run = mesozoo('ignore', ...args);
  expect(await run.exit, run.output).toBe(0);
  return run.output.trim();
}
const submit = async (...args: string[]): Promise<string> =>
  JSON.parse(await runOk('submit', '-d', '--json', '--no-cwd', '-c', '0.1', '-m', '256', ...args))
    .taskId;
const pollTask = (id: string) =>
  expect.poll(() => requestJson(client, 'mz.task.get', { taskId: id }), pollOptions);

useSharedCluster(async (shared) => {
  cluster = shared;
  client = await cluster.client();
  taskId = await submit('--env', 'WHO=task', '--', 'sleep', '600');
  const isRunning = async () =>
    (await requestJson(client, 'mz.task.get', { taskId }, 30_000)).state === 'TASK_RUNNING';
  await vi.waitUntil(isRunning, pollOptions);
});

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
  expect(await requestJson(client, 'mz.task.exec', request, 60_000)).toMatchObject({
    exitCode: 0,
    stdout: 'in',
    stderr: 'task\n',
  });
});

it('exec -it allocates a terminal that follows resizes', async () => {
  const run = inTerminal('exec', '-it', taskId, '--', 'sh');
  await run.waitForOutput(PROMPT);
  execFileSync('stty', [
    '-F',
    run.output.match(/\/dev\/pts\/\d+/)![0],
    'rows',
    '40',
    'cols',
    '120',
  ]);
  run.type('until stty size | grep "40.120"; do sleep 0.05; done; exit 5\r');
  await run.waitForOutput('left with 5');
});

it('stats shows the usage, and log-level changes the level', async () => {
  await expect.poll(() => runOk('stats', 'sleep'), pollOptions).toMatch(/MiB of 256 MiB/);
  expect(await runOk('log-level', 'debug', 'agent', '--for', '1h')).toMatch(/agent-1 +debug/);
});

it('a task that becomes unhealthy after an agent crash is killed and retried', async () => {
  const checks = ['health', 'ready'].flatMap((kind) => [
    ...[`--${kind}-cmd`, 'test ! -f ill', `--${kind}-delay`, '0', `--${kind}-interval`, '0.1'],
  ]);
  const id = await submit(...checks, '--retry', '2', '--', 'sleep', '600');
  await pollTask(id).toMatchObject({ attempt: { healthy: true, ready: true } });
  expect(await runOk('ps', id)).toContain('healthy, ready');
  await cluster.kill('agent-1');
  cluster.start('agent-1');
  const exec = (command: string) =>
    requestJson(client, 'mz.task.exec', { taskId: id, command }, RETRY_TIMEOUT_MS);
  await expect.poll(() => exec('true'), pollOptions).toMatchObject({ exitCode: 0 });
  await mesozoo('ignore', 'exec', id, '--', 'touch', 'ill').exit;
  await pollTask(id).toMatchObject({
    attempts: 2,
    earlierAttempts: [{ healthy: false }],
    attempt: { healthy: true },
  });
});
