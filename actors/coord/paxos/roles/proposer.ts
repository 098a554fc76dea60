/**
 * The proposer. A new leader first re-proposes the slots that earlier ballots may have chosen, then
 * new values. Each slot takes one round trip, and slots are pipelined up to the window size. The
 * leader's own vote counts once it is saved.
 *
 * `barrier` is the slot of the last proposed configuration. Nothing is proposed beyond it until it
 * is decided, because it determines whose votes count for the later slots.
 */
import { assert } from '#protocol/core/errors.ts';
import { type Ballot, NO_SLOT, type Slot } from '#protocol/core/ids.ts';
import type { Value } from '../model/contract.ts';
import { markDecided, NOOP, valueBytes } from '../model/log-view.ts';
import type { Accepted, AdmissionRequest, Promised } from '../model/messages.ts';
import { acknowledgeAccept, send, sendCommitIndex } from '../model/outbox.ts';
import { isMajority, reachedByMajority } from '../model/quorum.ts';
import type { Context, Leadership, Proposal } from '../model/state.ts';
import { acceptEntry } from './durable.ts';
import { confirmReached, recordContact, sendHeartbeat } from './heartbeat.ts';
import { advance, learnAccepted, learnDecided } from './learner.ts';
import { requestNextChunks } from './prepare.ts';
import {
  addChunk,
  completePromises,
  dropReports,
  lastReportedSlot,
  reportedAt,
} from './promises.ts';
import { planAdmission } from './reconfiguration.ts';
import { stepDown } from './role.ts';

/** Limits the accepts resent per tick, so that a slow majority is not flooded. */
const RESEND_BYTES_MAX = 4 * 1024 * 1024;
/** The interval between the resends of one accept doubles, up to this multiple of `resendMs`. */
const RESEND_BACKOFF_FACTOR_MAX = 8;

export function onPromise(context: Context, message: Promised): void {
  const { state, me, lifecycle } = context;
  if (message.ballot !== state.candidacy?.ballot) return;
  if (message.from === me && message.last) state.candidacy.isOwnPromiseSaved = true;
  addChunk(context, message);
  learnDecided(
    context,
    message.entries.filter((entry) => entry.slot <= message.decidedUpTo),
  );
  // This promise has arrived after we were elected. It is recorded all the same: after a change of
  // membership we may keep leading only with promises from a majority of the new members.
  if (lifecycle.role() !== 'preparing') return;
  if (
    // The others may be a majority before our own promise is on disk. If we led now and crashed, we
    // could choose the same ballot again, and propose other values under it.
    state.candidacy.isOwnPromiseSaved &&
    isMajority(state.configuration, completePromises(context))
  ) {
    lifecycle.send({ type: 'ELECTED' });
    startLeading(context);
  } else requestNextChunks(context, message);
}

function startLeading(context: Context): void {
  const { state, me } = context;
  state.leader = me;
  state.leaderBallot = state.candidacy!.ballot;
  state.leadership = {
    nextSlot: (state.decidedUpTo + 1) as Slot,
    recoverUpTo: lastReportedSlot(context),
    barrier: NO_SLOT,
    waitingConfiguration: undefined,
    inFlight: new Map(),
    lastContactMs: new Map(state.configuration.members.map(({ id }) => [id, state.nowMs])),
    round: 0,
    heartbeatSentMs: state.nowMs,
    acknowledged: new Map(),
    confirmations: [],
    commitIndexSent: NO_SLOT,
  };
  sendHeartbeat(context);
}

/**
 * Called after each message, since any may decide slots. Drops decided proposals and continues
 * recovery and reads.
 */
export function advanceProposals(context: Context): void {
  const { state } = context;
  const { leadership } = state;
  if (leadership === undefined) return;
  for (const slot of leadership.inFlight.keys()) {
    if (slot <= state.decidedUpTo) leadership.inFlight.delete(slot);
  }
  dropReports(context, state.decidedUpTo);
  // Slots were decided that we have not proposed: a late promise has reported them as decided.
  if (leadership.nextSlot <= state.decidedUpTo) {
    leadership.nextSlot = (state.decidedUpTo + 1) as Slot;
  }
  proposeRecovered(context, leadership);
  proposeWaitingConfiguration(context, leadership);
  confirmReached(context, leadership);
}

function proposeRecovered(context: Context, leadership: Leadership): void {
  const { state } = context;
  while (state.leadership === leadership && leadership.nextSlot <= leadership.recoverUpTo) {
    if (freeWindowSlots(context, leadership) <= 0) return;
    const slot = leadership.nextSlot;
    const known = state.log.entries.get(slot);
    // We know this slot's decision, for example from a promise, although a slot below it is open.
    if (known?.decided) {
      leadership.nextSlot = (slot + 1) as Slot;
      if (known.value.kind === 'configuration') leadership.barrier = slot;
    } else {
      // If no promise reports a value for this slot, none was chosen, and a no-op fills the gap.
      proposeNext(context, leadership, reportedAt(context, slot)?.value ?? NOOP);
    }
  }
}

function freeWindowSlots({ state, options }: Context, leadership: Leadership): number {
  if (leadership.barrier > state.decidedUpTo) return 0;
  return options.slotsInFlightMax - (leadership.nextSlot - 1 - state.decidedUpTo);
}

/** How many new values may be proposed now. */
export function freeSlots(context: Context): number {
  const { leadership } = context.state;
  if (leadership === undefined || leadership.nextSlot <= leadership.recoverUpTo) return 0;
  return Math.max(0, freeWindowSlots(context, leadership));
}

export function propose(context: Context, value: Value): boolean {
  const { leadership } = context.state;
  if (leadership === undefined || freeSlots(context) === 0) return false;
  if (value.kind === 'configuration') {
    leadership.barrier = leadership.nextSlot;
    leadership.waitingConfiguration = value;
    proposeWaitingConfiguration(context, leadership);
  } else proposeNext(context, leadership, value);
  return true;
}

/**
 * A configuration is sent only into the first undecided slot, so that the next leader either
 * recovers it or overwrites it with its first entry. Further ahead it could stay unnoticed, and be
 * recovered after a later configuration.
 */
function proposeWaitingConfiguration(context: Context, leadership: Leadership): void {
  const { waitingConfiguration, barrier } = leadership;
  if (waitingConfiguration === undefined || barrier > context.state.decidedUpTo + 1) return;
  leadership.waitingConfiguration = undefined;
  proposeNext(context, leadership, waitingConfiguration);
}

function proposeNext(context: Context, leadership: Leadership, value: Value): void {
  const { state } = context;
  const { ballot } = state.candidacy!;
  assert(state.promised === ballot, "the leader's promise differs from its own ballot");
  const slot = leadership.nextSlot;
  leadership.nextSlot = (slot + 1) as Slot;
  if (value.kind === 'configuration') leadership.barrier = slot;
  const { nowMs } = state;
  const proposal: Proposal = { slot, value, votes: new Map(), proposedMs: nowMs, sentMs: nowMs };
  leadership.inFlight.set(slot, proposal);
  acceptEntry(context, slot, ballot, value, false);
  sendAccept(context, 'all', ballot, proposal);
  acknowledgeAccept(context, ballot, slot);
}

function sendAccept(
  context: Context,
  to: Parameters<typeof send>[1],
  ballot: Ballot,
  { slot, value }: Proposal,
): void {
  const { state, me } = context;
  if (to === 'all') state.leadership!.commitIndexSent = state.decidedUpTo;
  send(context, to, {
    type: 'accept',
    from: me,
    ballot,
    slot,
    value,
    decidedUpTo: state.decidedUpTo,
  });
}

export function onAccepted(context: Context, message: Accepted): void {
  const { state } = context;
  const { leadership } = state;
  if (leadership === undefined || message.ballot !== state.candidacy?.ballot) {
    learnAccepted(context, message);
    return;
  }
  recordContact(context, leadership, message);
  for (const slot of message.slots) {
    const proposal = leadership.inFlight.get(slot);
    proposal?.votes.set(message.from, message.disk);
  }
  decideVoted(context, leadership, message.ballot);
}

/**
 * Decides in slot order, because a slot's configuration is known only when all slots below it are
 * decided.
 */
function decideVoted(context: Context, leadership: Leadership, ballot: Ballot): void {
  const { state, me } = context;
  // A decided configuration ends our leadership if it removes us, or if we lack promises from a
  // majority of its members.
  while (state.leadership === leadership) {
    const slot = (state.decidedUpTo + 1) as Slot;
    const proposal = leadership.inFlight.get(slot);
    if (proposal === undefined) return;
    if (!isMajority(state.configuration, proposal.votes)) return;
    leadership.inFlight.delete(slot);
    const entry = state.log.entries.get(slot);
    assert(entry?.ballot === ballot, 'a slot was lost while it was in flight');
    markDecided(state.log, entry);
    advance(context);
    // The followers have decided this slot without us, because our disk is slower. With three
    // members they do not see each other's votes, and would wait for ours. So we tell them now.
    if (!proposal.votes.has(me) && state.leadership === leadership) sendCommitIndex(context);
  }
}

/**
 * Sends heartbeats and resends. Steps down if no majority has replied for an election timeout
 * (etcd's CheckQuorum).
 */
export function leaderTick(context: Context, allowanceMs: number): void {
  const { state, me, options } = context;
  const { leadership } = state;
  if (leadership === undefined) return;
  leadership.lastContactMs.set(me, state.nowMs);
  const contactMs = reachedByMajority(state.configuration, leadership.lastContactMs);
  if (state.nowMs - contactMs >= options.timing.electionTimeoutMs + allowanceMs) {
    stepDown(context, 'MAJORITY_LOST');
    return;
  }
  resendAccepts(context, leadership);
  if (state.nowMs - leadership.heartbeatSentMs >= options.timing.heartbeatMs)
    sendHeartbeat(context);
}

/**
 * Leadership transfer: steps down and backs off from elections. The next leader completes the
 * proposals in flight.
 */
export function transferLeadership(context: Context, backoffMs: number): void {
  const { state } = context;
  if (state.leadership === undefined) return;
  state.backoffUntilMs = state.nowMs + backoffMs;
  stepDown(context, 'LEADERSHIP_TRANSFERRED');
}

/** A vote is more often late than lost, and then each resend only adds to the follower's load. */
function computeResendDelayMs({ options }: Context, { proposedMs, sentMs }: Proposal): number {
  const { resendMs } = options.timing;
  return Math.min(Math.max(resendMs, sentMs - proposedMs), RESEND_BACKOFF_FACTOR_MAX * resendMs);
}

function resendAccepts(context: Context, leadership: Leadership): void {
  const { state, me } = context;
  let bytes = 0;
  for (const proposal of leadership.inFlight.values()) {
    if (state.nowMs - proposal.sentMs < computeResendDelayMs(context, proposal)) continue;
    bytes += valueBytes(proposal.value);
    // The first accept is resent whatever its size, or a large one would never be.
    if (bytes > RESEND_BYTES_MAX && bytes > valueBytes(proposal.value)) return;
    proposal.sentMs = state.nowMs;
    for (const { id } of state.configuration.members) {
      if (id !== me && !proposal.votes.has(id)) {
        sendAccept(context, id, state.candidacy!.ballot, proposal);
      }
    }
  }
}

export function onAdmissionRequest(context: Context, message: AdmissionRequest): void {
  const value = planAdmission(context, message);
  if (value !== undefined) propose(context, value);
}
