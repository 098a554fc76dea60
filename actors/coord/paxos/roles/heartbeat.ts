/**
 * Heartbeats, and the leader's side of the read index. If a majority acknowledges a heartbeat round
 * that was sent after a read arrived, no greater ballot can have decided anything before that read.
 *
 * A read index is the slot that a member must have applied before it serves such a read. The leader
 * also uses confirmations for leases: its promises not to expire the clients' sessions early.
 */
import type { Slot } from '#protocol/core/ids.ts';
import type { ConfirmationPurpose } from '../model/contract.ts';
import type { Commit, Heartbeat, HeartbeatAcknowledged } from '../model/messages.ts';
import { send, sendCommitIndex } from '../model/outbox.ts';
import { reachedByMajority, votesIn } from '../model/quorum.ts';
import type { Confirmation, Context, Leadership } from '../model/state.ts';
import { refuse } from './acceptor.ts';
import { applyCommitIndex, followLeader } from './learner.ts';
import { knownBallot, observeBallot, SYNC_TIMEOUT_MS } from './role.ts';

/** Marks a confirmation that waits for the next round to be sent. */
const NO_ROUND = 0;

export function confirmLeadership(
  context: Context,
  id: number,
  purpose: ConfirmationPurpose,
): void {
  const { state } = context;
  if (state.leadership === undefined) state.unconfirmed.push(id);
  else state.leadership.confirmations.push({ id, round: NO_ROUND, slot: 0 as Slot, purpose });
}

/** Whether every slot that earlier ballots may have decided is decided here too. */
function isEstablished({ state }: Context, leadership: Leadership): boolean {
  return state.decidedUpTo >= leadership.recoverUpTo;
}

/**
 * A read index includes the slots in flight: followers count votes too, and may have replied to a
 * write already. A lease does not wait for them, or slow disks would cost all clients their leases.
 * It waits for a recovered or proposed configuration, which decides whose acknowledgements count,
 * and for a write that has stalled, so that clients notice.
 */
function chooseAwaitedSlot(
  { state }: Context,
  { inFlight, nextSlot, recoverUpTo, barrier }: Leadership,
  { purpose }: Confirmation,
): Slot {
  const oldest = inFlight.get((state.decidedUpTo + 1) as Slot);
  const isStalled = oldest !== undefined && state.nowMs - oldest.proposedMs >= SYNC_TIMEOUT_MS;
  return (purpose === 'read' || isStalled ? nextSlot - 1 : Math.max(recoverUpTo, barrier)) as Slot;
}

export function sendHeartbeat(context: Context): void {
  const { state, me } = context;
  const leadership = state.leadership!;
  leadership.round++;
  leadership.heartbeatSentMs = state.nowMs;
  leadership.commitIndexSent = state.decidedUpTo;
  leadership.acknowledged.set(me, leadership.round);
  // A new leader is still re-proposing the slots of earlier ballots, which may hold writes that
  // clients have seen. Until those are decided, confirmations wait for a later round.
  if (isEstablished(context, leadership)) {
    for (const waiting of leadership.confirmations) {
      if (waiting.round !== NO_ROUND) continue;
      waiting.round = leadership.round;
      waiting.slot = chooseAwaitedSlot(context, leadership, waiting);
    }
  }
  send(context, 'all', {
    type: 'heartbeat',
    from: me,
    ballot: state.candidacy!.ballot,
    round: leadership.round,
    decidedUpTo: state.decidedUpTo,
  });
  confirmReached(context, leadership);
}

export function onHeartbeat(context: Context, message: Heartbeat): void {
  if (!follow(context, message)) return;
  const { me, disk, state } = context;
  if (!state.mayVote) return;
  send(context, message.from, {
    type: 'heartbeatAcknowledged',
    from: me,
    disk,
    ballot: message.ballot,
    round: message.round,
  });
}

export function onCommit(context: Context, message: Commit): void {
  follow(context, message);
}

function follow(context: Context, message: Heartbeat | Commit): boolean {
  observeBallot(context, message.ballot);
  if (message.ballot < knownBallot(context)) {
    refuse(context, message.from, message.ballot);
    return false;
  }
  followLeader(context, message.from, message.ballot, message.decidedUpTo);
  applyCommitIndex(context, message.from, message.ballot, message.decidedUpTo);
  return true;
}

export function onHeartbeatAcknowledged(context: Context, message: HeartbeatAcknowledged): void {
  const { state } = context;
  const { leadership } = state;
  if (leadership === undefined || message.ballot !== state.candidacy?.ballot) return;
  recordContact(context, leadership, message);
  // The sender was removed, or its disk is not the one that holds its vote.
  if (!votesIn(state.configuration, message.from, message.disk)) return;
  const before = leadership.acknowledged.get(message.from) ?? NO_ROUND;
  if (message.round > before) leadership.acknowledged.set(message.from, message.round);
  confirmReached(context, leadership);
}

/** Records that a voter has replied, to a heartbeat or an accept. */
export function recordContact(
  { state }: Context,
  leadership: Leadership,
  { from, disk }: Pick<HeartbeatAcknowledged, 'from' | 'disk'>,
): void {
  if (votesIn(state.configuration, from, disk)) leadership.lastContactMs.set(from, state.nowMs);
}

/** Outputs the confirmations whose round a majority has acknowledged and whose slot is decided here. */
export function confirmReached({ state }: Context, leadership: Leadership): void {
  if (leadership.confirmations.length === 0) return;
  const reachedRound = reachedByMajority(state.configuration, leadership.acknowledged);
  const pending: Confirmation[] = [];
  for (const waiting of leadership.confirmations) {
    const { id, round, slot } = waiting;
    if (round === NO_ROUND || round > reachedRound || slot > state.decidedUpTo)
      pending.push(waiting);
    else state.confirmed.push({ id, slot });
  }
  leadership.confirmations = pending;
}

/**
 * Called at the end of a turn: sends one heartbeat round for all reads of the turn. Also announces
 * a decided configuration, because followers cannot count votes until they know it. Other decisions
 * need no message: followers learn them from the votes, or from the next accept or heartbeat.
 */
export function finishTurn(context: Context): void {
  const { leadership, configurationSlot } = context.state;
  if (leadership === undefined) return;
  const isWaiting = leadership.confirmations.some(
    ({ round, purpose }) => purpose === 'read' && round === NO_ROUND,
  );
  const isRoundInFlight = leadership.confirmations.some(
    ({ round, purpose }) => purpose === 'read' && round !== NO_ROUND,
  );
  // Reads start only one round at a time. Those that arrive meanwhile share the next.
  if (isWaiting && !isRoundInFlight && isEstablished(context, leadership)) sendHeartbeat(context);
  if (leadership.commitIndexSent < configurationSlot) sendCommitIndex(context);
}
