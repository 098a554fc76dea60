/**
 * `client.ts DIRECTORY ZOOKEEPER_PORT`: the workloads of one host. They use only that host's servers,
 * so a partition has clients on both sides. They stop submitting when DIRECTORY/stop exists.
 */
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';
import zookeeper from 'node-zookeeper-client';
import { createRecipes, openSession } from '#runtime/framework.ts';
import { connectCluster } from '#runtime/nats/client-connection.ts';
import { placeOrder } from '../services/stack/example.ts';
import { Journal, type Workload } from './journal.ts';

const SESSION_TIMEOUT_MS = 10_000;
const REQUEST_TIMEOUT_MS = 30_000;
const SHOP_URL = 'http://127.0.0.1:8710';
const JOB_SECONDS = 0.5;

const [directory, zookeeperPort] = process.argv.slice(2) as [string, string];
const host = hostname();
const journal = new Journal(directory);
const connection = await connectCluster(
  { url: 'nats://127.0.0.1:4222', cluster: 'mz' },
  undefined,
  {
    timeoutMs: REQUEST_TIMEOUT_MS,
  },
);
const session = await openSession(connection.ports, {
  cluster: 'mz',
  timeoutMs: SESSION_TIMEOUT_MS,
  deadlineMs: REQUEST_TIMEOUT_MS,
  reopen: true,
});
const lock = createRecipes(connection.ports, session).lock('/lock');
let zookeeperClient = connectZooKeeper();
let failWrite: ((error: Error) => void) | undefined;
let submitted = 0;

function connectZooKeeper() {
  const client = zookeeper.createClient(`127.0.0.1:${zookeeperPort}`, {
    sessionTimeout: SESSION_TIMEOUT_MS,
  });
  client.once('expired', () => {
    failWrite?.(new Error('the session has expired'));
    zookeeperClient = connectZooKeeper();
  });
  client.connect();
  return client;
}

async function write(count: number): Promise<void> {
  const client = zookeeperClient;
  const name = `${host}-${count}`;
  // The padding makes the coords take a snapshot in the first minute, and then every six minutes.
  const padding = randomBytes(count <= 30 ? 800_000 : 32_000);
  const written = Promise.all([
    promisify(client.setData.bind(client))('/padding', padding),
    promisify(client.create.bind(client))(
      `/writes/${name}`,
      Buffer.of(),
      zookeeper.CreateMode.PERSISTENT,
    ).then(() => journal.append('write', { host, name })),
  ]);
  // The library has no request timeout, and never answers requests that were queued at an expiry.
  await new Promise((resolve, reject) => {
    failWrite = reject;
    written.then(resolve, reject);
    setTimeout(reject, REQUEST_TIMEOUT_MS, new Error('no reply'));
  });
}

/** After a failure, the next call repeats the request with the same idempotency key. */
async function submit(): Promise<void> {
  const key = `${host}-${submitted}`;
  const mayRetry = submitted % 2 === 0;
  const line = `{"kind":"run","atMs":%s,"key":"${key}","taskId":"%s","attemptId":"%s"}\\n`;
  const record = `printf '${line}' $(date +%s%3N) $MESOZOO_TASK_ID $MESOZOO_ATTEMPT_ID`;
  const { taskId } = await connection.call(
    'task.submit',
    {
      name: key,
      idempotencyKey: key,
      command: `${record} >> ${journal.file} && echo ${key} && sleep ${[0, 0, 1, 3, 15][submitted % 5]}`,
      resources: { cpus: 0.1, mem: 16 },
      ...(mayRetry ? { retry: { attempts: 50, delaySeconds: 5 } } : { requeue: false }),
    },
    { retryTimeoutMs: REQUEST_TIMEOUT_MS },
  );
  journal.append('task', { host, key, taskId, mayRetry });
  submitted += 1;
}

async function holdLock(): Promise<void> {
  // Unlike `performance.now`, this clock has the same origin in all processes.
  const readClockMs = () => Number(process.hrtime.bigint()) / 1e6;
  const lease = await lock.acquire();
  const fromMs = readClockMs();
  let toMs: number | undefined;
  // The work ends with a write, so a holder that is cut off holds on for as long as it is allowed to.
  let isDone = false;
  pause(500)
    .then(() => session.request('set', { path: '/lock', data: host }))
    .then(
      () => (isDone = true),
      () => pause(REQUEST_TIMEOUT_MS).then(() => (isDone = true)),
    );
  for (let nowMs = fromMs; !isDone && lease.isHeld(); nowMs = readClockMs()) {
    toMs = nowMs;
    await pause(50);
  }
  if (toMs !== undefined) journal.append('lock', { host, token: lease.token, fromMs, toMs });
  await lease.release();
}

async function callService(count: number): Promise<void> {
  const path = `/${host}-${count}`;
  const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
  const response = await fetch(`http://127.0.0.1:8080${path}`, { signal });
  const body = await response.text();
  if (body !== path) throw new Error(`${response.status} ${body}`);
  journal.append('response', { host });
}

async function order(count: number): Promise<void> {
  const id = `${host}-${count}`;
  const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
  const failure = await placeOrder(SHOP_URL, id, JOB_SECONDS, signal);
  if (failure !== undefined) throw new Error(failure.split('\n')[0]);
  journal.append('order', { host, id });
}

async function repeat(workload: Workload, pauseMs: number, run: (count: number) => Promise<void>) {
  for (let count = 1; !existsSync(join(directory, 'stop')); count++) {
    await run(count).catch((error) =>
      journal.append('error', { host, workload, message: `${error} ${error.cause ?? ''}`.trim() }),
    );
    await pause(pauseMs);
  }
}

await Promise.all([
  repeat('write', 500, write),
  repeat('task', 2000, submit),
  repeat('lock', 100, holdLock),
  repeat('response', 500, callService),
  repeat('order', 2000, order),
]);
process.exit();
