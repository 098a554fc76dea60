/**
 * Tests requests as large as ZooKeeper's default jute.maxbuffer allows, on three members:
 * replication, reads from each member, a leader change, and a crash of all processes.
 */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { pause, startCluster, type TestCluster } from '../cluster/harness.ts';
import { type Address, type Incoming, WireConnection } from './wire/connection.ts';
import { multi } from './wire/multi.ts';
import {
  check,
  create,
  exists,
  getChildren,
  getData,
  type Request,
  setData,
  sync,
} from './wire/requests.ts';

const FRAME_BYTES_MAX = 0xfffff;
/** The xid and opcode that precede the body. */
const HEADER_BYTES = 8;
const REPLY_TIMEOUT_MS = 30_000;

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster({ masters: 1, agents: 0 });
}, 60_000);
afterAll(() => cluster.stop());

/**
 * Retries until the member accepts a session. A restarted member does so only once it knows the
 * leader.
 */
async function connectWithRetry(address: Address): Promise<WireConnection> {
  for (;;) {
    const connection = await WireConnection.open(address).catch(() => undefined);
    connection?.sendConnectRequest();
    const first = await connection?.next(REPLY_TIMEOUT_MS);
    if (connection !== undefined && first?.kind === 'welcome') return connection;
    await pause(100);
  }
}

/** Pipelines the requests on a new session, and returns their replies. */
async function sendRequests(
  address: Address,
  ...requests: readonly Request[]
): Promise<Incoming[]> {
  const connection = await connectWithRetry(address);
  connection.send(...requests);
  const replies = await connection.take(requests.length, REPLY_TIMEOUT_MS);
  connection.drop();
  return replies;
}

/** Pads a request to exactly the maximum frame size. */
function padToFrameLimit(request: (data: string) => Request, letter: string): Request {
  const overhead = HEADER_BYTES + request('').body.length;
  return request(letter.repeat(FRAME_BYTES_MAX - overhead));
}

const paths = Array.from({ length: 8 }, (_, index) => `/large-${index}`);
const success = { kind: 'reply', error: 0 };

it('data of the maximum size is readable from every member, also after crashes', async () => {
  const [first] = cluster.zookeeperAddresses;
  const creations = paths.map((path) =>
    padToFrameLimit((data) => create(path, { data }), path.slice(-1)),
  );
  for (const reply of await sendRequests(first!, ...creations))
    expect(reply).toMatchObject(success);
  const changes = paths.map((path) =>
    padToFrameLimit((data) => setData(path, data), path.slice(-1)),
  );
  for (const reply of await sendRequests(first!, ...changes)) expect(reply).toMatchObject(success);

  const expectDataOnAllMembers = async () => {
    for (const address of cluster.zookeeperAddresses) {
      const reads = paths.flatMap((path): Request[] => [sync(path), getData(path)]);
      const replies = await sendRequests(address, ...reads);
      expect(replies.at(-1)?.kind).toBe('reply');
      paths.forEach((path, index) => {
        const { body } = replies[2 * index + 1] as Extract<Incoming, { kind: 'reply' }>;
        const { data } = body as { data: string };
        // Compare length and characters, so that a failure does not print a megabyte.
        expect(data.length).toBe((changes[index]!.fields.data as string).length);
        expect(new Set(data)).toEqual(new Set(path.slice(-1)));
      });
    }
  };
  await expectDataOnAllMembers();

  cluster.signal(await cluster.leadingCoord(), 'SIGKILL');
  await cluster.waitUntilHealthy();
  await expectDataOnAllMembers();
  for (const reply of await sendRequests(first!, ...changes)) expect(reply).toMatchObject(success);

  await cluster.crashAndRestart();
  await expectDataOnAllMembers();
}, 180_000);

it('a frame one byte too long closes its connection, and affects no other', async () => {
  const [first] = cluster.zookeeperAddresses;
  const { fields } = padToFrameLimit((data) => create('/too-large', { data }), 'x');
  const data = `${fields.data as string}x`;
  expect(await sendRequests(first!, create('/too-large', { data }))).toEqual([{ kind: 'closed' }]);
  expect(await sendRequests(first!, exists('/too-large'))).toMatchObject([
    { kind: 'reply', error: -101 },
  ]);
}, 60_000);

it('a multi may have as many operations as fit in a frame', async () => {
  const [first, second] = cluster.zookeeperAddresses;
  const children = Array.from({ length: 10_000 }, (_, index) => create(`/many/${index}`));
  const checks = Array.from({ length: 40_000 }, () => check('/many', 0));
  const replies = await sendRequests(first!, create('/many'), multi(...children), multi(...checks));
  for (const reply of replies) expect(reply).toMatchObject(success);
  const { body } = replies[1] as Extract<Incoming, { kind: 'reply' }>;
  const { results } = body as { results: readonly object[] };
  expect(results.at(-1)).toEqual({ type: 1, reply: { path: '/many/9999' } });
  const [, listed] = await sendRequests(second!, sync('/'), getChildren('/many'));
  expect(listed).toMatchObject({ ...success, body: { children: { length: 10_000 } } });
}, 60_000);
