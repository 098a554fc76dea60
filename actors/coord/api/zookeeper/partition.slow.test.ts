/**
 * A client that holds a lock over TCP loses its connection before any leader expires its session.
 */
import { describe, expect, it } from 'vitest';
import { scaleCases } from '#tests/long-form.ts';
import { Cluster, type Member } from '../../testing/cluster.ts';
import { LockHolder, type LockHolderOptions } from './testing/lock-holder.ts';

type Role = 'follows' | 'leads';
type Cut = 'both ways' | 'unheard' | 'deaf';

/** The time that an application needs to notice the lost connection and stop working. */
const STOPPING_MS = 300;
const holders = [2000, 4000].flatMap((timeoutMs) => [
  { timeoutMs },
  { timeoutMs, readEveryMs: 50 },
]);

class HeldLock {
  readonly cluster: Cluster;
  readonly member: Member;
  readonly holder: LockHolder;

  constructor(role: Role, options: LockHolderOptions, seed = 1) {
    this.cluster = new Cluster({ hasGateway: true, seed }).ready();
    this.member = role === 'leads' ? this.cluster.leader()! : this.cluster.follower();
    this.holder = this.hold(options);
  }

  hold(options: LockHolderOptions): LockHolder {
    const holder = new LockHolder(this.cluster.world, this.member.process.name, options);
    this.cluster.until('there is a session', () => holder.session !== undefined);
    return holder;
  }

  cutOff(cut: Cut): void {
    const { world, members } = this.cluster;
    const { name } = this.member.process;
    for (const { process } of members) {
      if (process.name === name) continue;
      if (cut !== 'deaf') world.server.block(name, process.name);
      if (cut !== 'unheard') world.server.block(process.name, name);
    }
  }

  /** Silently drops all traffic between the lock holder and its coord. */
  silence(): void {
    const { server } = this.cluster.world;
    server.block(this.member.process.name, this.holder.name);
    server.block(this.holder.name, this.member.process.name);
  }

  /**
   * Time from the holder giving up the lock to the expiry of its session. Negative if the lock was
   * held twice.
   */
  marginMs(): number {
    const { cluster, member, holder } = this;
    const others = cluster.members.filter((other) => other !== member);
    const isExpired = () =>
      others.some(({ process }) => process.actor!.tree().session(holder.session!) === undefined);
    cluster.until('another is let in', isExpired);
    const expiredMs = cluster.world.nowMs;
    cluster.until('the holder lets go', () => holder.lostMs !== undefined);
    return expiredMs - holder.lostMs!;
  }
}

describe('a lock holder gives up in time', () => {
  it.each<[Role, Cut]>([
    ['follows', 'both ways'],
    ['follows', 'unheard'],
    ['follows', 'deaf'],
    ['leads', 'both ways'],
  ])('when its coord, which %s, is cut off: %s', (role, cut) => {
    for (const [index, options] of holders.entries()) {
      const lock = new HeldLock(role, options, index);
      // Cut at a different point between two pings each time.
      lock.cluster.run(options.timeoutMs + index * 210);
      lock.cutOff(cut);
      expect(lock.marginMs(), JSON.stringify(options)).toBeGreaterThan(STOPPING_MS);
    }
  });

  it.each(scaleCases([0, 70, 140]))(
    'when its connection to a partitioned coord also fails, offset by %i ms',
    (shiftMs) => {
      for (const options of holders) {
        const lock = new HeldLock('follows', options);
        lock.cluster.run(options.timeoutMs + shiftMs);
        lock.cutOff('unheard');
        lock.cluster.run(options.timeoutMs / 2);
        lock.silence();
        expect(lock.marginMs(), JSON.stringify(options)).toBeGreaterThan(0);
      }
    },
  );
});

describe('a coord whose messages are lost', () => {
  it('disconnects its clients long before their sessions expire, and accepts them again afterwards', () => {
    const lock = new HeldLock('follows', { timeoutMs: 40_000, readEveryMs: 1000 });
    lock.cutOff('unheard');
    lock.cluster.until('the client is sent away', () => lock.holder.lostMs !== undefined, 5000);
    lock.cluster.run(5000);
    lock.cluster.world.server.healPartitions();
    lock.cluster.run(1000);
    const back = lock.hold({ timeoutMs: 4000 });
    lock.cluster.run(8000);
    expect(back.lostMs).toBeUndefined();
  });
});

describe('a lock holder keeps its connection', () => {
  it.each(['process', 'host'] as const)('when the %s of the leader dies', (what) => {
    for (const options of holders) {
      const { cluster, holder } = new HeldLock('follows', options);
      cluster.run(options.timeoutMs * 1.3);
      cluster.leader()!.process.crash(what);
      cluster.run(options.timeoutMs * 2);
      expect(holder.lostMs, JSON.stringify(options)).toBeUndefined();
    }
  });

  it('when its coord pauses briefly', () => {
    const { cluster, member, holder } = new HeldLock('follows', { timeoutMs: 6000 });
    cluster.run(6000);
    // The last ping was answered but not yet reported to the leader.
    const { receivedMs } = holder;
    cluster.until('it is answered', () => holder.receivedMs > receivedMs);
    member.process.pause();
    cluster.run(3000);
    member.process.resume();
    cluster.run(6000);
    expect(holder.lostMs).toBeUndefined();
  });
});
