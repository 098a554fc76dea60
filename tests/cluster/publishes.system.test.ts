/**
 * The contract of task requests that are published while masters fail
 * (docs/design/tasks.md#requests-during-a-failover).
 */
import { randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { headers, type NatsConnection } from 'nats';
import { afterAll, beforeAll, expect, it } from 'vitest';
import {
  longTimeout,
  pause,
  RETRY_TIMEOUT_MS,
  requestJson,
  startCluster,
  type TestCluster,
} from './harness.ts';
import { Publisher } from './publisher.ts';

const WAIT_MS = 60_000;
let cluster: TestCluster;
let client: NatsConnection;

beforeAll(async () => {
  cluster = await startCluster({ coords: 1, agents: 1, relays: 'masters' });
  client = await cluster.client();
}, 120_000);
afterAll(() => cluster.stop());

async function countCandidates(): Promise<number> {
  const { children } = await requestJson(client, 'mz.znode.children', { path: '/mesos' });
  return (children as string[]).length;
}

async function waitForStandby(): Promise<void> {
  while ((await countCandidates()) < 2) await pause(50);
  // A candidate listens only after a few reads, which take fewer round trips than a task.
  const warmUp = new Publisher(client, `warm-up-${randomUUID()}`, 'true');
  await warmUp.publishWhile(() => warmUp.published < 3);
  await warmUp.waitForTasks(WAIT_MS);
}

async function waitUntilDeposed(leader: string): Promise<void> {
  while ((await cluster.leadingMaster()) === leader) await pause(50);
}

const getRelay = (master: string) => cluster.relays[Number(master.at(-1)) - 1]!;

/** Each function injects its fault at once, and resolves when it has healed it. */
const faults: Record<string, (leader: string) => Promise<void>> = {
  killed: async (leader) => cluster.signal(leader, 'SIGKILL'),
  frozen: async (leader) => {
    cluster.signal(leader, 'SIGSTOP');
    await waitUntilDeposed(leader);
    cluster.signal(leader, 'SIGCONT');
  },
  stopped: async (leader) => cluster.signal(leader, 'SIGTERM'),
  'cut off': async (leader) => {
    getRelay(leader).pauseTraffic();
    await waitUntilDeposed(leader);
    getRelay(leader).heal();
  },
  'disconnected for a moment': async (leader) => {
    getRelay(leader).disconnect();
    await pause(600);
    getRelay(leader).heal();
  },
};

it.each(Object.keys(faults))(
  '100 equal publishes are 100 runs, and a request is answered, if the leader is %s',
  async (fault) => {
    const name = fault.replaceAll(' ', '-');
    const file = join(cluster.directory, name);
    const publisher = new Publisher(client, name, `echo $MESOZOO_TASK_ID >> ${file}`);
    await waitForStandby();
    await publisher.publishWhile(() => publisher.published < 20);
    await publisher.waitForTasks(WAIT_MS);
    const healed = faults[fault]!(await cluster.leadingMaster());
    const [answer] = await Promise.all([
      pause(50).then(() =>
        requestJson(client, 'mz.task.submit', { name: 'asked', command: 'true' }),
      ),
      publisher.publishWhile(() => publisher.published < 100),
      healed,
    ]);
    expect(answer).toMatchObject({ taskId: expect.stringMatching(/^asked-/) });
    while ((await countCandidates()) < 2) await pause(50);
    const tasks = await publisher.waitForTasks(WAIT_MS);
    expect(tasks).toHaveLength(100);
    const runs = readFileSync(file, 'utf8').trim().split('\n');
    expect(runs.sort()).toEqual(tasks.map(({ taskId }) => taskId).sort());
  },
  180_000,
);

it('holds equal publishes whose flow began before the standby, and loses none', async () => {
  const leader = await cluster.leadingMaster();
  const standby = leader === 'master-1' ? 'master-2' : 'master-1';
  const older = new Publisher(client, 'older', 'true');
  const newer = new Publisher(client, 'newer', 'true');
  await cluster.kill(standby);
  await older.publishWhile(() => older.published < 5);
  while ((await countCandidates()) > 1) await pause(50);
  let isListening = false;
  const publishing = older.publishWhile(() => !isListening);
  cluster.start(standby);
  await waitForStandby();
  isListening = true;
  await publishing;
  // The standby then has an unmatched receipt for each request that it has missed.
  while ((await older.listTasks()).length < older.published) await pause(50);
  cluster.signal(leader, 'SIGKILL');
  await Promise.all([older, newer].map((each) => each.publishWhile(() => newer.published < 10)));
  expect(await newer.waitForTasks(WAIT_MS)).toHaveLength(10);
  const countTasks = async () => (await older.listTasks()).length;
  await expect.poll(countTasks, { timeout: WAIT_MS }).toBeGreaterThanOrEqual(older.published);
  const tasks = await older.listTasks();
  const held = tasks.filter(({ holdCause }) => holdCause === 'repeat');
  expect(held.length).toBeGreaterThanOrEqual(5);
  expect(tasks.length - held.length).toBeLessThanOrEqual(older.published);
  const release = { do: 'release', cause: 'repeat' };
  expect(await requestJson(client, 'mz.task.bulk', release)).toMatchObject({ count: held.length });
  const states = (await older.waitForTasks(WAIT_MS)).map(({ state }) => state);
  expect(states).toEqual(Array(tasks.length).fill('TASK_FINISHED'));
}, 180_000);

it('creates one task for each key that is repeated until it is answered, if all masters are killed', async () => {
  const submit = async (idempotencyKey: string) => {
    const request = { name: 'repeated', command: 'true', idempotencyKey };
    for (; ; await pause(100)) {
      const reply = await requestJson(client, 'mz.task.submit', request, RETRY_TIMEOUT_MS).catch(
        () => undefined,
      );
      if (reply?.taskId !== undefined) return reply.taskId;
    }
  };
  const keys = Array.from({ length: 10 }, (_, at) => `repeated-${at}`);
  const masters = ['master-1', 'master-2'];
  await waitForStandby();
  const first = await submit(keys[0]!);
  const answers = Promise.all(keys.map(submit));
  await Promise.all(masters.map((master) => cluster.kill(master)));
  for (const master of masters) cluster.start(master);
  expect(await Promise.all(keys.map(submit))).toEqual(await answers);
  expect(await answers).toContain(first);
  expect((await requestJson(client, 'mz.task.list', { name: 'repeated' })).tasks).toHaveLength(10);
}, 180_000);

it('takes Nats-Msg-Id as the idempotency key, and survives headers that are not valid', async () => {
  const body = JSON.stringify({ name: 'keyed', command: 'true' });
  const invalid = 'NATS/1.0\r\nnot valid\u0001: x\r\n\r\n';
  const socket = connect(Number(new URL(cluster.natsUrl).port), '127.0.0.1');
  socket.write(
    `CONNECT {"headers":true,"verbose":false}\r\nHPUB mz.task.submit ${invalid.length} ${invalid.length + body.length}\r\n${invalid}${body}\r\nPING\r\n`,
  );
  for await (const chunk of socket) if (String(chunk).includes('PONG')) break;
  const withId = headers();
  withId.set('Nats-Msg-Id', 'one');
  const submit = async () => {
    const reply = await client.request('mz.task.submit', body, { ...longTimeout, headers: withId });
    return reply.json<{ taskId: string }>().taskId;
  };
  expect(await submit()).toBe(await submit());
  expect((await requestJson(client, 'mz.task.list', { name: 'keyed' })).tasks).toHaveLength(2);
}, 60_000);
