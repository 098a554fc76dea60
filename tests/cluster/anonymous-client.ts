/**
 * Tries each port of a cluster without credentials, and prints the outcomes. It is a program, so
 * that a test can run it as another account. Argument: the cluster's port offset.
 */
import { type ConnectionOptions, connect, type NatsError } from 'nats';
import { getData, type Request, reconfig } from '../zookeeper/wire/requests.ts';
import { ZooKeeperClient } from './zookeeper-client.ts';

const offset = Number(process.argv[2]);
const TIMEOUT_MS = 30_000;

async function submit(login: ConnectionOptions = {}): Promise<string> {
  try {
    const nats = await connect({ servers: `127.0.0.1:${4222 + offset}`, ...login });
    const task = JSON.stringify({ name: 'who', command: 'id -un' });
    const reply = nats.request('mz.task.submit', task, { timeout: TIMEOUT_MS });
    return (await reply.finally(() => nats.close())).string();
  } catch (error) {
    return (error as NatsError).code;
  }
}

async function post(port: number, path: string, call: object): Promise<number> {
  const response = await fetch(`http://127.0.0.1:${port + offset}${path}`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(call),
  });
  await response.body?.cancel();
  return response.status;
}

console.log(`NATS: ${await submit()}`);
console.log(`NATS as anonymous: ${await submit({ user: 'anonymous', pass: 'anonymous' })}`);

const subscription = {
  type: 'SUBSCRIBE',
  subscribe: { framework_info: { user: 'root', name: 'who' } },
};
console.log(`scheduler API: ${await post(5050, '/api/v1/scheduler', subscription)}`);
console.log(`operator API: ${await post(5050, '/api/v1', { type: 'GET_STATE' })}`);
console.log(`agent API: ${await post(5051, '/api/v1', { type: 'GET_CONTAINERS' })}`);

/** A refusal closes the connection, so each request gets its own. */
async function askZooKeeper(request: Request): Promise<number> {
  const client = new ZooKeeperClient([{ host: '127.0.0.1', port: 2181 + offset }], 0, TIMEOUT_MS);
  return (await client.request(request).finally(() => client.disconnect())).error;
}

console.log(`ZooKeeper read: ${await askZooKeeper(getData('/'))}`);
console.log(`ZooKeeper reconfig: ${await askZooKeeper(reconfig({}))}`);
