/** A session that a leader has confirmed is not ended by an expiry that was proposed earlier. */
import { expect, test } from 'vitest';
import type { SessionId } from '#protocol/core/ids.ts';
import { GOOD_DISK } from '#simulation/world/disk.ts';
import { decodeQuorumMessage } from '../paxos/model/messages.ts';
import {
  decodePeerMessage,
  encodePeerMessage,
  type Forward,
  isPeerMessage,
  type PeerMessage,
} from '../peers/peer-messages.ts';
import {
  type Body,
  type Client,
  Cluster,
  type Member,
  openSessionAt,
  subjects,
} from '../testing/cluster.ts';

const TIMEOUT_MS = 2000;
const PING_INTERVAL_MS = 100;

const hasSession = ({ process }: Member, { sessionId }: Body) =>
  process.actor!.tree().session(sessionId as SessionId) !== undefined;
const readLastSlot = ({ process }: Member) => process.actor!.status()!.acceptedUpTo;

/** Pings a session, and computes the lease that the replies grant, as a client does. */
class LeaseObserver {
  private readonly pings: { sentMs: number; pending: { reply: Body | undefined } }[] = [];
  private readonly cluster: Cluster;
  private readonly client: Client;
  private readonly session: Body;

  constructor(cluster: Cluster, client: Client, session: Body) {
    this.cluster = cluster;
    this.client = client;
    this.session = session;
  }

  /** Returns early if `member` has applied the end of the session. */
  ping(forMs: number, member: Member, intervalMs = PING_INTERVAL_MS): void {
    const { cluster, session } = this;
    const subject = subjects.atSessionOwner(session.ownerSubject as string, 'ping');
    for (let ms = 0; ms < forMs && hasSession(member, session); ms += intervalMs) {
      const pending = this.client.send(subject, { sessionId: session.sessionId });
      this.pings.push({ sentMs: cluster.world.nowMs, pending });
      cluster.run(intervalMs);
    }
  }

  get isValid(): boolean {
    return this.pings.some(({ sentMs, pending: { reply } }) => {
      const agoMs = (reply?.confirmedAgoMs ?? Number.POSITIVE_INFINITY) as number;
      return sentMs - agoMs + TIMEOUT_MS > this.cluster.world.nowMs;
    });
  }
}

test.each([{ seed: 1 }, { seed: 2 }])(
  'an expiry that only a deposed leader stores has no effect: %o',
  (options) => {
    const cluster = new Cluster(options).ready();
    const { server, scheduler } = cluster.world;
    const [client, first] = [cluster.client(), cluster.leader()!];
    const others = cluster.members.filter((member) => member !== first);
    const session = openSessionAt(client, others[0]!, { timeoutMs: TIMEOUT_MS });
    // Cut off the leader at the moment when it proposes the expiry of the silent session.
    cluster.run(TIMEOUT_MS - 200);
    const lastSlot = readLastSlot(first);
    while (readLastSlot(first) === lastSlot) scheduler.step();
    for (const { process } of others) {
      server.block(first.process.name, process.name);
      server.block(process.name, first.process.name);
    }
    cluster.run(50);
    expect(others.map(readLastSlot)).toEqual([lastSlot, lastSlot]);

    const lease = new LeaseObserver(cluster, client, session);
    lease.ping(3000, others[0]!);
    expect(lease.isValid).toBe(true);
    cluster.leader()!.process.crash('process');
    server.healPartitions();
    cluster.until('a third leader', () => cluster.leader() !== undefined);
    cluster.run(500);
    expect(hasSession(cluster.leader()!, session)).toBe(true);
  },
);

/** Opens a session at a follower. `resend` repeats that in a new stream, as after a snapshot. */
function openRepeatably() {
  const cluster = new Cluster().ready();
  const [client, leader, owner] = [cluster.client(), cluster.leader()!, cluster.follower()];
  let forward: Forward | undefined;
  client.listen(subjects.quorumMember(leader.id), (payload) => {
    const message = isPeerMessage(payload) ? decodePeerMessage(payload) : undefined;
    if (message?.type === 'forward' && message.from === owner.id && message.operations.count > 0)
      forward = message;
  });
  cluster.run(20);
  const session = openSessionAt(client, owner, { timeoutMs: TIMEOUT_MS });
  const resent = { ...forward!, stream: 'another', after: 0, runs: [1, 1] };
  const resend = () => client.send(subjects.quorumMember(leader.id), encodePeerMessage(resent));
  return { cluster, client, leader, session, resend };
}

test('a duplicate of its opening does not open a session that has ended', () => {
  const { cluster, leader, session, resend } = openRepeatably();
  cluster.until('the expiry', () => !hasSession(leader, session));
  const lastSlot = readLastSlot(leader);
  resend();
  cluster.run(200);
  expect(readLastSlot(leader)).toBeGreaterThan(lastSlot);
  expect(hasSession(leader, session)).toBe(false);
});

test('a duplicate of its opening does not renew a session whose expiry is in flight', () => {
  const { cluster, client, leader, session, resend } = openRepeatably();
  cluster.run(500);
  for (const { disk } of cluster.members) disk.settings = { ...GOOD_DISK, syncUs: [3e6, 3e6 + 1] };
  // The duplicate is applied after the expiry was proposed, and 3 s before the expiry is applied.
  resend();
  cluster.run(3300);

  const lease = new LeaseObserver(cluster, client, session);
  lease.ping(10_000, leader);
  expect(hasSession(leader, session)).toBe(false);
  expect(lease.isValid).toBe(false);
});

test('a report that arrives during recovery does not confirm a session that recovery ends', () => {
  const cluster = new Cluster().ready();
  const { server, scheduler } = cluster.world;
  const [client, first] = [cluster.client(), cluster.leader()!];
  const session = client.request(subjects.session('open'), { timeoutMs: TIMEOUT_MS });
  cluster.run(TIMEOUT_MS - 200);
  for (const { disk } of cluster.members) disk.settings = { ...GOOD_DISK, syncUs: [1e5, 1e5 + 1] };
  // The leader crashes before it votes for the expiry, which only one follower has received.
  const lastSlot = readLastSlot(first);
  while (readLastSlot(first) === lastSlot) scheduler.step();
  server.block(first.process.name, cluster.follower().process.name);
  cluster.run(20);
  first.process.crash('process');
  cluster.until('a second leader', () => cluster.leader() !== undefined);
  const second = cluster.leader()!;
  cluster.run(30);
  expect(hasSession(second, session)).toBe(true);

  // The report is sent in the name of the crashed member, so all replies to it belong to the test.
  const sessions = [session.sessionId as SessionId];
  const replies: PeerMessage[] = [];
  client.listen(subjects.quorumMember(first.id), (payload) => {
    if (isPeerMessage(payload)) replies.push(decodePeerMessage(payload));
  });
  const report = { type: 'sessionReport', from: first.id, id: 1, agoMs: 0, sessions } as const;
  client.send(subjects.quorumMember(second.id), encodePeerMessage(report));
  cluster.run(500);
  expect(hasSession(second, session)).toBe(false);
  expect(replies).toMatchObject([{ type: 'sessionReportConfirmed', doubtful: sessions }]);
});

test.each([1, 2])('a new leader does not confirm a session that has ended, seed %i', (seed) => {
  const cluster = new Cluster({ seed }).ready();
  const { server, scheduler } = cluster.world;
  const [client, first, owner] = [cluster.client(), cluster.leader()!, cluster.follower()];
  const second = cluster.members.find((member) => member !== first && member !== owner)!;
  const session = openSessionAt(client, owner, { timeoutMs: TIMEOUT_MS });
  cluster.run(TIMEOUT_MS - 100);
  // The owner misses the expiry, and can neither fetch it nor become the leader.
  server.intercept = ({ from, to, subject, payload }) => {
    if (!subject.includes('quorum') || isPeerMessage(payload)) return 'deliver';
    const { type } = decodeQuorumMessage(payload);
    if (from === owner.process.name && type === 'preVote') return 'lose';
    const isLost = type === 'fetched' || (type === 'accept' && from === first.process.name);
    return to === owner.process.name && isLost ? 'lose' : 'deliver';
  };
  cluster.until('the expiry', () => !hasSession(second, session));
  first.process.crash('process');
  while (cluster.leader() !== second) scheduler.step();

  // A sync starts a heartbeat round, which confirms the owner's report before the first tick.
  const lease = new LeaseObserver(cluster, client, session);
  for (let ms = 0; ms < 60; ms++) {
    client.send(subjects.znode('sync'), {});
    lease.ping(1, owner, 1);
  }
  cluster.run(500);
  expect(hasSession(owner, session)).toBe(true);
  expect(lease.isValid).toBe(false);
});

test('a close at a coord that does not know the session yet keeps its timeout', () => {
  const cluster = new Cluster().ready();
  const { server } = cluster.world;
  const [client, leader, lagging] = [cluster.client(), cluster.leader()!, cluster.follower()];
  // The lagging coord receives only the closes, and no other coord receives them.
  server.intercept = ({ to, subject }) =>
    (to === lagging.process.name) === (subject === subjects.session('close')) ? 'deliver' : 'lose';
  const sendCopies = (subject: string, body: Body) => {
    const copies = Array.from({ length: 20 }, () => client.send(subject, body));
    cluster.run(50);
    return copies;
  };
  const openings = sendCopies(subjects.session('open'), { timeoutMs: TIMEOUT_MS });
  const { sessionId, password } = openings.find(({ reply }) => reply !== undefined)!.reply!;
  const closes = sendCopies(subjects.session('close'), { sessionId, password });
  const stored = leader.process.actor!.tree().session(sessionId as SessionId);
  expect(stored?.timeoutMs).toBe(TIMEOUT_MS);

  server.intercept = () => 'deliver';
  cluster.until('the end of the session', () => !hasSession(leader, { sessionId }));
  cluster.run(100);
  expect(closes.map(({ reply }) => reply)).toContainEqual({});
});
