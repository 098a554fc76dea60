/**
 * Heartbeats, and the leader's side of the read index. If a majority acknowledges a heartbeat round
 * that was sent after a read arrived, no greater ballot can have decided anything before that read.
 */
import type { Slot } from '../../../../protocol/core/ids.ts';
import type { Commit, Heartbeat, HeartbeatAcknowledged } from '../model/messages.ts';
import { send, sendCommitIndex } from '../model/outbox.ts';
import { reachedByMajority, votesIn } from '../model/quorum.ts';
import type { Context, Leadership } from '../model/state.ts';
import { refuse } from './acceptor.ts';
import { applyCommitIndex, followLeader } from './learner.ts';
import { knownBallot, observeBallot } from './role.ts';

/** Marks a read that waits for the next round to be sent. */
const NO_ROUND = 0;

export function confirmLeadership(context: Context, id: number, isUrgent: boolean): void {
  const { state } = context;
  if (state.leadership === undefined) state.unconfirmed.push(id);
  else state.leadership.confirmations.push({ id, round: NO_ROUND, slot: 0 as Slot, isUrgent });
}

/** Whether every slot that earlier ballots may have decided is decided here too. */
function isEstablished({ state }: Context, leadership: Leadership): boolean {
  return state.decidedUpTo >= leadership.recoverUpTo;
}

export function sendHeartbeat(context: Context): void {
  const { state, me } = context;
  const leadership = state.leadership!;
  leadership.round++;
  leadership.heartbeatSentMs = state.nowMs;
  leadership.commitIndexSent = state.decidedUpTo;
  leadership.acknowledged.set(me, leadership.round);
  if (isEstablished(context, leadership)) {
    for (const waiting of leadership.confirmations) {
      if (waiting.round !== NO_ROUND) continue;
      waiting.round = leadership.round;
      // The read index includes the slots in flight: followers count votes too, and may have
      // replied to a write already.
      waiting.slot = (leadership.nextSlot - 1) as Slot;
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

/**
 * Confirms the reads whose round a majority has acknowledged and whose read index is decided here.
 */
export function confirmReached({ state }: Context, leadership: Leadership): void {
  if (leadership.confirmations.length === 0) return;
  const round = reachedByMajority(state.configuration, leadership.acknowledged);
  for (;;) {
    const first = leadership.confirmations[0];
    if (first === undefined || first.round === NO_ROUND || first.round > round) return;
    if (first.slot > state.decidedUpTo) return;
    leadership.confirmations.shift();
    state.confirmed.push({ id: first.id, slot: first.slot });
  }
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
    ({ round, isUrgent }) => isUrgent && round === NO_ROUND,
  );
  const isRoundInFlight = leadership.confirmations.some(
    ({ round, isUrgent }) => isUrgent && round !== NO_ROUND,
  );
  if (isWaiting && !isRoundInFlight && isEstablished(context, leadership)) sendHeartbeat(context);
  if (leadership.commitIndexSent < configurationSlot) sendCommitIndex(context);
}
