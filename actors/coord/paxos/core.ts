/**
 * The Paxos core of one member, pure and synchronous. This file dispatches each input to its
 * handler in roles/. A write passes through proposer, acceptor and learner; an election through
 * pre-vote, prepare, acceptor and proposer.
 */
import { assert } from '#protocol/core/errors.ts';
import type { Ballot, Slot } from '#protocol/core/ids.ts';
import type { Configuration } from '#protocol/znodes/operations.ts';
import { checkInvariants } from './invariants.ts';
import type {
  ConfirmationPurpose,
  Paxos,
  PaxosOptions,
  PaxosOutput,
  PaxosStatus,
  Value,
} from './model/contract.ts';
import { compactKeepingTail, compactUpTo, evictValues } from './model/log-view.ts';
import type { QuorumMessage } from './model/messages.ts';
import { flushAccepted, recordCommitIndex, releaseSaved, takeOutput } from './model/outbox.ts';
import { type Context, type PaxosState, recoveredState } from './model/state.ts';
import { onAccept, onPrepare } from './roles/acceptor.ts';
import { onFetch, onFetched, onSnapshotNeeded } from './roles/catch-up.ts';
import { electionTick, onLeaderGone, onLeaderResigned } from './roles/election.ts';
import { fetchMissing } from './roles/fetching.ts';
import {
  confirmLeadership,
  finishTurn,
  onCommit,
  onHeartbeat,
  onHeartbeatAcknowledged,
  sendHeartbeat,
} from './roles/heartbeat.ts';
import { advance } from './roles/learner.ts';
import { onPreVote, onPreVoted } from './roles/pre-vote.ts';
import { onRefused, startPrepare } from './roles/prepare.ts';
import {
  advanceProposals,
  freeSlots,
  leaderTick,
  onAccepted,
  onAdmissionRequest,
  onPromise,
  propose,
  transferLeadership,
} from './roles/proposer.ts';
import {
  admitWhenDurable,
  checkAdmission,
  checkRetirement,
  requestAdmission,
} from './roles/reconfiguration.ts';
import { armElection, observeBallot, stepDown } from './roles/role.ts';

/** Slots kept below a snapshot, so that a member that lags slightly needs no snapshot transfer. */
const KEPT_SLOTS_MAX = 4096;

export class PaxosCore implements Paxos {
  readonly context: Context;
  private decidedRecordMs: number;
  /** The commit index at the time of each output whose records are not yet saved. */
  private unsaved: { readonly token: number; readonly decidedUpTo: Slot }[] = [];
  private storedUpTo: Slot;

  /** Recovers from `options.recovered`, unless a test passes a copy of another core's `state`. */
  constructor(options: PaxosOptions, state?: PaxosState) {
    // The recovered values are views of whole log segments, so only the evicting log may keep them.
    const { recovered, ...kept } = options;
    const { member: me, lifecycle } = options;
    this.decidedRecordMs = options.nowMs;
    this.storedUpTo = recovered.snapshotSlot;
    this.context = {
      options: kept,
      me,
      disk: recovered.disk,
      state: state ?? recoveredState(options),
      lifecycle,
      deliver: (message) => this.dispatch(message),
    };
    if (state === undefined) this.recover();
  }

  private recover(): void {
    const { context } = this;
    const { state, lifecycle } = context;
    lifecycle.send({ type: 'RECOVERED', mayVote: state.mayVote });
    armElection(context);
    checkAdmission(context);
    checkRetirement(context);
    advance(context);
    admitWhenDurable(context);
  }

  receive(message: QuorumMessage): void {
    // Our own votes arrive through `deliver` once they are durable. An echo of a broadcast is
    // ignored.
    if (message.from === this.context.me || this.isStopped()) return;
    this.dispatch(message);
  }

  private dispatch(message: QuorumMessage): void {
    this.handle(message);
    advanceProposals(this.context);
  }

  private handle(message: QuorumMessage): void {
    const { context } = this;
    switch (message.type) {
      case 'preVote':
        onPreVote(context, message);
        break;
      case 'preVoted':
        onPreVoted(context, message);
        break;
      case 'prepare':
        onPrepare(context, message);
        break;
      case 'promise':
        onPromise(context, message);
        break;
      case 'refused':
        onRefused(context, message);
        break;
      case 'snapshotNeeded':
        onSnapshotNeeded(context, message);
        break;
      case 'accept':
        onAccept(context, message);
        break;
      case 'accepted':
        onAccepted(context, message);
        break;
      case 'commit':
        onCommit(context, message);
        break;
      case 'heartbeat':
        onHeartbeat(context, message);
        break;
      case 'heartbeatAcknowledged':
        onHeartbeatAcknowledged(context, message);
        break;
      case 'fetch':
        onFetch(context, message);
        break;
      case 'fetched':
        onFetched(context, message);
        break;
      case 'admissionRequest':
        onAdmissionRequest(context, message);
        break;
      default:
        message satisfies never;
    }
  }

  tick(nowMs: number, allowanceMs = 0): void {
    const { context } = this;
    const { state } = context;
    if (this.isStopped()) return;
    if (nowMs > state.nowMs) state.nowMs = nowMs;
    electionTick(context, allowanceMs);
    leaderTick(context, allowanceMs);
    if (state.leadership === undefined) {
      fetchMissing(context);
      requestAdmission(context);
    }
    if (state.nowMs - this.decidedRecordMs >= context.options.timing.commitIndexLingerMs) {
      this.decidedRecordMs = state.nowMs;
      recordCommitIndex(context);
    }
  }

  saved(token: number): void {
    if (this.isStopped()) return;
    while (this.unsaved[0] !== undefined && this.unsaved[0].token <= token) {
      this.storedUpTo = this.unsaved.shift()!.decidedUpTo;
    }
    releaseSaved(this.context, token);
    admitWhenDurable(this.context);
  }

  propose(value: Value): boolean {
    return !this.isStopped() && propose(this.context, value);
  }

  freeSlots(): number {
    return this.isStopped() ? 0 : freeSlots(this.context);
  }

  confirmLeadership(id: number, purpose: ConfirmationPurpose): void {
    confirmLeadership(this.context, id, purpose);
  }

  observeBallot(ballot: Ballot): void {
    observeBallot(this.context, ballot);
  }

  onLeaderGone(ballot: Ballot): void {
    onLeaderGone(this.context, ballot);
  }

  onLeaderResigned(ballot: Ballot): void {
    onLeaderResigned(this.context, ballot);
  }

  transferLeadership(restMs: number): void {
    transferLeadership(this.context, restMs);
  }

  onSnapshotInstalled(slot: Slot, configuration: Configuration): void {
    const { context } = this;
    const { state } = context;
    // We may have caught up through the log while the snapshot was being transferred.
    if (slot <= state.decidedUpTo) return;
    stepDown(context, 'SUPERSEDED');
    compactUpTo(state.log, slot);
    state.decidedUpTo = slot;
    for (const voted of state.votes.keys()) if (voted <= slot) state.votes.delete(voted);
    // The snapshot contains the decided slots that were not yet output.
    state.decided = state.decided.filter((entry) => entry.slot > slot);
    state.configuration = configuration;
    state.configurationSlot = slot;
    state.fetching = undefined;
    checkAdmission(context);
    checkRetirement(context);
    advance(context);
    admitWhenDurable(context);
    fetchMissing(context);
  }

  compactUpTo(slot: Slot, keptBytesMax: number): Slot {
    const { state, options } = this.context;
    assert(slot <= state.decidedUpTo, `cannot compact up to slot ${slot}, which is not decided`);
    compactKeepingTail(state.log, slot, options.keptSlotsMax ?? KEPT_SLOTS_MAX, keptBytesMax);
    return state.log.compactedUpTo;
  }

  takeOutput(): PaxosOutput {
    if (!this.isStopped()) finishTurn(this.context);
    flushAccepted(this.context);
    const output = takeOutput(this.context);
    const { decidedUpTo } = this.context.state;
    // The decided slots count as stored once all records so far are saved: at once, if none is
    // waiting.
    if (output.token !== undefined) this.unsaved.push({ token: output.token, decidedUpTo });
    else if (this.unsaved.length === 0) this.storedUpTo = decidedUpTo;
    const { valuesOnDisk } = this.context.options;
    if (valuesOnDisk !== undefined)
      evictValues(this.context.state.log, this.storedUpTo, valuesOnDisk.memoryBytesMax);
    return output;
  }

  status(): PaxosStatus {
    const { state, lifecycle } = this.context;
    return {
      role: lifecycle.role(),
      promised: state.promised,
      // A promise above the leader's ballot went to a candidate, so no leader is known.
      leader: state.promised > state.leaderBallot ? undefined : state.leader,
      leaderBallot: state.leaderBallot,
      leaderContactMs: state.leaderContactMs,
      decidedUpTo: state.decidedUpTo,
      acceptedUpTo: state.log.lastSlot,
      configuration: state.configuration,
      configurationSlot: state.configurationSlot,
      isReconfiguring:
        state.leadership !== undefined && state.leadership.barrier > state.decidedUpTo,
      isFetching: state.fetching !== undefined,
      storedUpTo: this.storedUpTo,
    };
  }

  invariants(): void {
    checkInvariants(this.context);
  }

  /**
   * Starts a candidacy at once, skipping the pre-vote. Used by the model checker
   * (testing/explore.ts).
   */
  campaign(): void {
    const { lifecycle, state } = this.context;
    lifecycle.send({ type: 'LEADER_LOST' });
    state.leader = undefined;
    lifecycle.send({ type: 'PRE_VOTE_WON' });
    startPrepare(this.context);
  }

  /** Sends a heartbeat at once. Used by the model checker. */
  forceHeartbeat(): void {
    sendHeartbeat(this.context);
  }

  private isStopped(): boolean {
    return this.context.lifecycle.role() === 'stopped';
  }
}
