/** Spark 3.5 and 4 with one jar, on three agents that each have room for one executor. */
import { execFile } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { NatsConnection } from 'nats';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { longMasterSessionEnv, startCluster, type TestCluster } from '../../cluster/harness.ts';
import { reservePort } from '../../support/nats-server.ts';
import { ensureSpark, SPARK_3, SPARK_4 } from './distribution.ts';
import { launcher, SUMS, startDriver } from './driver.ts';

const hostnames = ['127.0.0.1', '127.0.0.2', '127.0.0.3'];
let cluster: TestCluster;
let client: NatsConnection;

beforeEach(async () => {
  const env = {
    ...longMasterSessionEnv,
    MESOZOO_CPUS: '1',
    MESOZOO_MEM: '2048',
    MESOZOO_GPUS: '1',
  };
  cluster = await startCluster({ coords: 1, env, hostnames, http: true });
  client = await cluster.client();
});
afterEach(() => cluster.stop());

const poll = <Value>(read: () => Value) => expect.poll(read, { timeout: 150_000, interval: 500 });
const mesozoo = (...args: string[]) =>
  promisify(execFile)(process.execPath, [launcher, '--nats', cluster.natsUrl, ...args]);
const submit = async (version: string, ...options: string[]) =>
  startDriver({ ...(await ensureSpark(version)), MESOZOO_NATS: cluster.natsUrl }, ...options);
const request = async <Reply>(name: string, body: object) =>
  (
    await client.request(`mz.task.${name}`, JSON.stringify(body), { timeout: 30_000 })
  ).json<Reply>();
const getTask = (taskId: string) => request<TaskView>('get', { taskId });
const listTasks = async (name: string) =>
  (await request<{ tasks: TaskView[] }>('list', { name, order: 'oldest' })).tasks;
const listLiveStates = async (name: string) =>
  (await listTasks(name)).filter((task) => task.endedAtMs === undefined).map(({ state }) => state);

/** Starts a shuffle, and resolves when this many executors are in its reduce stage. */
async function pauseShuffle(driver: ReturnType<typeof startDriver>, executors: number) {
  const gate = mkdtempSync(join(cluster.directory, 'gate-'));
  const result = driver.call('shuffle', gate).catch((error) => error);
  await poll(() => readdirSync(gate)).toHaveLength(executors);
  return {
    taskIds: readdirSync(gate),
    resume() {
      writeFileSync(join(gate, 'open'), '');
      return result;
    },
  };
}

describe.each([SPARK_3, SPARK_4])('Spark %s', (version) => {
  test('a shuffle survives the loss of an executor, an agent and the leading master', async () => {
    const driver = await submit(version, '--num-executors', '2');
    const application = await driver.start();
    await poll(() => driver.call('count_executors')).toBe(2);
    const { taskIds, resume } = await pauseShuffle(driver, 2);
    const { hostname } = (await getTask(taskIds[1]!)).attempt!;
    await request('signal', { taskId: taskIds[0], signal: 'SIGKILL' });
    await cluster.kill(await cluster.leadingMaster());
    const agent = `agent-${hostnames.indexOf(hostname) + 1}`;
    await cluster.kill(agent);
    await poll(async () => (await listTasks(application))[2]?.state).toBe('TASK_RUNNING');
    expect(await resume()).toEqual(SUMS);
    // The executor of the killed agent kept working, and the other was replaced exactly once.
    expect(await listTasks(application)).toHaveLength(3);
    expect(driver.readLog()).not.toContain('failed to start');
    cluster.start(agent);
    await cluster.waitUntilHealthy();
  });

  test('dynamic allocation follows profiles and preferred hosts, and returns to zero', async () => {
    const driver = await submit(version);
    const application = await driver.start({
      'spark.dynamicAllocation.enabled': 'true',
      'spark.dynamicAllocation.executorIdleTimeout': '3s',
      // Makes Spark call doKillExecutors, whose signature differs between the versions.
      'spark.decommission.enabled': 'false',
    });
    expect(await listTasks(application)).toEqual([]);
    expect(await driver.call('count_on_host', hostnames[1])).toBe(1);
    expect((await listTasks(application))[0]).toMatchObject({
      request: { constraints: [{ equals: hostnames[1] }] },
      attempt: { hostname: hostnames[1] },
    });
    const [addresses, taskId] = await driver.call<[string[], string]>('use_gpu');
    expect(addresses).toEqual(['0']);
    expect((await getTask(taskId)).request.resources).toMatchObject({ gpus: 1, mem: 1100 });
    await poll(() => listLiveStates(application)).toEqual([]);
  });
});

test('a drain lets running tasks finish, and a killed driver leaves nothing behind', async () => {
  const driver = await submit(SPARK_4, '--num-executors', '1');
  const application = await driver.start({ 'spark.task.maxFailures': '1' });
  const { taskIds, resume } = await pauseShuffle(driver, 1);
  await mesozoo('agent', 'drain', (await getTask(taskIds[0]!)).attempt!.agentId, '--within', '1s');
  await poll(driver.readLog).toMatch(/Decommission executors: 1/);
  expect(await resume()).toEqual(SUMS);

  await driver.call('context._jsc.sc().requestExecutors', 3);
  await poll(driver.readLog).toMatch(/Executor \d is waiting: no agent has enough free/);
  driver.kill();
  await poll(() => listLiveStates(application)).toEqual([]);
});

test('two applications share by their guarantees, and preemption fails no Spark task', async () => {
  await mesozoo('policy', 'capacity');
  await mesozoo('role', 'set', 'a', '--guarantee', 'cpus=2');
  await mesozoo('role', 'set', 'b', '--guarantee', 'cpus=1');
  const first = await submit(SPARK_3, '--num-executors', '3', '--queue', 'a');
  const second = await submit(SPARK_4, '--num-executors', '3', '--queue', 'b');
  const ids = [
    await first.start({ 'spark.task.maxFailures': '1', 'spark.mesozoo.executor.grace': '1s' }),
  ];
  const { resume } = await pauseShuffle(first, 3);
  ids.push(await second.start({ 'spark.scheduler.minRegisteredResourcesRatio': '0.3' }));
  expect(await second.call('shuffle')).toEqual(SUMS);
  expect(await resume()).toEqual(SUMS);
  expect(await listLiveStates(ids[0]!)).toEqual(['TASK_RUNNING', 'TASK_RUNNING', 'TASK_QUEUED']);
  expect(await listLiveStates(ids[1]!)).toEqual(['TASK_RUNNING', 'TASK_QUEUED', 'TASK_QUEUED']);
});

test('mistakes end in errors that name them', async () => {
  // A new leader calls no request too large while a larger agent may still register.
  const tooLarge = {
    name: 'large',
    command: 'true',
    resources: { mem: 10_137 },
    gang: { ranks: 1 },
  };
  await poll(() => request('plan', tooLarge)).toMatchObject({ never: true });
  const driver = await submit(SPARK_4, '--num-executors', '1');
  for (const [name, value, message] of [
    ['spark.master', 'spark+mesozoo://host', /must be spark\+mesozoo:\/\/HOST:PORT/],
    ['spark.master', `spark+mesozoo://127.0.0.1:${await reservePort()}`, /Cannot connect/],
    ['spark.executor.memory', '9g', /No agent can run an executor with .*mem=10137/],
    ['spark.mesozoo.queue', 'a b', /queue/],
    ['spark.cores.max', '0', /spark.cores.max is below spark.executor.cores/],
    ['spark.task.cpus', '2', /spark.executor.cores is below spark.task.cpus/],
    ['spark.mesozoo.executor.home', '/missing', /Executors fail to start.*mesozoo logs \d/],
  ] as const)
    await expect(driver.start({ [name]: value })).rejects.toThrow(message);
});

test('executors that fail after they have registered stop the application', async () => {
  const driver = await submit(SPARK_3);
  const file = join(cluster.directory, 'input');
  writeFileSync(file, '');
  const application = await driver.start({ 'spark.files': file, 'spark.executor.instances': '0' });
  rmSync(file);
  await driver.call('context._jsc.sc().requestExecutors', 1);
  for (const id of [1, 2, 3, 4])
    await poll(driver.readLog).toContain(`Executor ${id} failed to start`);
  expect(driver.readLog()).toContain('Unable to create executor');
  await poll(driver.readLog).toMatch(/Executors fail to start/);
  expect(await listTasks(application)).toHaveLength(5);
});

test('new executors avoid an excluded host, and failures count up to the set limit', async () => {
  const driver = await submit(SPARK_3, '--num-executors', '1');
  const application = await driver.start({
    'spark.excludeOnFailure.enabled': 'true',
    'spark.excludeOnFailure.task.maxTaskAttemptsPerExecutor': '2',
    'spark.excludeOnFailure.application.maxFailedTasksPerExecutor': '1',
    'spark.excludeOnFailure.application.maxFailedExecutorsPerNode': '1',
    'spark.executor.maxNumFailures': '1',
    'spark.mesozoo.executor.disk': '1g',
  });
  await driver.call('fail_once');
  await poll(() => driver.call('count_excluded_nodes')).toBe(1);
  await driver.call('context._jsc.sc().requestExecutors', 1);
  await poll(async () => (await listTasks(application)).length).toBeGreaterThan(1);
  const [first, second] = await listTasks(application);
  expect(second!.request).toMatchObject({
    constraints: [{ attribute: 'hostname', not: first!.attempt!.hostname }],
    resources: { disk: 1024 },
  });
  await request('signal', { taskId: first!.taskId, signal: 'SIGKILL' });
  await poll(driver.readLog).toMatch(/have reached spark.executor.maxNumFailures/);
  await poll(() => listLiveStates(application)).toEqual([]);
});

test('an executor that exceeds its memory is reported as that', async () => {
  const driver = await submit(SPARK_4, '--num-executors', '1');
  await driver.start({
    'spark.scheduler.minRegisteredResourcesRatio': '0',
    'spark.executor.memory': '512m',
    'spark.executor.memoryOverhead': '1m',
    'spark.executor.extraJavaOptions': '-Xms512m -XX:+AlwaysPreTouch',
  });
  await poll(driver.readLog).toMatch(/exceeding its memory; raise spark.executor.memoryOverhead/);
});
