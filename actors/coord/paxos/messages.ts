/**
 * What members of the quorum say to each other. Values are bytes within a message; decoding gives views, nothing is
 * copied.
 *
 * Any message may be lost, repeated, late or out of order: each carries the ballot, slot or round by which it is matched.
 */
import { type Ballot, ballotMember, type Slot } from '../../../protocol/core/ids.ts';
import type {
  Configuration,
  QuorumMember,
  QuorumObserver,
} from '../../../protocol/znodes/operations.ts';
import { unreadable } from '../codec/bytes.ts';
import {
  ballot,
  ballotOrNone,
  bytes,
  count,
  disk,
  entrySlot,
  type Field,
  flag,
  list,
  type MessagesOf,
  member,
  messageCodec,
  optional,
  record,
  slot,
  text,
} from '../peers/message-table.ts';
import type { Value } from './contract.ts';

/** A slot as its sender holds it. */
export interface ReportedEntry {
  readonly slot: Slot;
  readonly ballot: Ballot;
  /** Absent in an answer to `fetch` where the caller said that it holds this slot under this very ballot. */
  readonly value?: Value;
}

/** Who speaks as a leader, or wants to be one, does so under a ballot of its own. */
const ownBallot: Field<Ballot> = {
  write: ballot.write,
  read(reader, from) {
    const own = ballot.read(reader, from);
    if (ballotMember(own) !== from) throw unreadable(`${from} speaks under the ballot of another`);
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
    if (new Set(ids).size !== ids.length) throw unreadable('a member is named twice');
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
        throw unreadable(`there is no value of kind ${kind}`);
    }
  },
};

const entries = list<ReportedEntry>(record({ slot: entrySlot, ballot, value }));
const entriesWithoutHeld = list<ReportedEntry>(
  record({ slot: entrySlot, ballot, value: optional(value) }),
);

/** Each message and what it carries besides its sender: here alone. */
export const quorumMessages = {
  /** Would you follow me? Changes nothing at the receiver. */
  preVote: { round: count, decidedUpTo: slot },
  /** `ballot`: the greatest one that the sender knows of. */
  preVoted: { disk, round: count, granted: flag, ballot: ballotOrNone, decidedUpTo: slot },

  /** Phase 1a: promise this ballot, and tell what you hold above `after`. */
  prepare: { ballot: ownBallot, after: slot },
  /**
   * Phase 1b, cut into chunks: everything that the sender holds in the slots from `after` (not with it) to `upTo`
   * (with it). The last chunk reaches to the end of the log, whatever its `upTo`. Chunks of several sendings may be cut
   * at different slots: what counts is that together they cover everything above the candidate's decided slot.
   * Entries up to `decidedUpTo` are decided.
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
  /** To the sender of a prepare, accept or heartbeat under `refused`: a greater `ballot` has been seen. */
  refused: { refused: ballot, ballot },
  /** The entries that were asked for, up to this slot, are forgotten here: fetch a snapshot first. */
  snapshotNeeded: { forgottenUpTo: slot },

  /** Phase 2a. `decidedUpTo` is the sender's decided mark, under its ballot. */
  accept: { ballot: ownBallot, slot: entrySlot, decidedUpTo: slot, value },
  /** Phase 2b: these slots are on this disk under this ballot. */
  accepted: { disk, ballot, slots: list(entrySlot) },

  /** The decided mark alone, at once after a decision that no accept carries on. */
  mark: { ballot: ownBallot, decidedUpTo: slot },
  heartbeat: { ballot: ownBallot, round: count, decidedUpTo: slot },
  /** The sender had seen no greater ballot when this round reached it. */
  heartbeatAcknowledged: { disk, ballot, round: count },

  /** Asks for decided entries above `after`. `held`: the ballots under which the caller holds the slots after it, 0 for none. */
  fetch: { after: slot, held: list(ballotOrNone) },
  /** Decided entries. After the chunk marked `last` the caller asks again if it wants more. */
  fetched: { last: flag, decidedUpTo: slot, entries: entriesWithoutHeld },

  /** From a member whose disk is not in the configuration: propose one with this disk in place of the old. */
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
export type Mark = Messages['mark'];
export type Heartbeat = Messages['heartbeat'];
export type HeartbeatAcknowledged = Messages['heartbeatAcknowledged'];
export type Fetch = Messages['fetch'];
export type Fetched = Messages['fetched'];
export type AdmissionRequest = Messages['admissionRequest'];

export const { encode: encodeQuorumMessage, decode: decodeQuorumMessage } = messageCodec(
  1,
  quorumMessages,
);
