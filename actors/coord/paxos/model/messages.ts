/**
 * The Paxos messages. Decoded values are views of the message; nothing is copied.
 *
 * Any message may be lost, duplicated, delayed or reordered, so each carries the ballot, slot or
 * round that it refers to.
 */
import { type Ballot, ballotMember, type Slot } from '#protocol/core/ids.ts';
import type { Configuration, QuorumMember, QuorumObserver } from '#protocol/znodes/operations.ts';
import { decodeError } from '../../codec/bytes.ts';
import {
  ballot,
  ballotOrNone,
  bytes,
  count,
  createMessageCodec,
  disk,
  entrySlot,
  type Field,
  flag,
  list,
  type MessagesOf,
  member,
  optional,
  record,
  slot,
  text,
} from '../../codec/message-table.ts';
import type { Value } from './contract.ts';

/** One slot of the sender's log. */
export interface ReportedEntry {
  readonly slot: Slot;
  readonly ballot: Ballot;
  /**
   * Omitted in a reply to `fetch` if the requester already holds this slot under the same ballot.
   */
  readonly value?: Value;
}

/** The ballot of a leader or candidate, which must belong to the sender. */
const ownBallot: Field<Ballot> = {
  write: ballot.write,
  read(reader, from) {
    const own = ballot.read(reader, from);
    if (ballotMember(own) !== from)
      throw decodeError(`member ${from} uses another member's ballot`);
    return own;
  },
};

const servers = record({
  members: list<QuorumMember>(record({ id: member, disk, address: optional(text) })),
  observers: optional(list<QuorumObserver>(record({ id: member, address: optional(text) }))),
  wallMs: optional(count),
  request: optional(text),
});

const configuration: Field<Configuration> = {
  write: servers.write,
  read(reader, from) {
    const read: Configuration = servers.read(reader, from);
    const ids = [...read.members, ...(read.observers ?? [])].map(({ id }) => id);
    if (new Set(ids).size !== ids.length) throw decodeError('a member is listed twice');
    return read;
  },
};

const valueKinds = { noop: 0, entry: 1, configuration: 2 } as const satisfies Record<
  Value['kind'],
  number
>;

const value: Field<Value> = {
  write(writer, value, from) {
    writer.u8(valueKinds[value.kind]);
    if (value.kind === 'entry') bytes.write(writer, value.bytes, from);
    else if (value.kind === 'configuration') configuration.write(writer, value.configuration, from);
  },
  read(reader, from) {
    const kind = reader.u8();
    switch (kind) {
      case valueKinds.entry:
        return { kind: 'entry', bytes: bytes.read(reader, from) };
      case valueKinds.noop:
        return { kind: 'noop' };
      case valueKinds.configuration:
        return { kind: 'configuration', configuration: configuration.read(reader, from) };
      default:
        throw decodeError(`unknown value kind ${kind}`);
    }
  },
};

const entries = list<ReportedEntry>(record({ slot: entrySlot, ballot, value }));
const entriesWithoutHeld = list<ReportedEntry>(
  record({ slot: entrySlot, ballot, value: optional(value) }),
);

/** The single definition of each message and of its fields besides the sender. */
export const quorumMessages = {
  /** Pre-vote: asks whether the receiver would vote for the sender. Changes no ballot. */
  preVote: { round: count, decidedUpTo: slot },
  /** `ballot` is the greatest ballot known to the sender. */
  preVoted: { disk, round: count, granted: flag, ballot: ballotOrNone, decidedUpTo: slot },

  /** Phase 1a: requests a promise for this ballot, and the receiver's entries above `after`. */
  prepare: { ballot: ownBallot, after: slot },
  /**
   * Phase 1b, in chunks: the sender's entries in (`after`, `upTo`]. The chunk marked `last` extends
   * to the end of the log, whatever its `upTo`. A resent promise may be split differently; the
   * chunks only have to cover everything above the candidate's commit index together. Entries up to
   * `decidedUpTo` are decided.
   */
  promise: {
    disk,
    ballot,
    index: count,
    last: flag,
    after: slot,
    upTo: slot,
    decidedUpTo: slot,
    entries,
  },
  /**
   * Rejects a prepare, accept or heartbeat of ballot `refused`, because the greater `ballot` is
   * known.
   */
  refused: { refused: ballot, ballot },
  /** The requested entries are compacted up to this slot: fetch a snapshot first. */
  snapshotNeeded: { compactedUpTo: slot },

  /** Phase 2a. `decidedUpTo` is the leader's commit index. */
  accept: { ballot: ownBallot, slot: entrySlot, decidedUpTo: slot, value },
  /** Phase 2b: these slots are durable on this disk under this ballot. */
  accepted: { disk, ballot, slots: list(entrySlot) },

  /**
   * The leader's commit index alone, for decisions that cannot wait for the next accept or
   * heartbeat.
   */
  commit: { ballot: ownBallot, decidedUpTo: slot },
  heartbeat: { ballot: ownBallot, round: count, decidedUpTo: slot },
  /** The sender knew no greater ballot when it received this heartbeat round. */
  heartbeatAcknowledged: { disk, ballot, round: count },

  /**
   * Requests decided entries above `after`. `held` lists the requester's ballots for the following
   * slots; 0 for none.
   */
  fetch: { after: slot, held: list(ballotOrNone) },
  /**
   * Decided entries. After the chunk marked `last`, the requester fetches again if it needs more.
   */
  fetched: { last: flag, decidedUpTo: slot, entries: entriesWithoutHeld },

  /**
   * From a member whose disk is not in the configuration: asks the leader to replace its old disk
   * with this one.
   */
  admissionRequest: { disk },
};

type Messages = MessagesOf<typeof quorumMessages>;
export type QuorumMessage = Messages[keyof Messages];
export type PreVote = Messages['preVote'];
export type PreVoted = Messages['preVoted'];
export type Prepare = Messages['prepare'];
export type Promised = Messages['promise'];
export type Refused = Messages['refused'];
export type SnapshotNeeded = Messages['snapshotNeeded'];
export type Accept = Messages['accept'];
export type Accepted = Messages['accepted'];
export type Commit = Messages['commit'];
export type Heartbeat = Messages['heartbeat'];
export type HeartbeatAcknowledged = Messages['heartbeatAcknowledged'];
export type Fetch = Messages['fetch'];
export type Fetched = Messages['fetched'];
export type AdmissionRequest = Messages['admissionRequest'];

export const { encode: encodeQuorumMessage, decode: decodeQuorumMessage } = createMessageCodec(
  1,
  quorumMessages,
);
