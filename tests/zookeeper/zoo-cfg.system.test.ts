/**
 * Tests a real coord with a zoo.cfg: connection limits, the listen address, container cleanup and
 * required authentication.
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { longTimeout, startCluster, type TestCluster } from '../cluster/harness.ts';
import { openSession } from './session.ts';
import { WireConnection } from './wire/connection.ts';
import { auth, create, createContainer, exists, getData, remove } from './wire/requests.ts';

const HOST = '127.0.0.2';
const CONNECTIONS_MAX = 3;
const NO_NODE = -101;

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster({
    coords: 1,
    masters: 1,
    agents: 0,
    zooCfg: [
      ...['clientPort=26810', `clientPortAddress=${HOST}`, 'admin.enableServer=false'],
      ...[
        `maxClientCnxns=${CONNECTIONS_MAX}`,
        'skipACL=yes',
        'znode.container.checkIntervalMs=200',
        'znode.container.maxNeverUsedIntervalMs=2000',
      ],
      ...['enforce.auth.enabled=true', 'enforce.auth.schemes=digest'],
      'DigestAuthenticationProvider.digestAlg=SHA-256',
    ].join('\n'),
  });
}, 60_000);
afterAll(() => cluster.stop());

const address = () => ({ host: HOST, port: cluster.memberPorts[0]?.client as number });

describe('a zoo.cfg', () => {
  it('can require authentication and skip ACL checks', async () => {
    const anonymous = await openSession(address());
    expect(await anonymous.request(exists('/'))).toMatchObject({ error: -124 });
    const ann = await openSession(address());
    expect(await ann.request(auth('digest', 'ann:secret'))).toMatchObject({ error: 0 });
    const acl = [{ perms: 31, scheme: 'digest', id: 'eve:hash' }];
    expect(await ann.request(create('/of-eve', { acl }))).toMatchObject({ error: 0 });
    expect(await ann.request(getData('/of-eve'))).toMatchObject({ error: 0 });
    ann.drop();
  });

  it('sets when emptied and never-used containers are deleted', async () => {
    const session = await openSession(address());
    await session.request(auth('digest', 'ann:secret'));
    for (const path of ['/container', '/unused', '/used'])
      await session.request(createContainer(path, { flags: 4 }));
    await session.request(create('/used/child'));
    await session.request(create('/container/child'));
    await session.request(remove('/container/child'));
    const getExistsError = async (path: string) => (await session.request(exists(path))).error;
    const client = await cluster.client();
    const overNats = { path: '/unused-too', container: true };
    const created = await client.request('mz.znode.create', JSON.stringify(overNats), longTimeout);
    expect(created.json()).toMatchObject({ path: '/unused-too' });
    for (const path of ['/container', '/unused', '/unused-too'])
      await expect.poll(() => getExistsError(path), { timeout: 10_000 }).toBe(NO_NODE);
    expect(await getExistsError('/used')).toBe(0);
    session.drop();
  });

  it('sets the client address and the connection limit', async () => {
    await expect(WireConnection.open(cluster.zookeeperAddresses[0]!)).rejects.toThrow();
    const open: WireConnection[] = [];
    for (;;) {
      const connection = await WireConnection.open(address());
      connection.sendConnectRequest();
      if ((await connection.next(10_000)).kind === 'closed') break;
      open.push(connection);
      expect(open.length).toBeLessThanOrEqual(CONNECTIONS_MAX);
    }
    expect(open.length).toBeGreaterThan(0);
    for (const connection of open) connection.drop();
  });
});
