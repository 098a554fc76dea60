/** Sessions and traffic while the disks of all members are slow, as when they share a busy one. */
import { expect, test } from 'vitest';
import { leaseRemainingMs } from '#actors/client/session/lease.ts';
import { SessionClient } from '#actors/client/session/session-client.ts';
import { makeClientNode } from '#simulation/nodes/node.ts';
import { GOOD_DISK } from '#simulation/world/disk.ts';
import { create, exists, sync } from '#tests/zookeeper/wire/requests.ts';
import { CLUSTER, Cluster, subjects } from '../testing/cluster.ts';
import { ZooKeeperClient } from '../testing/zookeeper-client.ts';

function setSyncTime({ members }: Cluster, seconds: number): void {
  const syncUs = [seconds * 1e6, seconds * 1e6 + 1] as const;
  for (const { disk } of members) disk.settings = { ...GOOD_DISK, syncUs };
}

/** Has a client read ten times per second, so that its coord keeps reporting the session. */
function keepReading(cluster: Cluster, client: ZooKeeperClient, seconds: number): void {
  for (let count = 0; count < 10 * seconds && !client.isClosed; count++) {
    expect(client.request(exists('/')).error ?? 0).toBe(0);
    cluster.run(100);
  }
}

test.each([1, 3])('clients of %i members stay connected while a sync takes 5 s', (members) => {
  const cluster = new Cluster({ members, hasGateway: true }).ready();
  const reader = new ZooKeeperClient(cluster, cluster.member(1), 4000);
  const writer = new ZooKeeperClient(cluster, cluster.member(members));
  const syncer = new ZooKeeperClient(cluster, cluster.member(1));
  setSyncTime(cluster, 5);
  const written = writer.send(create('/a'));
  cluster.run(50);
  const synced = syncer.send(sync('/'));
  keepReading(cluster, reader, 4);
  // A read index still waits for the write, but does not hold up the leases behind it.
  expect([written.error, synced.error]).toEqual([undefined, undefined]);
  setSyncTime(cluster, 0.001);
  keepReading(cluster, reader, 8);
  expect([written.error, synced.error]).toEqual([0, 0]);
  expect([reader, writer, syncer].filter(({ isClosed }) => isClosed)).toHaveLength(0);
});

test('clients are disconnected when nothing has been committed for over 10 s', () => {
  const cluster = new Cluster({ hasGateway: true }).ready();
  const reader = new ZooKeeperClient(cluster, cluster.follower());
  const writer = new ZooKeeperClient(cluster, cluster.follower());
  setSyncTime(cluster, 3600);
  writer.send(create('/a'));
  keepReading(cluster, reader, 9);
  expect(reader.isClosed).toBe(false);
  keepReading(cluster, reader, 6);
  expect(reader.isClosed).toBe(true);
});

test('the leader resends a large proposal ever less often while the followers sync it', () => {
  const cluster = new Cluster({ hasGateway: true }).ready();
  const writer = new ZooKeeperClient(cluster, cluster.leader()!);
  const data = 'x'.repeat(100_000);
  let copies = 0;
  cluster.client().listen(subjects.quorumMember(cluster.follower().id), ({ length }) => {
    if (length > data.length) copies += 1;
  });
  cluster.run(20);
  setSyncTime(cluster, 5);
  expect(writer.request(create('/a', { data })).error).toBe(0);
  // After 0.2, 0.4, 0.8, 1.6, 3.2 and 4.8 s.
  expect(copies).toBeGreaterThanOrEqual(4);
  expect(copies).toBeLessThanOrEqual(7);
});

test.each([
  { seconds: [0.7, 0.7] },
  { seconds: [4, 4] },
  { seconds: [0.001, 2] },
  { seconds: [0.001, 0.001, 2, 3] },
  { seconds: [1, 1, 1, 1] },
])('members whose syncs take $seconds s replace a dead leader', ({ seconds }) => {
  for (let seed = 1; seed <= 3; seed++) {
    const cluster = new Cluster({ seed, members: seconds.length + 1 }).ready();
    cluster.run(1000);
    const leader = cluster.leader()!;
    for (const [index, { disk }] of cluster.members.filter((each) => each !== leader).entries())
      disk.settings = { ...GOOD_DISK, syncUs: [seconds[index]! * 1e6, seconds[index]! * 1.1e6] };
    leader.process.crash('process');
    const limitMs = 3000 + 4000 * Math.max(...seconds);
    cluster.until('an election', () => cluster.leader() !== undefined, limitMs);
  }
});

test('a candidate that receives no promise does not keep the others from electing', () => {
  const cluster = new Cluster({ members: 5 }).ready();
  const { server, scheduler } = cluster.world;
  cluster.leader()!.process.crash('process');
  const findCandidate = () => cluster.running().find(({ role }) => role === 'preparing');
  while (findCandidate() === undefined) scheduler.step();
  const { name } = cluster.member(findCandidate()!.id).process;
  for (const { process } of cluster.members) server.block(process.name, name);
  cluster.until('an election', () => cluster.leader() !== undefined, 3000);
});

test.each([
  { seconds: 0.7, timeoutMs: 2000 },
  { seconds: 1.5, timeoutMs: 4000 },
  { seconds: 3, timeoutMs: 2000 },
  { seconds: 3, timeoutMs: 4000 },
])('our client keeps its lease and goes on writing: %o', ({ seconds, timeoutMs }) => {
  const cluster = new Cluster().ready();
  let client!: SessionClient;
  let readLeaseMs = () => 0;
  const { process } = makeClientNode(cluster.world, 'writer', (ports) => {
    client = new SessionClient(ports, { cluster: CLUSTER, timeoutMs, reopen: false });
    readLeaseMs = () => leaseRemainingMs(client, ports.clock);
    return { start: () => client.open(), endTurn: () => undefined, stop: (done) => done() };
  });
  process.start();
  cluster.until('a session', () => readLeaseMs() > 0);
  setSyncTime(cluster, seconds);
  let writes = 0;
  const write = () =>
    client.request('create', { path: `/${writes}` }, ({ ok }) => {
      if (ok) writes += 1;
      write();
    });
  write();
  process.breakConnections('clean');
  cluster.until('ten writes', () => writes >= 10 || readLeaseMs() <= 0, 35_000 * seconds);
  expect(readLeaseMs()).toBeGreaterThan(0);
});
