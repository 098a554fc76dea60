/** Output that renews a ZooKeeper client's trust in its session waits for the session lease. */
import { expect, test } from 'vitest';
import { Cluster } from '#actors/coord/testing/cluster.ts';
import { ZooKeeperClient } from '#actors/coord/testing/zookeeper-client.ts';
import type { SessionId } from '#protocol/core/ids.ts';
import { GOOD_DISK } from '#simulation/world/disk.ts';
import { closeSession, create, exists } from '#tests/zookeeper/wire/requests.ts';
import { LockHolder } from '../testing/lock-holder.ts';

const TIMEOUT_MS = 4000;

function startCluster() {
  const cluster = new Cluster({ hasGateway: true }).ready();
  const [leader, owner] = [cluster.leader()!, cluster.follower()];
  const writer = new ZooKeeperClient(cluster, leader);
  return {
    cluster,
    leader,
    owner,
    writer,
    connect: () => new LockHolder(cluster.world, owner.process.name, { timeoutMs: TIMEOUT_MS }),
    hasSession: (session: SessionId) => leader.process.actor!.tree().session(session) !== undefined,
    /** The owner still receives from its peers, but they do not hear it. */
    muteOwner() {
      for (const { process } of cluster.members)
        if (process !== owner.process) cluster.world.server.block(owner.process.name, process.name);
    },
  };
}

test('a watch event does not make a client trust its session beyond the expiry', () => {
  const { cluster, owner, writer, connect, hasSession, muteOwner } = startCluster();
  const holder = connect();
  cluster.until('there is a session', () => holder.session !== undefined);
  holder.watch('/watched');
  cluster.run(300);
  muteOwner();
  cluster.run(0.55 * TIMEOUT_MS);
  writer.request(create('/watched'));
  cluster.run(20);
  // A paused coord cannot close the connection.
  owner.process.pause();
  cluster.until('the expiry', () => !hasSession(holder.session!));
  expect(holder.lostMs).toBeDefined();
});

test.each([
  { isMuted: false, isAnswered: true },
  { isMuted: true, isAnswered: false },
])('a late ConnectResponse waits for a confirmation: %o', ({ isMuted, isAnswered }) => {
  const { cluster, leader, owner, connect, muteOwner } = startCluster();
  const readLastSlot = () => leader.process.actor!.status()!.acceptedUpTo;
  const lastSlot = readLastSlot();
  const holder = connect();
  while (readLastSlot() === lastSlot) cluster.world.scheduler.step();
  owner.process.pause();
  cluster.run(0.45 * TIMEOUT_MS);
  if (isMuted) muteOwner();
  owner.process.resume();
  cluster.run(500);
  expect(holder.session !== undefined).toBe(isAnswered);
});

test('a silent client gets watch events for a third of its timeout, and then expires', () => {
  const { cluster, owner, writer } = startCluster();
  const paths = Array.from({ length: 30 }, (_, index) => `/watched-${index}`);
  const silent = new ZooKeeperClient(cluster, owner, TIMEOUT_MS);
  for (const path of paths) silent.request(exists(path, true));
  for (const path of paths) {
    cluster.run(TIMEOUT_MS / 20);
    writer.request(create(path));
  }
  expect(silent.isClosed).toBe(true);
  expect(silent.eventCount).toBeGreaterThanOrEqual(6);
  expect(silent.eventCount).toBeLessThanOrEqual(7);
});

test('a held watch event is sent after the next message of its client', () => {
  const { cluster, owner, writer } = startCluster();
  const client = new ZooKeeperClient(cluster, owner, TIMEOUT_MS);
  client.request(exists('/watched', true));
  cluster.run(TIMEOUT_MS / 2);
  writer.request(create('/watched'));
  cluster.run(100);
  expect(client.eventCount).toBe(0);
  expect(client.request(exists('/watched')).error).toBe(0);
  expect(client.eventCount).toBe(1);
});

test.each([
  { oneWayMs: 400, isLost: false },
  { oneWayMs: 850, isLost: true },
])('a client stays while confirmations take under a third of its timeout: %o', (each) => {
  const { cluster, owner } = startCluster();
  const { name } = owner.process;
  const holder = new LockHolder(cluster.world, name, { timeoutMs: TIMEOUT_MS, readEveryMs: 100 });
  cluster.until('there is a session', () => holder.session !== undefined);
  for (let delayMs = 10; delayMs <= each.oneWayMs; delayMs += 10) {
    cluster.world.server.delay(name, delayMs * 1000);
    cluster.run(200);
  }
  cluster.run(20_000);
  expect(holder.lostMs !== undefined).toBe(each.isLost);
});

test('a close is answered if the lease was renewed while it waited for the disks', () => {
  const { cluster, owner } = startCluster();
  const client = new ZooKeeperClient(cluster, owner, TIMEOUT_MS);
  cluster.run(TIMEOUT_MS / 3);
  for (const { disk } of cluster.members) disk.settings = { ...GOOD_DISK, syncUs: [5e5, 6e5] };
  expect(client.request(closeSession()).error).toBe(0);
});
