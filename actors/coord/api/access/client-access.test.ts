import { describe, expect, test } from 'vitest';
import { systemAcl } from '#actors/client/system-acl.ts';
import { assessHealth } from '#protocol/cluster/health.ts';
import { auth, create, getData, ping } from '#tests/zookeeper/wire/requests.ts';
import {
  Cluster,
  type ClusterOptions,
  errorCode,
  openSessionAt,
  SYSTEM_DIGEST,
} from '../../testing/cluster.ts';
import { connectAs, LOCAL_SECRET, toAuth, writeRecord, writeUser } from '../../testing/logins.ts';
import { ZooKeeperClient } from '../../testing/zookeeper-client.ts';
import { digestIdentity } from './identities.ts';

const NO_AUTH = -102;
const SESSION_REQUIRES_AUTH = -124;
const LOCKED = [{ permissions: 31, scheme: 'digest', id: 'nobody:hash' }];
const OPEN = [{ permissions: 31, scheme: 'world', id: 'anyone' }];

function setUp(options: ClusterOptions = {}) {
  const cluster = new Cluster(Object.assign(options, { hasGateway: true })).ready();
  const connect = (secret?: string, member = 1) => {
    const client = new ZooKeeperClient(cluster, cluster.member(member));
    if (secret !== undefined) client.request(auth('digest', secret));
    return client;
  };
  const [send, system] = [connectAs(cluster), connectAs(cluster, SYSTEM_DIGEST)];
  return { cluster, connect, send, system };
}

describe("a client's ACL", () => {
  test('binds neither the cluster nor an operator, and binds everybody else', () => {
    const { cluster, connect, send } = setUp();
    const [operator, user] = [
      writeUser(cluster, 'ada', { isOperator: true }),
      writeUser(cluster, 'bob'),
    ];
    send('create', { path: '/locked', acl: LOCKED });
    send('acl.set', { path: '/', acl: LOCKED });
    const attempt = (secret: string | undefined) => {
      const as = connectAs(cluster, secret);
      const replies = [
        as('get', { path: '/locked' }),
        as('create', { path: '/new', acl: LOCKED }),
        as('acl.set', { path: '/new', acl: OPEN }),
        as('delete', { path: '/new' }),
      ];
      return [...replies.map(errorCode), connect(secret).request(getData('/locked')).error];
    };
    for (const secret of [SYSTEM_DIGEST, LOCAL_SECRET, operator])
      expect(attempt(secret)).toEqual([undefined, undefined, undefined, undefined, 0]);
    const password = user.split(':')[1];
    for (const secret of [undefined, user, `ada:${password}`, `local:${password}`, 'system:guess'])
      expect(attempt(secret)).toEqual(['NO_AUTH', 'NO_AUTH', 'NO_NODE', 'NO_AUTH', NO_AUTH]);
  });

  test('binds a former operator, also in sessions that are open', () => {
    const { cluster, connect, send } = setUp();
    const secret = writeUser(cluster, 'ada', { isOperator: true });
    send('create', { path: '/locked', acl: LOCKED });
    const [zookeeper, client] = [connect(secret), cluster.client()];
    const { sessionId, ownerSubject } = openSessionAt(client, cluster.member(1), {
      ...toAuth(secret),
      timeoutMs: 60_000,
    });
    const read = () => [
      errorCode(client.request(`${ownerSubject}.get`, { sessionId, path: '/locked' })),
      zookeeper.request(getData('/locked')).error,
    ];
    expect(read()).toEqual([undefined, 0]);
    writeUser(cluster, 'ada', { isOperator: false });
    expect(read()).toEqual(['SESSION_MOVED', SESSION_REQUIRES_AUTH]);
  });

  test('binds a system secret that did not write the tree', () => {
    const options = { systemDigest: SYSTEM_DIGEST };
    const { cluster } = setUp(options);
    options.systemDigest = 'system:new';
    for (const { process } of cluster.members) process.crash('process');
    cluster.ready();
    expect(errorCode(connectAs(cluster, 'system:new')('create', { path: '/mesos/a' }))).toBe(
      'NO_AUTH',
    );
  });
});

test("a client's quota binds neither the cluster nor an operator", () => {
  const { connect, send } = setUp();
  for (const path of ['/config', '/zookeeper/quota/config']) send('create', { path });
  send('create', {
    path: '/zookeeper/quota/config/zookeeper_limits',
    data: 'count=-1,bytes=-1=;countHardLimit=1',
  });
  send('create', { path: '/zookeeper/quota/config/zookeeper_stats' });
  const errors = [undefined, SYSTEM_DIGEST, LOCAL_SECRET].map(
    (secret, at) => connect(secret).request(create(`/config/${at}`)).error,
  );
  expect(errors).toEqual([-125, 0, 0]);
  expect(errorCode(send('create', { path: '/zookeeper/quota/mesozoo' }))).toBe('NO_AUTH');
});

describe("the cluster's paths", () => {
  test('below /mesozoo and /mesos can be read by an operator, and not written', () => {
    const { cluster, system } = setUp();
    const operator = connectAs(cluster, LOCAL_SECRET);
    system('create', { path: '/mesozoo/private', acl: systemAcl(SYSTEM_DIGEST).slice(1) });
    expect(operator('get', { path: '/mesozoo/private' }).error).toBeUndefined();
    const replies = [
      operator('delete', { path: '/mesozoo/private' }),
      operator('set', { path: '/mesozoo', data: '' }),
      operator('acl.set', { path: '/mesos', acl: OPEN }),
      operator('create', { path: '/mesos' }),
    ];
    expect(replies.map(errorCode)).toEqual(['NO_AUTH', 'NO_AUTH', 'NO_AUTH', 'NODE_EXISTS']);
  });

  test('include /traefik, unless an operator leaves it to clients', () => {
    const { cluster, connect, send, system } = setUp();
    expect(connect().request(create('/traefik')).error).toBe(NO_AUTH);
    expect(errorCode(send('multi', { operations: [{ op: 'create', path: '/traefik' }] }))).toBe(
      'NO_AUTH',
    );
    connectAs(cluster, LOCAL_SECRET)('create', { path: '/traefik' });
    cluster.run(50);
    expect(send('create', { path: '/traefik/tcp' }).error).toBeUndefined();
    system('acl.set', { path: '/traefik', acl: systemAcl(SYSTEM_DIGEST) });
    cluster.run(50);
    expect(errorCode(send('create', { path: '/traefik/tcp/routers' }))).toBe('NO_AUTH');
  });

  test('below /config and /services are protected, and other programs can use the rest', () => {
    const { cluster, send, system } = setUp();
    const client = cluster.client();
    const { sessionId, ownerSubject } = openSessionAt(client, cluster.member(1));
    const ephemeral = { sessionId, path: '/services', ephemeral: true };
    expect(errorCode(client.request(`${ownerSubject}.create`, ephemeral))).toBe('NO_AUTH');
    for (const path of ['/config', '/config/topics', '/services', '/services/web', '/services/own'])
      expect(send('create', { path }).error).toBeUndefined();
    system('create', { path: '/config/colour', acl: systemAcl(SYSTEM_DIGEST) });
    writeRecord(cluster, '/mesozoo/services/web', {});
    const replies = [
      send('delete', { path: '/config/colour' }),
      send('create', { path: '/services/web/1' }),
      send('delete', { path: '/config/topics' }),
      send('create', { path: '/services/own/1' }),
    ];
    expect(replies.map(errorCode)).toEqual(['NO_AUTH', 'NO_AUTH', undefined, undefined]);
  });
});

test('one coord closes the ZooKeeper port of all to clients without a login', () => {
  let requiresLogin = false;
  const { cluster, connect } = setUp({
    access: (member) => ({ capacityBytes: 1e9, requiresLogin: member === 3 && requiresLogin }),
    gatewaySettings: { superDigest: digestIdentity('super:word').id },
  });
  const restart = (isRequired: boolean) => {
    requiresLogin = isRequired;
    cluster.member(3).process.crash('process');
    cluster.member(3).process.start();
    cluster.run(5000);
  };
  const [user, removed] = [
    writeUser(cluster, 'ada'),
    writeUser(cluster, 'eve', { isRemoved: true }),
  ];
  const read = (secret?: string) => connect(secret).request(getData('/')).error;
  const earlier = connect();
  expect(read()).toBe(0);
  restart(true);
  earlier.request(ping());
  cluster.run(50);
  expect(earlier.isClosed).toBe(true);
  for (const secret of [undefined, 'made:up', 'ada:wrong', 'super:guess', removed])
    expect(read(secret)).toBe(SESSION_REQUIRES_AUTH);
  for (const secret of [user, LOCAL_SECRET, SYSTEM_DIGEST, 'super:word'])
    expect(read(secret)).toBe(0);

  const [first, ...others] = cluster.running();
  const listProblems = (coords: typeof others) =>
    assessHealth({ coords, hasQuorum: true, state: { problems: [] } }).problems;
  expect(listProblems([first!, ...others])).toEqual([]);
  const ofRelease13 = { ...first!, requiresLogin: undefined };
  expect(listProblems([ofRelease13, ...others])).toMatchObject([
    { message: expect.stringContaining('except at coord 1') },
  ]);
  restart(false);
  expect(read()).toBe(0);
});
