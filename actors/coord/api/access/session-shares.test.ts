import { expect, test } from 'vitest';
import { getInboxPrefix } from '#protocol/auth/owners.ts';
import { assessHealth } from '#protocol/cluster/health.ts';
import { decode, encode } from '#protocol/core/codec.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { Lifetime } from '#simulation/core/lifetime.ts';
import { SimulatedConnection } from '#simulation/network/connection.ts';
import {
  type Body,
  Cluster,
  errorCode,
  errorMessage,
  SYSTEM_DIGEST,
} from '../../testing/cluster.ts';
import { LOCAL_SECRET, toAuth, writeRecord, writeUser } from '../../testing/logins.ts';
import { ZooKeeperClient } from '../../testing/zookeeper-client.ts';

const LIMIT = 40;

function setUp() {
  const cluster = new Cluster({ hasGateway: true, limits: { sessions: LIMIT } }).ready();
  const secrets = Object.fromEntries(
    ['ada', 'bob', 'eve'].map((name) => [name, writeUser(cluster, name)]),
  );
  let count = 0;
  /** Sends `requests` opens at once, with replies to the inbox of `user`. */
  const open = (user: string, body: Body = {}, requests = 1): Body[] => {
    const inbox = `${getInboxPrefix(user)}.${++count}`;
    const connection = new SimulatedConnection(cluster.world.server, new Lifetime(inbox), {
      node: user,
      inbox,
    });
    const replies: Body[] = [];
    connection.subscribe(inbox, ({ payload }) => replies.push(decode(payload).value));
    cluster.run(20);
    const payload = encode({ timeoutMs: 60_000, ...body }, 'json');
    for (let sent = 0; sent < requests; sent++)
      connection.publish('mz.session.open', payload, { reply: inbox });
    cluster.until('the opens are answered', () => replies.length === requests);
    cluster.run(20);
    return replies;
  };
  /** Opens sessions one by one, and returns them with the refusal. */
  const fill = (user: string, body: Body = {}) => {
    const opened: Body[] = [];
    for (;;) {
      const [reply] = open(user, body);
      if (reply!.error !== undefined || opened.length > LIMIT) return { opened, refusal: reply };
      opened.push(reply!);
    }
  };
  const connects = () => !new ZooKeeperClient(cluster, cluster.member(1)).isClosed;
  const listProblems = () =>
    assessHealth({
      coords: cluster.running(),
      hasQuorum: true,
      state: { problems: [] },
    }).problems.map(({ message }) => message);
  return { cluster, secrets, open, fill, connects, listProblems };
}

test('a user gets half of the sessions, over all coords and across their restarts', () => {
  const { cluster, open, fill, connects, listProblems } = setUp();
  expect(listProblems()).toEqual([]);
  const { opened, refusal } = fill('ada');
  expect(opened).toHaveLength(LIMIT / 2);
  expect(errorCode(refusal)).toBe('TOO_MANY_REQUESTS');
  expect(errorMessage(refusal)).toMatch(/largest holder is ada, with 20.*grant ada exceed-share/);
  expect(listProblems()).toEqual([expect.stringContaining('largest holder is ada, with 20')]);

  for (const { process } of cluster.members) process.crash('process');
  cluster.ready();
  expect(fill('ada').opened).toEqual([]);
  const { sessionId, password } = opened[0]!;
  expect(open('ada', { sessionId, password })).toMatchObject([{ sessionId, password }]);
  expect([errorCode(open('bob')[0]), connects()]).toEqual([undefined, true]);
  cluster.client().request('mz.session.close', { sessionId, password });
  cluster.run(50);
  expect(fill('ada').opened).toHaveLength(1);
});

test('a burst over all coords does not exceed the share', () => {
  const opened = setUp()
    .open('ada', {}, 3 * LIMIT)
    .filter(({ error }) => error === undefined);
  expect(opened.length).toBeGreaterThan(LIMIT / 4);
  // Each coord rounds its third up.
  expect(opened.length).toBeLessThanOrEqual(LIMIT / 2 + 2);
});

test('each kind of client leaves room for those who prove more', () => {
  const { cluster, secrets, fill, connects, listProblems } = setUp();
  let connected = 0;
  while (connected <= LIMIT && connects()) connected += 1;
  expect(connected).toBe(20);
  expect(listProblems().join()).toMatch(/largest holder is the ZooKeeper client at \S+, with 20/);
  expect(fill('ada').opened).toHaveLength(12);
  // Anybody can name the operator's inbox.
  expect(fill('local').opened).toEqual([]);
  const { opened, refusal } = fill('bob', toAuth(secrets.bob));
  expect([opened.length, errorMessage(refusal)]).toEqual([4, expect.stringContaining('reserved')]);
  for (const secret of [LOCAL_SECRET, SYSTEM_DIGEST])
    expect(cluster.client().request('mz.session.open', toAuth(secret)).error).toBeUndefined();
});

test("a user who names the inboxes of others leaves room for ZooKeeper's clients, and for their logins", () => {
  const { secrets, open, fill, connects } = setUp();
  expect(['eve', 'ada', 'local'].map((user) => fill(user).opened.length)).toEqual([20, 4, 0]);
  expect([connects(), errorCode(open('ada', toAuth(secrets.ada))[0])]).toEqual([true, undefined]);
});

test('the permission exceed-share lifts the half, and not the reserve', () => {
  const { cluster, secrets, fill } = setUp();
  writeRecord(cluster, treePaths.grants, [{ to: 'ada', right: 'exceed-share' }]);
  expect(fill('ada', toAuth(secrets.ada)).opened).toHaveLength(36);
});
