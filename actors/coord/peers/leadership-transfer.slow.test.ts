/**
 * Leadership transfer under virtual time: leaders that are slow in various ways, and clusters that
 * are uniformly slow.
 */
import { describe, expect, it } from 'vitest';
import { scaleCases } from '#tests/long-form.ts';
import { type Body, type Client, Cluster, type Member, subjects } from '../testing/cluster.ts';

/** Alternately pauses and resumes the member. */
function stallPeriodically(
  { world }: Cluster,
  { process }: Member,
  runMs: number,
  stillMs: number | readonly [number, number],
): void {
  const { scheduler } = world;
  const random = world.random.fork(`still ${process.name}`);
  const stand = () => {
    process.pause();
    const forMs = typeof stillMs === 'number' ? stillMs : random.between(...stillMs);
    scheduler.after(forMs * 1000, () => {
      process.resume();
      scheduler.after(runMs * 1000, stand);
    });
  };
  stand();
}

function slowDisk({ disk }: Member): void {
  disk.settings = { syncUs: [200_000, 1_000_000], spikeChance: 0, spikeUs: [0, 0] };
}

/**
 * Opens a session at this member, so that the measurement excludes load-balanced requests to other
 * members.
 */
function sessionAt(client: Client, member: Member): Body {
  for (;;) {
    const opened = client.requestWithRetry(subjects.session('open'), { timeoutMs: 20_000 });
    if (opened.member === member.id) return opened;
  }
}

/** Median latency of sequential writes in a session. */
function writeMs(cluster: Cluster, client: Client, { sessionId, ownerSubject }: Body): number {
  const took = Array.from({ length: 21 }, () => {
    const sentMs = cluster.world.nowMs;
    client.request(`${ownerSubject}.set`, { sessionId, path: '/a', data: 'x' });
    return cluster.world.nowMs - sentMs;
  });
  return took.sort((one, other) => one - other)[10]!;
}

/** The ballots of all leaders seen by frequent polling. */
function leaderships(cluster: Cluster, ms: number): Set<number> {
  const seen = new Set<number>();
  const endMs = cluster.world.nowMs + ms;
  while (cluster.world.nowMs < endMs) {
    cluster.run(10);
    for (const { process } of cluster.members) {
      const status = process.actor?.status();
      if (status?.role === 'leading') seen.add(status.leaderBallot);
    }
  }
  return seen;
}

function setUp(seed: number, members = 3) {
  const cluster = new Cluster({ seed, members }).ready();
  const client = cluster.client();
  client.request(subjects.znode('create'), { path: '/a', data: '' });
  // Followers do not measure the leader during quiescence.
  const keepBusy = () => {
    client.send(subjects.znode('get'), { path: '/a' });
    cluster.world.scheduler.after(400_000, keepBusy);
  };
  keepBusy();
  const leader = cluster.leader()!;
  const session = sessionAt(client, cluster.follower());
  return { cluster, client, leader, session, goodMs: writeMs(cluster, client, session) };
}

describe.each(scaleCases([1, 2, 3]))('seed %i', (seed) => {
  it.each<[string, (cluster: Cluster, leader: Member) => void]>([
    ['runs for a millisecond in a hundred', (c, leader) => stallPeriodically(c, leader, 1, 99)],
    ['stalls for a third of a second', (c, leader) => stallPeriodically(c, leader, 10, 300)],
    ['is 50 ms away', (c, leader) => c.world.server.delay(leader.process.name, 50_000)],
  ])('a leader that %s transfers leadership, and write latency recovers', (_, slow) => {
    const { cluster, client, leader, session, goodMs } = setUp(seed);
    slow(cluster, leader);
    expect(writeMs(cluster, client, session)).toBeGreaterThan(5 * goodMs);
    const others = cluster.members.filter((member) => member !== leader);
    cluster.until('another leads', () =>
      others.some(({ process }) => process.actor?.status()?.role === 'leading'),
    );
    cluster.run(1000);
    expect(writeMs(cluster, client, session)).toBeLessThan(2 * goodMs);
    // It does not become leader again, however long it stays slow.
    expect(leaderships(cluster, 30_000).size).toBe(1);
    expect(cluster.leader()).not.toBe(leader);
  });

  it('a leader that keeps pausing is replaced by followers that are busy and distant', () => {
    const { cluster, leader } = setUp(seed);
    const others = cluster.members.filter((member) => member !== leader);
    for (const member of others) {
      cluster.world.server.delay(member.process.name, 35_000);
      stallPeriodically(cluster, member, 400, [180, 200]);
    }
    // After their own pauses, the followers' election timeout exceeds the leader's pauses.
    cluster.run(2000);
    stallPeriodically(cluster, leader, 5, 1000);
    cluster.run(15_000);
    expect(others.map(({ id }) => id)).toContain(cluster.leader()?.id);
  });

  it('a leader with a slow disk stays, because no write waits for its vote', () => {
    const { cluster, client, leader, session, goodMs } = setUp(seed);
    slowDisk(leader);
    expect(leaderships(cluster, 15_000).size).toBe(1);
    expect(cluster.leader()).toBe(leader);
    expect(writeMs(cluster, client, session)).toBeLessThan(2 * goodMs);
  });

  it('two slow members out of five do not pass leadership between them', () => {
    const { cluster, leader } = setUp(seed, 5);
    const slow = [leader, cluster.follower()];
    for (const member of slow) stallPeriodically(cluster, member, 1, 99);
    cluster.run(60_000);
    const leads = cluster.leader();
    expect(leads).toBeDefined();
    expect(slow).not.toContain(leads);
  });

  it.each<[string, (cluster: Cluster, member: Member) => void]>([
    [
      'run for a millisecond in a hundred',
      (c, member) => stallPeriodically(c, member, 1, 90 + 3 * member.id),
    ],
    ['have little of a processor', (c, member) => stallPeriodically(c, member, 5, [5, 150])],
    ['pause for up to 0.6 s', (c, member) => stallPeriodically(c, member, 5, [5, 600])],
    ['are far away', (c, member) => c.world.server.delay(member.process.name, 50_000)],
    ['have slow disks', (_, member) => slowDisk(member)],
  ])('members that all %s keep their leader', (_, slow) => {
    const { cluster } = setUp(seed);
    for (const member of cluster.members) slow(cluster, member);
    cluster.run(2000);
    expect(leaderships(cluster, 60_000).size).toBe(1);
  });

  it('a leader stays if one of the other members is as slow', () => {
    const { cluster, leader } = setUp(seed);
    stallPeriodically(cluster, leader, 1, 99);
    stallPeriodically(cluster, cluster.follower(), 1, 93);
    expect(leaderships(cluster, 30_000).size).toBe(1);
  });
});

describe('members that are slow in turn', () => {
  it('transfer leadership less and less often', () => {
    const { cluster } = setUp(1);
    const { server } = cluster.world;
    let slow: Member | undefined;
    /** Each new leader becomes slow, and the previous one recovers. */
    const leadersIn = (ms: number) => {
      let count = 0;
      const endMs = cluster.world.nowMs + ms;
      while (cluster.world.nowMs < endMs) {
        const leader = cluster.leader();
        if (leader !== undefined && leader !== slow) {
          if (slow !== undefined) server.delay(slow.process.name, 0);
          slow = leader;
          server.delay(slow.process.name, 60_000);
          count += 1;
        }
        cluster.run(50);
      }
      return count;
    };
    const atFirst = leadersIn(60_000);
    leadersIn(120_000);
    const later = leadersIn(60_000);
    expect(atFirst).toBeGreaterThan(3);
    expect(later).toBeLessThan(atFirst / 2);
  });
});
