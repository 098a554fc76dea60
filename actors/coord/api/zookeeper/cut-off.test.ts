/** Whoever holds a lock over TCP hears that its connection is gone before any leader gives its session away. */
import { describe, expect, it } from 'vitest';
import { Cluster, type Member } from '../../testing/cluster.ts';
import { LockHolder, type LockHolderOptions } from './testing/lock-holder.ts';

type Role = 'follows' | 'leads';
type Cut = 'both ways' | 'unheard' | 'deaf';

/** What it takes until a program has heard of the end of its connection, and has stopped what it does. */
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

  /** Nothing passes between the holder and its member, and nobody says so. */
  silence(): void {
    const { server } = this.cluster.world;
    server.block(this.member.process.name, this.holder.name);
    server.block(this.holder.name, this.member.process.name);
  }

  /** From when the holder has let go to when another member gives its session away; negative where both held the lock. */
  marginMs(): number {
    const { cluster, member, holder } = this;
    const others = cluster.members.filter((other) => other !== member);
    const isGivenAway = () =>
      others.some(({ process }) => process.actor!.tree().session(holder.session!) === undefined);
    cluster.until('another is let in', isGivenAway);
    const givenAwayMs = cluster.world.nowMs;
    cluster.until('the holder lets go', () => holder.lostMs !== undefined);
    return givenAwayMs - holder.lostMs!;
  }
}

describe('a holder lets go in time', () => {
  it.each<[Role, Cut]>([
    ['follows', 'both ways'],
    ['follows', 'unheard'],
    ['follows', 'deaf'],
    ['leads', 'both ways'],
  ])('when its member, which %s, is cut off: %s', (role, cut) => {
    for (const [index, options] of holders.entries()) {
      const lock = new HeldLock(role, options, index);
      // Between two pings, at another point each time.
      lock.cluster.run(options.timeoutMs + index * 210);
      lock.cutOff(cut);
      expect(lock.marginMs(), JSON.stringify(options)).toBeGreaterThan(STOPPING_MS);
    }
  });

  it.each([0, 70, 140])(
    'when its own way to a member that is cut off ends as well, %i ms out of step',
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

describe('a member that nobody hears', () => {
  it('sends its clients away while their sessions still last for long, and takes them again afterwards', () => {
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

describe('a holder keeps its connection', () => {
  it.each(['process', 'machine'] as const)('when the %s of the leader dies', (what) => {
    for (const options of holders) {
      const { cluster, holder } = new HeldLock('follows', options);
      cluster.run(options.timeoutMs * 1.3);
      cluster.leader()!.process.crash(what);
      cluster.run(options.timeoutMs * 2);
      expect(holder.lostMs, JSON.stringify(options)).toBeUndefined();
    }
  });

  it('when its member stood still, but not for too long', () => {
    const { cluster, member, holder } = new HeldLock('follows', { timeoutMs: 6000 });
    cluster.run(6000);
    // Nobody else knows yet of the ping that is answered last.
    const { heardMs } = holder;
    cluster.until('it is answered', () => holder.heardMs > heardMs);
    member.process.pause();
    cluster.run(3000);
    member.process.resume();
    cluster.run(6000);
    expect(holder.lostMs).toBeUndefined();
  });
});
