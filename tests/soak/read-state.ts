/** `read-state.ts ZOOKEEPER_PORT`: prints the `ClusterState` as this host's servers report it. */
import { promisify } from 'node:util';
import zookeeper from 'node-zookeeper-client';
import { connectCluster } from '#runtime/nats/client-connection.ts';
import type { ClusterState } from './checks.ts';

const TIMEOUT_MS = 30_000;

const client = zookeeper.createClient(`127.0.0.1:${process.argv[2]}`);
client.connect();
// After its own write, a session reads all earlier ones.
const path = await promisify(client.create.bind(client))(
  '/reader-',
  Buffer.of(),
  zookeeper.CreateMode.EPHEMERAL_SEQUENTIAL,
);
const { czxid } = await promisify(client.exists.bind(client))(path);
const znodes = await promisify(client.getChildren.bind(client))('/writes');
client.close();

const connection = await connectCluster(
  { url: 'nats://127.0.0.1:4222', cluster: 'mz' },
  undefined,
  { timeoutMs: TIMEOUT_MS },
);
const result: ClusterState = { nextToken: Number(czxid.readBigInt64BE()), znodes, tasks: {} };
let after: string | undefined;
do {
  const { tasks } = await connection.call(
    'task.list',
    { after, limit: 200 },
    { deadlineMs: TIMEOUT_MS, retryTimeoutMs: 2 * TIMEOUT_MS },
  );
  for (const { taskId, state, attempts, reason, message } of tasks)
    result.tasks[taskId] = {
      state,
      attempts,
      ...(state !== 'TASK_FINISHED' && { reason, message }),
    };
  after = tasks.at(-1)?.taskId;
} while (after !== undefined);
process.stdout.write(JSON.stringify(result), () => process.exit());
