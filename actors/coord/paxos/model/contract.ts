/**
 * Inputs and outputs of the Paxos core.
 *
 * The core is pure and synchronous. It takes messages, ticks and save notifications, and returns
 * records to save, messages to send and decided entries. Values are opaque to it. It implements
 * Multi-Paxos as in "Paxos Made Simple" (Lamport 2001) and "Paxos Made Moderately Complex" (van
 * Renesse 2015), with Raft's pre-vote (Ongaro 2014, section 9.6).
 *
 * In Raft's terms a ballot is a term, a slot is a log index, and `decidedUpTo` is the commit index.
 */

import type { Ballot, DiskId, MemberId, Slot } from '#protocol/core/ids.ts';
import type { Configuration } from '#protocol/znodes/operations.ts';
import type { QuorumMessage } from './messages.ts';

/** The content of a slot. The core interprets only configurations. */
export type Value =
  | { readonly kind: 'entry'; readonly bytes: Uint8Array }
  /** Fills a gap that a new leader found. */
  | { readonly kind: 'noop' }
  | { readonly kind: 'configuration'; readonly configuration: Configuration };

/** Placeholder for a value that was evicted from memory; `ValuesOnDisk` reads it back. */
export interface StoredValue {
  readonly kind: 'stored';
  /** `valueBytes` of the evicted value. */
  readonly bytes: number;
}

/** The core's read access to the log on disk. */
export interface ValuesOnDisk {
  /** Bytes of decided, durable values that stay in memory for members that lag slightly. */
  readonly memoryBytesMax: number;
  /** Reads the value last accepted in a slot. Throws DISK_FAILED, LOG_DAMAGED. */
  read(slot: Slot): Value;
}

/**
 * A record that must be durable before any message that depends on it is sent. actors/coord/log
 * frames and checksums it.
 */
export type LogRecord =
  | { readonly kind: 'promise'; readonly ballot: Ballot }
  | { readonly kind: 'accept'; readonly slot: Slot; readonly ballot: Ballot; readonly value: Value }
  /**
   * The commit index: all slots up to here are decided and stored by this member. Needs no
   * immediate sync.
   */
  | { readonly kind: 'decided'; readonly slot: Slot };

/** The state recovered from the log at startup. */
export interface Recovered {
  readonly disk: DiskId;
  readonly promised: Ballot;
  /** The last accept of each slot above `snapshotSlot`, in ascending order. */
  readonly accepted: readonly {
    readonly slot: Slot;
    readonly ballot: Ballot;
    readonly value: Value;
  }[];
  readonly decidedUpTo: Slot;
  /** The state machine was restored from a snapshot at this slot; 0 for none. */
  readonly snapshotSlot: Slot;
  /**
   * The configuration after `snapshotSlot`, or the bootstrap's if there is no snapshot. No members
   * means not known yet.
   */
  readonly configuration: Configuration;
  /**
   * False if the disk is new or has lost synced data. The member then acknowledges no promise or
   * accept until it has caught up beyond an entry that admits this disk, and `disk` must be an id
   * that was never used before. It stays false at later startups: the core finds the admission
   * again among the decided entries.
   */
  readonly mayVote: boolean;
}

export interface PaxosTiming {
  readonly heartbeatMs: number;
  /**
   * A follower starts a pre-vote after this long without the leader, plus a random time of up to
   * the same length.
   */
  readonly electionTimeoutMs: number;
  /** Unanswered accepts and prepares are resent after this long. */
  readonly resendMs: number;
  /** How long the commit index waits for other records before it is written alone. */
  readonly commitIndexLingerMs: number;
}

/**
 * The coordinator's statechart, which owns the role. Sending an event that the current role does
 * not accept is a bug.
 */
export interface CoordinatorLifecycle {
  role():
    | 'recovering'
    | 'catchingUp'
    | 'observing'
    | 'following'
    | 'preVoting'
    | 'preparing'
    | 'leading'
    | 'stopped';
  send(
    event:
      | { readonly type: 'RECOVERED'; readonly mayVote: boolean }
      | {
          readonly type:
            | 'ADMITTED'
            | 'RETIRED'
            | 'LEADER_LOST'
            | 'PRE_VOTE_WON'
            | 'ELECTED'
            | 'SUPERSEDED'
            | 'ELECTION_TIMED_OUT'
            | 'MAJORITY_LOST'
            | 'LEADERSHIP_TRANSFERRED'
            | 'STOPPED';
        },
  ): void;
}

export interface PaxosOptions {
  readonly member: MemberId;
  readonly recovered: Recovered;
  readonly timing: PaxosTiming;
  readonly lifecycle: CoordinatorLifecycle;
  /** In [0, 1). */
  readonly random: () => number;
  readonly nowMs: number;
  /** Larger messages are split into chunks. */
  readonly messageBytesMax: number;
  readonly slotsInFlightMax: number;
  /** Most entries kept below the snapshot for members that lag slightly. */
  readonly keptSlotsMax?: number;
  /** If absent, all values stay in memory. */
  readonly valuesOnDisk?: ValuesOnDisk;
}

export interface Outgoing {
  readonly to: MemberId | 'all';
  readonly message: QuorumMessage;
  /** Whether to use the bulk connection. */
  readonly bulk: boolean;
}

export interface Decided {
  readonly slot: Slot;
  readonly value: Value;
}

/**
 * A `read` starts a round of heartbeats, and waits for the writes in flight. A `lease` uses the next
 * regular round, and does not wait for them.
 */
export type ConfirmationPurpose = 'read' | 'lease';

export interface PaxosOutput {
  /**
   * Append these in order, sync, then call `saved(token)`. Tokens ascend, and saving one implies
   * all earlier ones. If there are no records, `token` is undefined.
   */
  readonly records: readonly LogRecord[];
  readonly token?: number;
  /** Can be sent at once: the core defers messages that depend on a save until `saved`. */
  readonly messages: readonly Outgoing[];
  /** Slots to apply, in order, each exactly once. */
  readonly decided: readonly Decided[];
  /** Read indexes: the read `id` may be served once `slot` is applied. */
  readonly confirmed: readonly { readonly id: number; readonly slot: Slot }[];
  /** Reads that were not confirmed before leadership was lost; they must be requested again. */
  readonly unconfirmed: readonly number[];
  /** The peer has compacted the entries that this member lacks: fetch a snapshot from it. */
  readonly snapshotWanted?: { readonly from: MemberId };
}

/** The longest allowance for pauses (`Paxos.tick`), in election timeouts. */
export const ALLOWANCE_TIMEOUTS_MAX = 4;

export interface Paxos {
  receive(message: QuorumMessage): void;
  /**
   * Must be called at least every `heartbeatMs / 2`. A leader and its followers tolerate each
   * other's silence for `allowanceMs` beyond the election timeout. That does not delay the election
   * after `onLeaderGone` or `onLeaderResigned`.
   */
  tick(nowMs: number, allowanceMs?: number): void;
  saved(token: number): void;
  /**
   * Returns false, with no effect, if this member does not lead or the window is full. A
   * configuration takes its slot at once, and is sent when all slots below it are decided.
   */
  propose(value: Value): boolean;
  /** How many values `propose` would accept now; 0 unless leading. */
  freeSlots(): number;
  /**
   * Confirms with a majority, after this call, that this member still leads. The output has the
   * slot that must be applied before a read is served.
   */
  confirmLeadership(id: number, purpose: ConfirmationPurpose): void;
  /** Makes this member's later ballots greater than one that it knows only from a snapshot. */
  observeBallot(ballot: Ballot): void;
  /** The leader of this ballot is known to be disconnected. */
  onLeaderGone(ballot: Ballot): void;
  /** The leader of this ballot has announced that it stepped down. */
  onLeaderResigned(ballot: Ballot): void;
  /**
   * Steps down, and for `backoffMs` campaigns only if no other member does. The caller notifies the
   * peers after sending the pending messages. Has no effect unless this member leads.
   */
  transferLeadership(backoffMs: number): void;
  /** The state machine was replaced by a peer's snapshot, which is now on disk. */
  onSnapshotInstalled(slot: Slot, configuration: Configuration): void;
  /**
   * A snapshot at `slot` is on disk: compacts the entries up to it, except `keptBytesMax` for
   * lagging members. Returns the last compacted slot; the log on disk must keep everything after
   * it.
   */
  compactUpTo(slot: Slot, keptBytesMax: number): Slot;
  takeOutput(): PaxosOutput;
  status(): PaxosStatus;
  /** Throws InvariantError if an invariant is violated. */
  invariants(): void;
}

export interface PaxosStatus {
  readonly role: ReturnType<CoordinatorLifecycle['role']>;
  readonly promised: Ballot;
  /** The leader, if known. */
  readonly leader: MemberId | undefined;
  readonly leaderBallot: Ballot;
  /** When the leader's last message arrived, on the clock passed to `tick`. */
  readonly leaderContactMs: number;
  readonly decidedUpTo: Slot;
  readonly acceptedUpTo: Slot;
  /** The latest decided configuration. */
  readonly configuration: Configuration;
  /** The slot of `configuration`, or of a later snapshot from which this member has loaded it. */
  readonly configurationSlot: Slot;
  /** Whether this member leads and has proposed a configuration that is not yet decided. */
  readonly isReconfiguring: boolean;
  /** Whether this member is fetching decided entries from a peer. */
  readonly isFetching: boolean;
  /** The durable commit index: all slots up to here are decided and on this member's disk. */
  readonly storedUpTo: Slot;
}
