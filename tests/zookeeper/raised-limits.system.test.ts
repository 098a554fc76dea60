/** Tests three real coords whose zoo.cfg raises `jute.maxbuffer` and `maxSessionTimeout`. */
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { startCluster, type TestCluster } from '../cluster/harness.ts';
import { type Address, WireConnection } from './wire/connection.ts';
import { multi } from './wire/multi.ts';
import { create, getChildren, getData, type Request, sync } from './wire/requests.ts';

const EPHEMERAL = 1;
const REPLY_TIMEOUT_MS = 60_000;

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster({
    masters: 1,
    agents: 0,
    zooCfg: [
      ...['jute.maxbuffer=8388608', 'maxSessionTimeout=120000'],
      ...['4lw.commands.whitelist=*', 'admin.enableServer=false'],
    ].join('\n'),
  });
}, 120_000);
afterAll(() => cluster.stop());

/** Opens a session of 90 s, and returns the replies. A restarted coord may refuse at first. */
async function sendRequests(address: Address, ...requests: readonly Request[]) {
  let connection!: WireConnection;
  const open = async () => {
    connection = await WireConnection.open(address);
    connection.sendConnectRequest({ timeoutMs: 90_000 });
    return connection.next(REPLY_TIMEOUT_MS);
  };
  await expect
    .poll(open, { timeout: REPLY_TIMEOUT_MS })
    .toMatchObject({ welcome: { timeoutMs: 90_000 } });
  connection.send(...requests);
  const replies = await connection.take(requests.length, REPLY_TIMEOUT_MS);
  connection.drop();
  return replies.map((reply) => (reply.kind === 'reply' && reply.error === 0 ? reply.body : reply));
}

it('a large multi and a large znode reach every member, and survive a crash of all', async () => {
  const data = '0123456789'.repeat(800_000);
  const small = Array.from({ length: 20 }, (_, index) =>
    create(`/q/${index}`, { data: data.slice(0, 100_000), flags: EPHEMERAL }),
  );
  const [first] = cluster.zookeeperAddresses;
  expect(
    await sendRequests(first!, create('/q'), multi(...small), create('/large', { data })),
  ).toMatchObject([{ path: '/q' }, { results: { length: 20 } }, { path: '/large' }]);
  await cluster.crashAndRestart();
  for (const address of cluster.zookeeperAddresses) {
    const [, listed, read] = await sendRequests(
      address,
      sync('/'),
      getChildren('/q'),
      getData('/large'),
    );
    expect(listed).toMatchObject({ children: { length: 20 } });
    expect((read as { data: string }).data === data).toBe(true);
  }
}, 240_000);

it('a long dump arrives whole at a client that has shut down its side, as nc does', async () => {
  const [first] = cluster.zookeeperAddresses;
  const creates = Array.from({ length: 30_000 }, (_, index) =>
    create(`/e/${index}`, { flags: EPHEMERAL }),
  );
  await sendRequests(first!, create('/e'), multi(...creates));
  const dump = await text(connect(first!).end('dump\n'));
  expect(dump.match(/^\t\/e\//gm)).toHaveLength(creates.length);
}, 120_000);
