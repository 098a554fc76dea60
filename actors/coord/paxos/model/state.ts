/**
 * The whole state of the Paxos core as plain data (maps, arrays, numbers and shared immutable
 * values), so that it can be copied and compared. The role is not here: the coordinator's
 * statechart owns it.
 */
import {
  type Ballot,
  type DiskId,
  type MemberId,
  NO_BALLOT,
  type Slot,
} from '#protocol/core/ids.ts';
import type { Configuration } from '#protocol/znodes/operations.ts';
import type {
  ConfirmationPurpose,
  CoordinatorLifecycle,
  Decided,
  LogRecord,
  Outgoing,
  PaxosOptions,
  Value,
} from './contract.ts';
import { emptyLog, type LogView, putEntry } from './log-view.ts';
import type { QuorumMessage, ReportedEntry } from './messages.ts';

/** The chunks of one member's promise received so far. */
export interface PromiseProgress {
  readonly disk: DiskId;
  /**
   * Slot ranges reported completely, sorted and disjoint. The range of the last chunk ends at
   * Infinity.
   */
  ranges: { readonly after: number; readonly upTo: number }[];
  readonly entries: Map<Slot, ReportedEntry>;
}

/** This member's own ballot, from its prepare to the end of its leadership. */
export interface Candidacy {
  readonly ballot: Ballot;
  readonly promises: Map<MemberId, PromiseProgress>;
  /** Until then the member must not lead, because it could choose the same ballot after a crash. */
  isOwnPromiseSaved: boolean;
  sentMs: number;
}

export interface Proposal {
  readonly slot: Slot;
  readonly value: Value;
  readonly votes: Map<MemberId, DiskId>;
  readonly proposedMs: number;
  sentMs: number;
}

/** A pending call of `confirmLeadership`. */
export interface Confirmation {
  readonly id: number;
  /** The heartbeat round that a majority must acknowledge. */
  round: number;
  /** The slot that must be decided here. */
  slot: Slot;
  readonly purpose: ConfirmationPurpose;
}

export interface Leadership {
  nextSlot: Slot;
  /**
   * Slots up to here may have been chosen or proposed under earlier ballots, and are re-proposed
   * before any new value.
   */
  recoverUpTo: Slot;
  /** Slot of the last proposed configuration. Nothing beyond it is proposed until it is decided. */
  barrier: Slot;
  /** The configuration for `barrier`, while slots below it are in flight. */
  waitingConfiguration: Value | undefined;
  readonly inFlight: Map<Slot, Proposal>;
  readonly lastContactMs: Map<MemberId, number>;
  /**
   * The last heartbeat round sent. `acknowledged` has the last round that each member acknowledged.
   */
  round: number;
  heartbeatSentMs: number;
  readonly acknowledged: Map<MemberId, number>;
  confirmations: Confirmation[];
  commitIndexSent: Slot;
}

export interface DeferredMessage extends Outgoing {
  /** The message is sent when this token is saved. */
  readonly token: number;
}

export interface PaxosState {
  nowMs: number;
  // ── acceptor ──
  promised: Ballot;
  /**
   * Whether this disk votes: true as recovered or after admission, false while observing or
   * removed.
   */
  mayVote: boolean;
  readonly log: LogView;
  // ── learner ──
  decidedUpTo: Slot;
  configuration: Configuration;
  /** The slot in which `configuration` was decided; 0 for the bootstrap's. */
  configurationSlot: Slot;
  leaderCommit: { readonly ballot: Ballot; readonly upTo: Slot };
  /** Votes under `leaderBallot` for slots that are not yet decided here. */
  readonly votes: Map<Slot, Map<MemberId, DiskId>>;
  /** This disk may vote once this token is saved. */
  admissionToken: number | undefined;
  admissionRequestedMs: number;
  // ── election ──
  /** Undefined until a leader is heard, and again once it has timed out, left or been removed. */
  leader: MemberId | undefined;
  leaderBallot: Ballot;
  leaderContactMs: number;
  greatestBallot: Ballot;
  electionDeadlineMs: number;
  /** End of the election backoff after a leadership transfer. */
  backoffUntilMs: number;
  preVoteRound: number;
  preVoteSentMs: number;
  readonly preVotes: Map<MemberId, DiskId>;
  // ── proposer ──
  candidacy: Candidacy | undefined;
  leadership: Leadership | undefined;
  // ── catch-up ──
  /** The highest commit index received from each peer. */
  readonly peerCommitIndexes: Map<MemberId, Slot>;
  /** The request for missed decided entries, while this member waits for the peer's reply. */
  fetching: { readonly from: MemberId; sentMs: number } | undefined;
  snapshotWantedMs: number;
  // ── output ──
  records: LogRecord[];
  nextToken: number;
  savedToken: number;
  /** The last token that messages may have to wait for. `decided` records alone need no sync. */
  syncToken: number;
  decidedRecorded: Slot;
  deferred: DeferredMessage[];
  /** The slots accepted in this turn, which one message acknowledges. Undefined if none wait. */
  accepted: { ballot: Ballot; slots: Slot[] } | undefined;
  messages: Outgoing[];
  decided: Decided[];
  confirmed: { readonly id: number; readonly slot: Slot }[];
  unconfirmed: number[];
  /** Set when a peer has compacted entries that we lack, so that we need its snapshot. */
  snapshotWanted: { readonly from: MemberId } | undefined;
}

/** The argument of every function of the core. */
export interface Context {
  readonly options: Omit<PaxosOptions, 'recovered'>;
  readonly me: MemberId;
  readonly disk: DiskId;
  readonly state: PaxosState;
  readonly lifecycle: CoordinatorLifecycle;
  /** Delivers a message to this member itself: its own vote, once that is durable. */
  readonly deliver: (message: QuorumMessage) => void;
}

export function recoveredState(options: PaxosOptions): PaxosState {
  const { recovered, nowMs } = options;
  const decidedUpTo = Math.max(recovered.decidedUpTo, recovered.snapshotSlot) as Slot;
  let promised = recovered.promised;
  const log = emptyLog(recovered.snapshotSlot);
  for (const { slot, ballot, value } of recovered.accepted) {
    if (slot <= recovered.snapshotSlot) continue;
    putEntry(log, { slot, ballot, value, decided: slot <= decidedUpTo });
    // An accepted entry implies the promise of its ballot. The coord's log applies that itself
    // when it recovers, so this matters only for a store that returns just its promise records. We
    // repeat it, because with a lower promise an older leader could overwrite the entry.
    if (ballot > promised) promised = ballot;
  }
  return {
    nowMs,
    promised,
    mayVote: recovered.mayVote,
    log,
    // The tree has only the snapshot. The core advances from there over the entries marked as
    // decided, and so outputs them again.
    decidedUpTo: recovered.snapshotSlot,
    configuration: recovered.configuration,
    configurationSlot: recovered.snapshotSlot,
    leaderCommit: { ballot: NO_BALLOT, upTo: 0 as Slot },
    votes: new Map(),
    admissionToken: undefined,
    admissionRequestedMs: Number.NEGATIVE_INFINITY,
    leader: undefined,
    leaderBallot: NO_BALLOT,
    leaderContactMs: Number.NEGATIVE_INFINITY,
    greatestBallot: promised,
    electionDeadlineMs: nowMs,
    backoffUntilMs: Number.NEGATIVE_INFINITY,
    preVoteRound: 0,
    preVoteSentMs: nowMs,
    preVotes: new Map(),
    candidacy: undefined,
    leadership: undefined,
    peerCommitIndexes: new Map(),
    fetching: undefined,
    snapshotWantedMs: Number.NEGATIVE_INFINITY,
    records: [],
    nextToken: 1,
    savedToken: 0,
    syncToken: 0,
    decidedRecorded: decidedUpTo,
    deferred: [],
    accepted: undefined,
    messages: [],
    decided: [],
    confirmed: [],
    unconfirmed: [],
    snapshotWanted: undefined,
  };
}
