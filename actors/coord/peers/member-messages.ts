/**
 * What coords say to each other beside Paxos, on the same subjects: operations on their way to the leader, sessions
 * that were heard of, reads that must be linearizable, and pieces of snapshots.
 */
import type { Identity } from '../../../protocol/znodes/operations.ts';
import { unreadable } from '../codec/bytes.ts';
import { countOfFrames, type OperationFrames } from '../znodes/codec/operation-frames.ts';
import {
  ballot,
  bytes,
  count,
  disk,
  type Field,
  integer,
  list,
  type MessagesOf,
  messageCodec,
  nullable,
  record,
  repeatedText,
  session,
  slot,
  text,
} from './message-table.ts';

const operations: Field<OperationFrames> = {
  write: (writer, frames) => writer.block(frames.bytes),
  read(reader) {
    const read = reader.block();
    return { count: countOfFrames(read), bytes: read };
  },
};

/** Each message and what it carries besides its sender: here alone. */
export const memberMessages = {
  /**
   * Operations of one stream, which belongs to the leadership of `ballot`: each has a place in it, ascending, and none is
   * missing between `after` and the first. `runs` are places that follow each other: the first one and how many, and the
   * same of those behind a gap.
   */
  forward: { stream: repeatedText(), ballot, after: count, runs: list(count), operations },
  /** The leader has everything of the stream up to `taken` and misses something behind it. */
  resend: { stream: text, taken: count },
  /** Sessions that the sender has heard from since it last said so, no later than `agoMs` ago (session-reports.ts). */
  touched: { id: count, agoMs: count, sessions: list(session) },
  /** A majority has confirmed the leader since that report came. Of the doubtful it does not know that they live on. */
  touchedConfirmed: { id: count, doubtful: list(session) },

  /** Up to which slot must I have applied, so that my state is as new as this question? */
  readIndex: { id: count },
  readIndexAnswer: { id: count, slot },

  /** Is anybody there? NATS answers where nobody is; who is there need not, and ends a lull. */
  probe: {},
  /** Read by nobody: see `MemberMail.weighDown`. */
  ballast: { bytes },
  /** The leader of this ballot stops in good order, or hands over: somebody else may lead at once. */
  leaving: { ballot },
  /** From a follower to all, who answer at once: how quickly one does is compared. */
  paceAsked: { round: count },
  paceTold: { round: count },
  /** To the leader of this ballot: a majority that you are not in is much quicker than you. */
  foundSlow: { ballot },

  /** From a member that joined without a bootstrap: which cluster is this? */
  clusterAsked: {},
  clusterTold: { clusterId: text },

  /**
   * To all, now and then: who and where I am, and up to where what is decided is on my disk. `address` as in a
   * configuration (`QuorumMember`); empty where no client of ZooKeeper can connect.
   */
  announced: { disk, address: text, storedUpTo: slot },
  /**
   * To the leader: propose other members. What is null was not said; the configuration that comes of it bears `request`.
   * `version` is the zxid of the one that is to be changed, -1 for any. The caller has applied up to `after`, and so must
   * have the leader.
   */
  reconfigAsked: {
    request: text,
    joining: nullable(text),
    leaving: nullable(text),
    newMembers: nullable(text),
    version: integer,
    identities: list<Identity>(record({ scheme: text, id: text })),
    after: slot,
  },
  /** Nothing was proposed. Of what was, everybody hears by its entry. */
  reconfigRefused: { request: text, code: text, reason: text },

  /** Of the sender's tree after a slot; digests of different formats cannot be compared. */
  digestTold: { slot, format: count, digest: text },

  /** For a piece of the snapshot at `slot`; 0: of whichever is newest. */
  snapshotRead: { slot, offset: count, length: count },
  /** `slot` 0: there is no snapshot. `size` is of the whole file. */
  snapshotPiece: { slot, offset: count, size: count, bytes },

  /** From the leader of this ballot, behind a heartbeat: the next one may take so long (tempo.ts). */
  lull: { ballot, forMs: count },
};

type Messages = MessagesOf<typeof memberMessages>;
export type MemberMessage = Messages[keyof Messages];
export type Forward = Messages['forward'];
export type Resend = Messages['resend'];
export type Touched = Messages['touched'];
export type Lull = Messages['lull'];
export type PaceAsked = Messages['paceAsked'];
export type PaceTold = Messages['paceTold'];
export type FoundSlow = Messages['foundSlow'];
export type Announced = Messages['announced'];
export type ReconfigAsked = Messages['reconfigAsked'];
export type ReconfigRefused = Messages['reconfigRefused'];
export type DigestTold = Messages['digestTold'];
export type SnapshotRead = Messages['snapshotRead'];
export type SnapshotPiece = Messages['snapshotPiece'];

/** Above those of Paxos' own messages. */
const FIRST_NUMBER = 128;

const codec = messageCodec(FIRST_NUMBER, memberMessages);
export const encodeMemberMessage = codec.encode;

export function isMemberMessage(payload: Uint8Array): boolean {
  return payload[0]! >= FIRST_NUMBER;
}

/** Throws BAD_REQUEST for anything but one well-formed message. Bytes in it are views. */
export function decodeMemberMessage(payload: Uint8Array): MemberMessage {
  const message = codec.decode(payload);
  if (message.type === 'forward' && countOfRuns(message.runs) !== message.operations.count)
    throw unreadable('the places of a forward are not those of its operations');
  return message;
}

/** Of places; undefined where the runs do not ascend, or one is of none. */
function countOfRuns(runs: readonly number[]): number | undefined {
  if (runs.length % 2 !== 0) return undefined;
  let [count, last] = [0, 0];
  for (let at = 0; at < runs.length; at += 2) {
    const [first, length] = [runs[at]!, runs[at + 1]!];
    if (first <= last || length === 0) return undefined;
    count += length;
    last = first + length - 1;
  }
  return count;
}
