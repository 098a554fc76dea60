/**
 * Checks what a coord would recover if it lost power now, by opening a copy of its disk. A run can
 * afford many more of these trials than real crashes, and they also see a loss that the other
 * coords would repair.
 */
import { openData } from '#actors/coord/log/open.ts';
import { scanRecords } from '#actors/coord/log/records.ts';
import { fromDisk, segmentNumber } from '#actors/coord/log/segments.ts';
import type { PaxosStatus, Recovered, Value } from '#actors/coord/paxos/model/contract.ts';
import type { Logger, Storage } from '#actors/ports/actor.ts';
import type { Ballot, DiskId, MemberId, Slot } from '#protocol/core/ids.ts';
import { Lifetime } from '../../core/lifetime.ts';
import type { SeededRandom } from '../../core/random.ts';
import type { CoordNode } from '../../nodes/coord.ts';
import type { LogOracle } from '../../oracles/log-oracle.ts';
import type { World } from '../../world/world.ts';
import type { CoordMessage, TrafficListener } from './traffic.ts';

/** The n-th occurrence of an event is followed by a trial with this probability divided by n. */
const EVENT_CHANCE = 0.5;
const TRIAL_EVENTS = /^(log|chart|disk) /;
/** The same, divided by the root of n, for a change of several files, which a crash can split. */
const SERIES_CHANCE = 1;
/** The share of the trials in which one record is damaged as well. */
const ROT_CHANCE = 0.3;
const VOTING_ROLES: readonly PaxosStatus['role'][] = [
  'following',
  'preVoting',
  'preparing',
  'leading',
];

/** What a disk has told its peers. */
interface Acknowledged {
  promised: number;
  readonly votes: Map<Slot, Ballot>;
}

export class RecoveryChecker implements TrafficListener {
  private readonly world: World;
  private readonly logOracle: LogOracle;
  private readonly random: SeededRandom;
  private readonly acknowledged = new Map<DiskId, Acknowledged>();

  /** `coords` are in the order of their member ids. */
  constructor(world: World, logOracle: LogOracle, coords: readonly CoordNode[]) {
    this.world = world;
    this.logOracle = logOracle;
    this.random = world.random.fork('recovery trials');
    const counts = new Map<string, number>();
    const due = new Set<string>();
    world.events.listen((name, event) => {
      if (!TRIAL_EVENTS.test(event)) return;
      const count = (counts.get(event) ?? 0) + 1;
      counts.set(event, count);
      if (this.random.chance(EVENT_CHANCE / count)) due.add(name);
    });
    let series = 0;
    for (const [index, node] of coords.entries()) {
      let queueLength = 0;
      node.process.onTurnEnd(() => {
        const isSeries = node.disk.queueLength > queueLength + 1;
        queueLength = node.disk.queueLength;
        if (isSeries && this.random.chance(SERIES_CHANCE / Math.sqrt(++series))) due.add(node.name);
        if (due.delete(node.name) && node.process.isAlive)
          this.runTrial(node, (index + 1) as MemberId);
      });
    }
  }

  sent(_: CoordNode, message: CoordMessage): void {
    if (message.type !== 'promise' && message.type !== 'accepted') return;
    const { disk, ballot } = message;
    const known = this.acknowledged.get(disk) ?? { promised: 0, votes: new Map() };
    this.acknowledged.set(disk, known);
    known.promised = Math.max(known.promised, ballot);
    if (message.type === 'accepted')
      for (const slot of message.slots) known.votes.set(slot, ballot);
  }

  private runTrial({ name, disk, process }: CoordNode, member: MemberId): void {
    const { random } = this;
    const status = process.actor?.status();
    if (status === undefined || disk.hasRotted) return;
    const copy = disk.copyAfterPowerLoss(random);
    if (copy.isEmpty) return;
    const intact = copy.attach(new Lifetime(name));
    const hasRot = random.chance(ROT_CHANCE);
    const storage = hasRot ? damageRecord(intact, random) : intact;
    const errors: string[] = [];
    const log = collectErrors(errors);
    const { recovered } = openData({ storage, random, log, member });
    const losses = hasRot ? [] : [...errors, ...this.listLosses(recovered, status)];
    const [problem] = [...this.listWrongValues(recovered), ...losses];
    if (problem !== undefined)
      this.world.violations.report(
        'coord-recovery',
        `after a power loss${hasRot ? ' and bit rot' : ''} now, ${name} would ${problem}`,
      );
  }

  private *listWrongValues({ accepted, decidedUpTo }: Recovered): Generator<string> {
    for (const { slot, value } of accepted)
      if (slot <= decidedUpTo && this.isWrong(slot, value))
        yield `apply a value in slot ${slot} that was not decided`;
  }

  private *listLosses(recovered: Recovered, status: PaxosStatus): Generator<string> {
    const { disk, snapshotSlot, accepted } = recovered;
    const { promised = 0, votes = [] } = this.acknowledged.get(disk) ?? {};
    if (recovered.promised < promised) yield `forget its promise for ballot ${promised}`;
    const entries = new Map(accepted.map((entry) => [entry.slot, entry]));
    for (const [slot, ballot] of votes) {
      if (slot <= snapshotSlot) continue;
      const entry = entries.get(slot);
      // A coord that knows the decided value votes for it without storing it again.
      if (entry === undefined || (entry.ballot < ballot && this.isWrong(slot, entry.value)))
        yield `forget its vote in slot ${slot} under ballot ${ballot}`;
    }
    // A fetched snapshot that is not installed yet may have removed this member.
    if (
      VOTING_ROLES.includes(status.role) &&
      snapshotSlot <= status.decidedUpTo &&
      !isAdmitted(recovered)
    )
      yield `forget that its disk ${disk} was admitted`;
  }

  private isWrong(slot: Slot, value: Value): boolean {
    return this.logOracle.contradicts(
      slot,
      value.kind === 'entry' ? value.bytes : JSON.stringify(value),
    );
  }
}

function isAdmitted({ mayVote, disk, configuration, accepted, decidedUpTo }: Recovered): boolean {
  const later = accepted.flatMap(({ slot, value }) =>
    slot <= decidedUpTo && value.kind === 'configuration' ? [value.configuration] : [],
  );
  return (
    mayVote ||
    [configuration, ...later].some(({ members }) => members.some((member) => member.disk === disk))
  );
}

/**
 * Returns a view with a flipped bit in one record of the log. Each kind of record is equally likely,
 * and those that replace an earlier one are kinds of their own: a random offset would rarely hit them.
 */
function damageRecord(storage: Storage, random: SeededRandom): Storage {
  const records: { kind: string; name: string; offset: number; end: number }[] = [];
  const slots = new Set<number>();
  for (const { name } of storage.list()) {
    const number = segmentNumber(name);
    if (number === undefined) continue;
    for (const record of scanRecords(storage.read(name), number).records) {
      const isAccept = fromDisk(record)?.kind === 'accept';
      const kind = `${record.kind} ${isAccept && slots.has(record.slot)}`;
      if (isAccept) slots.add(record.slot);
      records.push({ kind, name, offset: record.offset, end: record.end });
    }
  }
  if (records.length === 0) return storage;
  const kind = random.pick([...new Set(records.map((record) => record.kind))]);
  const damaged = random.pick(records.filter((record) => record.kind === kind));
  const at = random.integer(damaged.offset, damaged.end - 1);
  return {
    ...storage,
    read: (name, offset = 0, length = undefined) => {
      const bytes = storage.read(name, offset, length);
      if (name === damaged.name) bytes[at - offset]! ^= 1;
      return bytes;
    },
  };
}

function collectErrors(errors: string[]): Logger {
  const ignore = () => undefined;
  return {
    debug: ignore,
    info: ignore,
    warn: ignore,
    error: (message, fields) => errors.push(`report "${message}" ${JSON.stringify(fields)}`),
    child: () => collectErrors(errors),
  };
}
