import { expect, test } from 'vitest';
import { systemAcl } from '#actors/client/system-acl.ts';
import { assessHealth, findUpgradeObstacle } from '#protocol/cluster/health.ts';
import { multi } from '#tests/zookeeper/wire/multi.ts';
import { create, remove, setData } from '#tests/zookeeper/wire/requests.ts';
import {
  Cluster,
  errorCode,
  errorMessage,
  openSessionAt,
  SYSTEM_DIGEST,
} from '../../testing/cluster.ts';
import { connectAs, LOCAL_SECRET } from '../../testing/logins.ts';
import { ZooKeeperClient } from '../../testing/zookeeper-client.ts';
import { znodeStates } from '../../znodes/state-machine.ts';
import type { AccessSettings } from './coord-settings.ts';

const QUOTA_EXCEEDED = -125;
const KIB = 1024;
const VALUE = 'x'.repeat(10 * KIB);

/** Coord 3 is the smallest. */
function setUp(capacityBytes = 100 * KIB) {
  const options = {
    hasGateway: true,
    access: ((member) => ({
      capacityBytes: member === 3 ? capacityBytes : 1e9,
      requiresLogin: false,
    })) as ((member: number) => AccessSettings) | undefined,
  };
  const cluster = new Cluster(options as object).ready();
  cluster.run(1000);
  const send = connectAs(cluster);
  /** Returns how many znodes of 10 KiB fit. */
  const fill = (max = 100) => {
    let count = 0;
    while (count < max && !send('create', { path: '/n', sequential: true, data: VALUE }).error) {
      count += 1;
      cluster.run(20);
    }
    return count;
  };
  const restart = () => {
    for (const { process } of cluster.members) process.crash('process');
    cluster.ready().run(1000);
  };
  return { cluster, options, send, fill, restart };
}

test('the smallest coord limits clients on both APIs, and not the cluster', () => {
  const { cluster, send, fill } = setUp();
  const state = { agents: [], problems: [] };
  const assess = () => assessHealth({ coords: cluster.running(), hasQuorum: true, state });
  send('create', { path: '/a', data: VALUE });
  expect([fill(5), assess().status]).toEqual([5, 'healthy']);
  expect([fill(2), assess().status]).toEqual([2, 'degraded']);
  expect(findUpgradeObstacle(cluster.running(), state)).toBeUndefined();
  expect(fill()).toBe(1);

  const refusal = connectAs(cluster, LOCAL_SECRET)('set', { path: '/a', data: VALUE + VALUE });
  expect([errorCode(refusal), errorMessage(refusal)]).toEqual([
    'QUOTA_EXCEEDED',
    expect.stringContaining('--znode-data-mib'),
  ]);
  const operations = [
    { op: 'check', path: '/a' },
    { op: 'create', path: '/b', data: VALUE },
  ];
  expect(send('multi', { operations }).failures).toMatchObject([null, { code: 'QUOTA_EXCEEDED' }]);
  const zookeeper = new ZooKeeperClient(cluster, cluster.member(1));
  const replies = [
    create('/b', { data: VALUE }),
    setData('/a', VALUE),
    create('/a', { data: VALUE }),
  ].map((one) => zookeeper.send<unknown>(one));
  zookeeper.waitForReplies();
  expect(replies.map(({ error }) => error)).toEqual([QUOTA_EXCEEDED, 0, -110]);
  zookeeper.request(multi(remove('/a'), create('/b', { data: VALUE })));
  expect(send('exists', { path: '/b' }).exists).toBe(true);

  const own = { path: '/own', data: VALUE.repeat(20), acl: systemAcl(SYSTEM_DIGEST) };
  expect(connectAs(cluster, SYSTEM_DIGEST)('create', own).error).toBeUndefined();
  expect(errorCode(send('create', { ...own, path: '/disguised' }))).toBe('NO_AUTH');
  send('delete', { path: '/b' });
  cluster.run(20);
  expect(fill()).toBe(1);
});

test.each([
  ['empty znodes', {}, 400],
  ['ephemeral znodes', { flags: 1 }, 270],
  ['ACLs', { acl: [{ perms: 31, scheme: 'digest', id: `system:${'h'.repeat(500)}` }] }, 120],
])('%s count, also while they are in flight', (_, options, max) => {
  const { cluster } = setUp();
  const zookeeper = new ZooKeeperClient(cluster, cluster.member(1));
  const replies = Array.from({ length: 500 }, (_, at) =>
    zookeeper.send(create(`/${at}`, { data: '', ...options })),
  );
  zookeeper.waitForReplies();
  const created = replies.filter(({ error }) => error === 0).length;
  expect(created).toBeLessThan(max);
  expect(created).toBeGreaterThan(0.8 * max);
  expect(replies.at(-1)!.error).toBe(QUOTA_EXCEEDED);
});

test('a refused write uses up its number, and a retransmission gets its original reply', () => {
  const { cluster, fill } = setUp();
  const client = cluster.client();
  const { sessionId, ownerSubject } = openSessionAt(client, cluster.member(1), {
    numbered: true,
    timeoutMs: 60_000,
  });
  const write = (name: string, number: number, body: object) =>
    client.request(`${ownerSubject}.${name}`, { sessionId, number, ...body });
  const first = { path: '/s', sequential: true, data: VALUE };
  const { path } = write('create', 1, first);
  fill();
  expect(write('create', 1, first)).toMatchObject({ path });
  expect(errorCode(write('create', 2, first))).toBe('QUOTA_EXCEEDED');
  expect(write('delete', 3, { path }).error).toBeUndefined();
});

test('a tree that was larger before the limit gets headroom once, and a written limit replaces it', () => {
  const { cluster, options, send, fill, restart } = setUp();
  const { access } = options;
  // As in release 1.3: no coord has a limit, or has published one.
  options.access = undefined;
  restart();
  for (const id of [1, 2, 3])
    connectAs(cluster, SYSTEM_DIGEST)('delete', { path: `/mesozoo/coord-${id}` });
  cluster.run(1000);
  expect(fill(20)).toBe(20);
  options.access = access;
  restart();
  expect(fill()).toBe(10);
  restart();
  expect(fill()).toBe(0);

  const limitTo = (limitBytes: number) => {
    options.access = (member) => ({ ...access!(member), ...(member === 2 && { limitBytes }) });
    restart();
  };
  limitTo(400 * KIB);
  expect(fill()).toBe(8);
  limitTo(KIB);
  const [name] = (send('children', { path: '/' }).children as string[]).filter((one) =>
    one.startsWith('n'),
  );
  expect(fill()).toBe(0);
  expect(send('set', { path: `/${name}`, data: VALUE }).error).toBeUndefined();
  expect(send('delete', { path: `/${name}` }).error).toBeUndefined();
});

test('the usage after changes and rollbacks equals that of a restored snapshot', () => {
  const { cluster, send } = setUp();
  const acl = [
    { permissions: 31, scheme: 'world', id: 'anyone' },
    { permissions: 1, scheme: 'digest', id: 'system:other' },
  ];
  for (const path of ['/a', '/b', '/c']) send('create', { path, data: path });
  send('acl.set', { path: '/a', acl });
  send('set', { path: '/a', data: VALUE });
  send('delete', { path: '/b' });
  const operations = [
    { op: 'set', path: '/a', data: '' },
    { op: 'delete', path: '/c' },
    { op: 'create', path: '/d', acl },
    { op: 'check', path: '/missing' },
  ];
  send('multi', { operations });
  cluster.waitForAgreement();
  const state = cluster.member(1).process.actor!.tree();
  const reader = state.snapshot(64 * KIB);
  const chunks: Uint8Array[] = [];
  for (let chunk = reader.next(); chunk !== undefined; chunk = reader.next())
    chunks.push(chunk.slice());
  const restored = znodeStates.restore(chunks);
  for (const id of ['', 'system:other'])
    expect(state.countClientBytes(id)).toBe(restored.countClientBytes(id));
});
