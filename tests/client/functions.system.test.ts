/** Functions on a real cluster: a service of workers, and calls through the client and plain NATS. */
import { cpSync, existsSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { NatsConnection } from 'nats';
import { afterAll, expect, expectTypeOf, test, vi } from 'vitest';
import { type Call, type Client, connect } from '#cli/client.ts';
import type { ServiceStatus } from '#protocol/services/service-views.ts';
import { requestJson, type TestCluster } from '../cluster/harness.ts';
import { useSharedCluster } from '../cluster/shared-cluster.ts';
import { block, crash, fail, greet, hold } from './functions/functions.ts';

const PATIENCE = { timeout: 60_000, interval: 50 };
vi.setConfig({ testTimeout: 120_000 });

const directory = mkdtempDisposableSync(join(tmpdir(), 'mesozoo-functions-'));
const project = join(directory.path, 'project');
const ledger = join(directory.path, 'ledger');
const never = join(directory.path, 'never');
const services = new Set<string>();
let cluster: TestCluster;
let client: Client;
let plain: NatsConnection;
let source: string;

useSharedCluster(async (shared) => {
  cluster = shared;
  client = await connect({ nats: cluster.natsUrl });
  plain = await cluster.client();
  cpSync(join(import.meta.dirname, 'functions'), project, { recursive: true });
  writeFileSync(join(project, 'broken.ts'), 'export const a = ;\n');
  writeFileSync(ledger, '');
  source = (await client.upload(project)).id;
  await apply('jobs', { env: { VERSION: 'one' } });
  await waitForDeployment('jobs');
});
afterAll(async () => {
  for (const name of services) await requestJson(plain, 'mz.service.remove', { name });
  await Promise.all([client.close(), plain.close()]);
  directory.remove();
});

async function apply(name: string, fields: object): Promise<void> {
  const common = { source, functions: ['functions.ts'], resources: { cpus: 0.1, mem: 256 } };
  const update = { minReadySeconds: 0 };
  const reply = await requestJson(plain, 'mz.service.apply', {
    name,
    ...common,
    update,
    ...fields,
  });
  expect(reply).not.toHaveProperty('error');
  services.add(name);
}

async function getStatus(name: string): Promise<ServiceStatus> {
  return (await requestJson(plain, 'mz.service.status', { name })) as unknown as ServiceStatus;
}

function waitForDeployment(name: string): Promise<void> {
  const isDone = async () =>
    expect((await getStatus(name)).deployment).toMatchObject({ state: 'succeeded' });
  return vi.waitFor(isDone, PATIENCE);
}

function countStarts({ number }: Call): number {
  const lines = readFileSync(ledger, 'utf8').split('\n');
  return lines.filter((line) => line === String(number)).length;
}

/** Resolves once the function has started. */
async function startHolding(until: string, options = {}, isDeaf = false) {
  const call = await client.call(hold, { ledger, until, isDeaf }, options);
  await vi.waitUntil(() => countStarts(call) > 0, PATIENCE);
  return call;
}

const getPid = async () => client.result(await client.call(block, 0));

test('a call from plain NATS returns its result', async () => {
  const request = { function: 'greet', input: { name: 'nats' } };
  const { taskId } = await requestJson(plain, 'mz.task.submit', request);
  expect(await requestJson(plain, 'mz.task.wait', { taskIds: [taskId] })).toMatchObject({
    tasks: [{ state: 'TASK_FINISHED', result: { text: 'hello, nats', machine: 'ours' } }],
  });
});

test('calls that run together each have their own result, output and progress', async () => {
  const names = Array.from({ length: 600 }, (_, index) => `user ${index}`);
  const calls = await Promise.all(names.map((name) => client.call(greet, { name })));
  const results = await Promise.all(calls.map((call) => client.result(call)));
  expectTypeOf(results[0]!.text).toBeString();
  expect(results.map(({ text }) => text)).toEqual(names.map((name) => `hello, ${name}`));
  expect(await client.output(calls[7]!)).toBe('greeting user 7\n');
  expect(await client.get(calls[7]!)).toMatchObject({ attempt: { progress: { done: 1 } } });
});

test('a function decides about its retries, and its error reaches the caller', async () => {
  const run = async (...args: Parameters<Client['call']>) =>
    client.result(await client.call(...args));
  expect(await client.result(await client.call(fail, 'twice'))).toBe(3);
  await expect(run('fail', 'forGood')).rejects.toMatchObject({
    name: 'NonRetryableError',
    message: 'no such customer',
    stack: expect.stringMatching(/functions\.ts:\d+/),
    task: { attempts: 1 },
  });
  await expect(run('fail', 'date')).rejects.toThrow('the result.at is an instance of Date');
  await expect(run('greet', {}, { retry: { attempts: 2 } })).rejects.toMatchObject({
    message: 'input.name: expected a text',
    task: { attempts: 1 },
  });
});

test('a kill and a time limit abort the signal, and the worker stays', async () => {
  const pid = await getPid();
  const killed = await startHolding(never);
  await client.kill(killed);
  await expect(client.result(killed)).rejects.toMatchObject({ task: { state: 'TASK_KILLED' } });
  const late = await startHolding(never, { timeoutSeconds: 0.1 });
  await expect(client.result(late)).rejects.toMatchObject({ name: 'TimeoutError' });
  expect(await getPid()).toBe(pid);
});

test('a function without a time limit may block the loop while another call is overdue', async () => {
  const pid = await getPid();
  const [overdue, long] = await Promise.all([
    client.call(hold, { ledger, until: never }, { timeoutSeconds: 0.2, killGraceSeconds: 0.2 }),
    client.call(block, 2000),
  ]);
  expect(await client.result(long)).toBe(pid);
  await expect(client.result(overdue)).rejects.toMatchObject({ name: 'TimeoutError' });
});

test('a running call and its worker outlive a restart of the agent', async () => {
  const until = join(directory.path, 'agent-killed');
  const call = await startHolding(until);
  await cluster.kill('agent-1');
  writeFileSync(until, '');
  cluster.start('agent-1');
  expect(await client.result(call)).toBe('one');
  expect(countStarts(call)).toBe(1);
});

test('in a deployment, running calls finish with the old code, and no call runs twice', async () => {
  const until = join(directory.path, 'deployed');
  const old = await startHolding(until);
  const { taskId: oldWorker } = (await getStatus('jobs')).instances[0]!;
  const calls: Call[] = [];
  const load = async () => {
    while (!existsSync(until)) {
      const call = await client.call(hold, { ledger, until: ledger });
      calls.push(call);
      await client.result(call);
    }
  };
  const loads = Promise.all([load(), load(), load()]);
  await apply('jobs', { env: { VERSION: 'two' } });
  await vi.waitUntil(async () => (await client.get(oldWorker!)).state === 'TASK_KILLING', PATIENCE);
  expect(await client.result(await client.call(hold, { ledger, until: ledger }))).toBe('two');
  writeFileSync(until, '');
  await loads;
  expect(await client.result(old)).toBe('one');
  expect(await client.wait(oldWorker!)).toMatchObject({ exitCode: 0 });
  expect(new Set([old, ...calls].map(countStarts))).toEqual(new Set([1]));
  await waitForDeployment('jobs');
});

test('a worker whose calls ignore their time limit is replaced, after its other calls', async () => {
  const until = join(directory.path, 'stopping');
  const neighbour = await startHolding(until);
  const limit = { timeoutSeconds: 0.1, killGraceSeconds: 0.1 };
  const input = { ledger, until: never, isDeaf: true };
  const deaf = await Promise.all([1, 2].map(() => client.call(hold, input, limit)));
  const isClosed = async () =>
    expect(await requestJson(plain, 'mz.task.functions', {})).toMatchObject({
      functions: expect.arrayContaining([expect.objectContaining({ name: 'hold', workers: 0 })]),
    });
  await vi.waitFor(isClosed, PATIENCE);
  writeFileSync(until, '');
  expect(await client.result(neighbour)).toBe('two');
  for (const call of deaf)
    await expect(client.result(call)).rejects.toMatchObject({ name: 'TimeoutError' });
});

test('a worker whose loop is blocked beyond a time limit is replaced', async () => {
  const call = await client.call(block, 3_600_000, { timeoutSeconds: 0.1, killGraceSeconds: 0 });
  await expect(client.result(call)).rejects.toMatchObject({ name: 'TimeoutError' });
});

test('a crash fails the calls that had started, and the others go to the next worker', async () => {
  const until = join(directory.path, 'crashed');
  const started = await startHolding(until, { retry: { attempts: 2, delaySeconds: 0 } });
  const [guilty, unstarted] = await Promise.all([
    client.call(crash),
    client.call(hold, { ledger, until }),
  ]);
  await expect(client.result(guilty)).rejects.toMatchObject({ name: 'WorkerDiedError' });
  writeFileSync(until, '');
  // Either version may run them: this third crash in a row can roll the deployment back.
  const ended = await client.waitAll([started, unstarted]);
  expect(ended.map(({ state }) => state)).toEqual(['TASK_FINISHED', 'TASK_FINISHED']);
  expect([started, unstarted].map(countStarts)).toEqual([2, 1]);
});

test('a worker that cannot start, or is refused, says why', async () => {
  const causes = {
    'broken.ts': /broken\.ts:1.*SyntaxError/s,
    'functions.ts': /the function "\w+" belongs to the service jobs/,
  };
  const check = async ([file, cause]: [string, RegExp], index: number) => {
    const name = `refused-${index}`;
    await apply(name, { functions: [file], restart: 'never' });
    const findFailure = async () => (await getStatus(name)).deployment.failure;
    const { taskId } = await vi.waitUntil(findFailure, PATIENCE);
    // `service apply` prints this output.
    expect(await client.output(taskId!, { stream: 'stderr' })).toMatch(cause);
  };
  await Promise.all(Object.entries(causes).map(check));
});
