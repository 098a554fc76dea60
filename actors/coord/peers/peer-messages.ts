/**
 * Messages between coords other than those of Paxos: forwarded operations, session reports, read
 * index requests, membership and snapshot transfer. They use the same subjects as Paxos.
 */
import type { Identity } from '#protocol/znodes/operations.ts';
import { decodeError } from '../codec/bytes.ts';
import {
  ballot,
  bytes,
  count,
  createMessageCodec,
  disk,
  type Field,
  integer,
  list,
  type MessagesOf,
  nullable,
  record,
  repeatedText,
  session,
  slot,
  text,
} from '../codec/message-table.ts';
import { countFrames, type OperationFrames } from '../znodes/codec/operation-frames.ts';

const operations: Field<OperationFrames> = {
  write: (writer, frames) => writer.block(frames.bytes),
  read(reader) {
    const read = reader.block();
    return { count: countFrames(read), bytes: read };
  },
};

/** The single definition of each message and of its fields besides the sender. */
export const peerMessages = {
  /**
   * Operations forwarded to the leader of `ballot`. Each has an ascending sequence number in
   * `stream`, and none is missing between `after` and the first. `runs` encodes the sequence
   * numbers as pairs of first number and count.
   */
  forward: { stream: repeatedText(), ballot, after: count, runs: list(count), operations },
  /** The leader has the stream up to `receivedUpTo` and is missing something after it. */
  resend: { stream: text, receivedUpTo: count },
  /**
   * Sessions that were active at the sender since its last report, the latest `agoMs` ago
   * (sessions/session-reporter.ts).
   */
  sessionReport: { id: count, agoMs: count, sessions: list(session) },
  /**
   * A majority has confirmed the leader since the report arrived. The `doubtful` sessions may be
   * about to expire.
   */
  sessionReportConfirmed: { id: count, doubtful: list(session) },

  /** Read index request: which slot must the sender have applied to serve a linearizable read? */
  readIndex: { id: count },
  readIndexReply: { id: count, slot },

  /**
   * Liveness probe. NATS replies if the receiver is gone; a live receiver does not reply, but ends
   * quiescence.
   */
  probe: {},
  /** Ignored by the receiver: see `PeerTransport.evictStalledMember`. */
  padding: { bytes },
  /**
   * The leader of this ballot is shutting down or transferring leadership, so an election may start
   * at once.
   */
  leaving: { ballot },
  /**
   * Broadcast by a follower. Voting members reply at once, and the follower compares their
   * latencies.
   */
  latencyProbe: { round: count },
  latencyReply: { round: count },
  /**
   * To the leader of this ballot: a majority that excludes the leader responds much faster than it
   * does.
   */
  leaderSlow: { ballot },

  /** From a member that joined without a bootstrap and does not know the cluster's id. */
  clusterIdRequest: {},
  clusterIdReply: { clusterId: text },

  /**
   * Periodic broadcast of the sender's disk, address and durable commit index. `address` has the
   * form of `QuorumMember.address`, and is empty if the ZooKeeper port is disabled.
   */
  announcement: { disk, address: text, storedUpTo: slot },
  /**
   * Asks the leader to propose a new configuration, which will carry the id `request`. Fields that
   * the client omitted are null. `version` is the zxid of the configuration to change, or -1 for
   * any. The leader must first have applied up to `after`, as the sender has.
   */
  reconfigRequest: {
    request: text,
    joining: nullable(text),
    leaving: nullable(text),
    newMembers: nullable(text),
    version: integer,
    identities: list<Identity>(record({ scheme: text, id: text })),
    after: slot,
  },
  /**
   * The request was not proposed. Success needs no message: every member sees the configuration
   * entry.
   */
  reconfigRejected: { request: text, code: text, reason: text },

  /** Digest of the sender's tree after `slot`. Digests of different formats cannot be compared. */
  digestReport: { slot, format: count, digest: text },

  /** Requests a piece of the snapshot at `slot`; 0 means the newest snapshot. */
  snapshotRead: { slot, offset: count, length: count },
  /** `slot` is 0 if the sender has no snapshot. `size` is the size of the whole file. */
  snapshotPiece: { slot, offset: count, size: count, bytes },

  /**
   * Sent by the leader after a heartbeat: the next one may take `intervalMs`
   * (timing/quiescence.ts).
   */
  quiesce: { ballot, intervalMs: count },
};

type Messages = MessagesOf<typeof peerMessages>;
export type PeerMessage = Messages[keyof Messages];
export type Forward = Messages['forward'];
export type Resend = Messages['resend'];
export type SessionReportMessage = Messages['sessionReport'];
export type Quiesce = Messages['quiesce'];
export type LatencyProbe = Messages['latencyProbe'];
export type LatencyReply = Messages['latencyReply'];
export type LeaderSlow = Messages['leaderSlow'];
export type Announcement = Messages['announcement'];
export type ReconfigRequest = Messages['reconfigRequest'];
export type ReconfigRejected = Messages['reconfigRejected'];
export type DigestReport = Messages['digestReport'];
export type SnapshotRead = Messages['snapshotRead'];
export type SnapshotPiece = Messages['snapshotPiece'];

/** First type number; the lower ones belong to the Paxos messages. */
const FIRST_NUMBER = 128;

const codec = createMessageCodec(FIRST_NUMBER, peerMessages);
export const encodePeerMessage = codec.encode;

export function isPeerMessage(payload: Uint8Array): boolean {
  return payload[0]! >= FIRST_NUMBER;
}

/**
 * Throws BAD_REQUEST unless the payload is exactly one well-formed message. Byte fields are views
 * of the payload.
 */
export function decodePeerMessage(payload: Uint8Array): PeerMessage {
  const message = codec.decode(payload);
  if (message.type === 'forward' && countSequenceNumbers(message.runs) !== message.operations.count)
    throw decodeError('the sequence numbers of a forward do not match its operations');
  return message;
}

/** Returns undefined if the runs do not ascend or one of them is empty. */
function countSequenceNumbers(runs: readonly number[]): number | undefined {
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
