/** Paxos members on a network with random faults. A run throws if it violates safety. */
import assert from 'node:assert/strict';
import type { DiskId, MemberId, Slot } from '#protocol/core/ids.ts';
import type { Value } from '../model/contract.ts';
import { decodeQuorumMessage, encodeQuorumMessage, type QuorumMessage } from '../model/messages.ts';
import { isMajority } from '../model/quorum.ts';
import { TestMember } from './test-member.ts';

interface Faults {
  readonly loss: number;
  readonly repeat: number;
  readonly crash: number;
  /** Probability that one member is partitioned from all others for a while. */
  readonly partition: number;
  readonly delayMs: number;
  /** Probability that a save completes within a turn of 10 ms. */
  readonly save: number;
  readonly wipe: boolean;
  readonly snapshots: boolean;
  /** Probability per turn that a leader proposes a random membership. */
  readonly reconfigure: number;
  /** Probability per turn that a leader transfers leadership. */
  readonly transferLeadership: number;
}

export const NO_FAULTS: Faults = {
  loss: 0,
  repeat: 0,
  crash: 0,
  partition: 0,
  delayMs: 400,
  save: 0.6,
  wipe: false,
  snapshots: true,
  reconfigure: 0,
  transferLeadership: 0,
};

export class Cluster {
  readonly members: TestMember[];
  readonly decided = new Map<Slot, string>();
  /**
   * Values that a leader accepted, by text; and for each read, the greatest slot decided when it
   * was requested.
   */
  proposed = 0;
  confirmed = 0;
  reconfigured = 0;
  private readonly random: () => number;
  private network: { readonly to: MemberId; readonly dueMs: number; readonly bytes: Uint8Array }[] =
    [];
  private nowMs = 0;
  private readonly reads = new Map<number, Slot>();
  private wiped = 0;
  /** The network is split in two at that moment. */
  private breakMs = Number.POSITIVE_INFINITY;
  private cutOff: { readonly members: ReadonlySet<MemberId>; readonly untilMs: number } | undefined;

  /** The spare members are observers if `isObserved`. */
  constructor(count: number, spare: number, seed: number, isObserved = false) {
    this.random = createRandom(seed);
    const ids = Array.from({ length: count + spare }, (_, index) => (index + 1) as MemberId);
    const configuration = {
      members: ids.slice(0, count).map((id) => ({ id, disk: `d${id}` as DiskId })),
      ...(isObserved && { observers: ids.slice(count).map((id) => ({ id })) }),
    };
    this.members = ids.map(
      (id) =>
        new TestMember({
          id,
          configuration,
          random: this.random,
          messageBytesMax: 700,
          slotsInFlightMax: 6,
          keptSlotsMax: 20,
          memoryBytesMax: 200,
        }),
    );
  }

  run(forMs: number, faults: Faults): void {
    const endMs = this.nowMs + forMs;
    while (this.nowMs < endMs) {
      this.nowMs += 10;
      this.cut(faults);
      for (const member of this.members) this.turn(member, faults);
      this.deliver(faults);
    }
  }

  /** Whether all running members have applied the same prefix, up to the leader's commit index. */
  leader(): TestMember | undefined {
    return this.members.find((member) => member.isUp && member.core.status().role === 'leading');
  }

  startAll(): void {
    for (const member of this.members) if (!member.isUp) member.restart();
  }

  private cut(faults: Faults): void {
    if (this.cutOff !== undefined && this.nowMs >= this.cutOff.untilMs) this.cutOff = undefined;
    const isDue = this.nowMs >= this.breakMs;
    if (isDue) this.breakMs = Number.POSITIVE_INFINITY;
    if (this.cutOff !== undefined || (this.random() >= faults.partition && !isDue)) return;
    const one = (1 + Math.floor(this.random() * this.members.length)) as MemberId;
    const some = () => this.members.filter(() => this.random() < 0.5).map(({ id }) => id);
    const members = new Set(isDue ? some() : [one]);
    this.cutOff = { members, untilMs: this.nowMs + 200 + this.random() * (isDue ? 1500 : 800) };
  }

  private turn(member: TestMember, faults: Faults): void {
    if (!member.isUp) {
      if (this.random() < 0.02) this.bringBack(member, faults);
      return;
    }
    member.tick(this.nowMs - member.nowMs);
    if (this.random() < 0.3 && member.core.freeSlots() > 0) this.propose(member);
    if (this.random() < faults.reconfigure && member.core.freeSlots() > 0) this.reconfigure(member);
    if (this.random() < 0.1) this.ask(member);
    this.drain(member, faults);
    if (faults.transferLeadership > 0 && this.random() < faults.transferLeadership)
      this.transferLeadership(member);
    // A save takes time. A crash may come first, and keep any prefix of the pending records.
    while (member.unsynced.length > 0 && this.random() < faults.save) {
      member.save();
      this.drain(member, faults);
    }
    if (faults.snapshots && this.random() < 0.01) this.snapshot(member);
    if (this.random() < faults.crash) {
      member.crash(Math.floor(this.random() * (member.unsynced.length + 1)));
    }
  }

  private bringBack(member: TestMember, faults: Faults): void {
    if (faults.wipe && this.mayWipe(member)) member.wipe(`e${++this.wiped}` as DiskId);
    member.restart();
  }

  /**
   * Decided values survive only on a majority of intact disks, so only one disk is wiped at a time,
   * and admitted before the next. During reconfiguration all members must hold everything, because
   * removed members may have had the only copies; and a proposed member must keep the disk that was
   * proposed.
   */
  private mayWipe(member: TestMember): boolean {
    if (this.random() < 0.5) return false;
    const others = this.members.filter((one) => one !== member);
    const { configuration } = others
      .map((one) => one.core.status())
      .reduce((a, b) => (a.decidedUpTo > b.decidedUpTo ? a : b));
    if (this.members.some(mayHaveProposedMembers)) return false;
    const last = Math.max(0, ...this.decided.keys());
    const good = new Map(
      others
        .filter((one) => one.core.context.state.mayVote && one.core.status().storedUpTo >= last)
        .map((one) => [one.id, one.disk.id]),
    );
    const isRestGood = configuration.members.every(
      ({ id, disk }) => id === member.id || good.get(id) === disk,
    );
    return isRestGood && isMajority(configuration, good);
  }

  /** Proposes a random subset of the members, with their current disks. */
  private reconfigure(leader: TestMember): void {
    if (leader.core.status().isReconfiguring) return;
    const chosen = this.members.filter(() => this.random() < 0.6);
    if (chosen.length === 0) return;
    const members = chosen.map(({ id, disk }) => ({ id, disk: disk.id }));
    const observers = this.members
      .filter((member) => !chosen.includes(member) && this.random() < 0.5)
      .map(({ id }) => ({ id }));
    const configuration = { members, ...(observers.length > 0 && { observers }) };
    if (!leader.core.propose({ kind: 'configuration', configuration })) return;
    this.reconfigured++;
    // Only some members learn of it.
    if (this.random() < 0.5) this.breakMs = this.nowMs + this.random() * 50;
  }

  /** The leader's pending messages are sent, and its resignation reaches only some members. */
  transferLeadership(leader: TestMember): void {
    const { role, leaderBallot } = leader.core.status();
    if (role !== 'leading') return;
    leader.core.transferLeadership(1000);
    for (const { core, isUp } of this.members)
      if (isUp && this.random() < 0.7) core.onLeaderResigned(leaderBallot);
  }

  private propose(member: TestMember): void {
    const text = `v${this.proposed++} ${'x'.repeat(Math.floor(this.random() * 120))}`;
    member.core.propose({ kind: 'entry', bytes: new TextEncoder().encode(text) });
  }

  /** A read must see everything that any member had decided when it was requested. */
  private ask(member: TestMember): void {
    const id = this.reads.size + 1;
    this.reads.set(id, Math.max(0, ...this.decided.keys()) as Slot);
    member.core.confirmLeadership(id, 'read');
  }

  private snapshot(member: TestMember): void {
    const { decidedUpTo, configuration } = member.core.status();
    // A snapshot contains the applied slots, which must be durable.
    if (member.unsynced.length === 0) member.takeSnapshot(decidedUpTo, configuration);
  }

  private drain(member: TestMember, faults: Faults): void {
    const output = member.takeOutput();
    for (const { to, message } of output.messages) {
      for (const receiver of this.members) {
        if (receiver.id !== member.id && (to === 'all' || to === receiver.id)) {
          this.send(member.id, receiver.id, message, faults);
        }
      }
    }
    for (const { slot, value } of output.decided) this.learn(slot, formatValue(value));
    for (const { id, slot } of output.confirmed) {
      this.confirmed++;
      assert(slot >= this.reads.get(id)!, `read ${id} misses a decided slot`);
    }
    if (output.snapshotWanted !== undefined) this.install(member, output.snapshotWanted.from);
  }

  private send(from: MemberId, to: MemberId, message: QuorumMessage, faults: Faults): void {
    if (this.cutOff !== undefined && this.cutOff.members.has(from) !== this.cutOff.members.has(to))
      return;
    const bytes = encodeQuorumMessage(message);
    assert(bytes.length <= 1024, `a message has ${bytes.length} bytes`);
    const copies = this.random() < faults.loss ? 0 : this.random() < faults.repeat ? 2 : 1;
    for (let copy = 0; copy < copies; copy++) {
      const delayMs =
        this.random() < faults.repeat ? this.random() * faults.delayMs : this.random() * 20;
      this.network.push({ to, dueMs: this.nowMs + delayMs, bytes });
    }
  }

  private deliver(faults: Faults): void {
    const due = this.network.filter((one) => one.dueMs <= this.nowMs);
    this.network = this.network.filter((one) => one.dueMs > this.nowMs);
    for (const { to, bytes } of due) {
      const member = this.members[to - 1]!;
      if (!member.isUp) continue;
      member.core.receive(decodeQuorumMessage(bytes));
      this.drain(member, faults);
    }
  }

  private install(member: TestMember, from: MemberId): void {
    const source = this.members[from - 1]!;
    const { slot, configuration } = source.disk.snapshot;
    if (slot > member.core.status().decidedUpTo) member.install(slot, configuration);
  }

  private learn(slot: Slot, value: string): void {
    const before = this.decided.get(slot);
    if (before !== undefined) assert.equal(value, before, `slot ${slot} is decided twice`);
    this.decided.set(slot, value);
  }
}

function mayHaveProposedMembers({ core }: TestMember): boolean {
  const { entries } = core.context.state.log;
  return [...entries.values()].some(
    ({ decided, value }) => !decided && value.kind === 'configuration',
  );
}

const MANY_FAULTS: Faults = {
  loss: 0.2,
  repeat: 0.3,
  crash: 0.003,
  partition: 0.01,
  delayMs: 1500,
  save: 0.2,
  wipe: true,
  snapshots: false,
  reconfigure: 0,
  transferLeadership: 0,
};

export function firstSeedThatFails(
  observers: number,
  from: number,
  to: number,
): number | undefined {
  for (let seed = from; seed <= to; seed++) {
    try {
      new Cluster(3, observers, seed, observers > 0).run(5_000, MANY_FAULTS);
    } catch {
      return seed;
    }
  }
  return undefined;
}

function formatValue(value: Value): string {
  if (value.kind === 'entry') return new TextDecoder().decode(value.bytes);
  return value.kind === 'noop' ? 'noop' : JSON.stringify(value.configuration);
}

/** mulberry32: a small seeded generator, good enough for choosing faults. */
function createRandom(seed: number): () => number {
  let state = seed;
  return () => {
    state = (state + 0x6d2b79f5) | 0;
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state);
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed;
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 4294967296;
  };
}
