/** Task requests that are published while the leading master fails all run, each once. */
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { headers, type NatsConnection } from 'nats';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { longTimeout, pause, requestJson, startCluster, type TestCluster } from './harness.ts';
import { Publisher } from './publisher.ts';

const WAIT_MS = 60_000;
let cluster: TestCluster;
let client: NatsConnection;

beforeAll(async () => {
  cluster = await startCluster({ coords: 1, agents: 1, relays: 'masters' });
  client = await cluster.client();
}, 120_000);
afterAll(() => cluster.stop());

async function waitForStandby(): Promise<void> {
  const list = () => requestJson(client, 'mz.znode.children', { path: '/mesos' });
  while (((await list()).children as string[]).length < 2) await pause(50);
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
    await waitForStandby();
    const tasks = await publisher.waitForTasks(WAIT_MS);
    expect(tasks).toHaveLength(100);
    const runs = readFileSync(file, 'utf8').trim().split('\n');
    expect(runs.sort()).toEqual(tasks.map(({ taskId }) => taskId).sort());
  },
  180_000,
);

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
