/**
 * Pre-vote (Ongaro 2014, section 9.6): before it raises its ballot, a member asks whether a majority
 * would vote for it. A member that is merely partitioned therefore cannot depose a healthy leader.
 */
import type { PreVote, PreVoted } from '../model/messages.ts';
import { send } from '../model/outbox.ts';
import { isMajority } from '../model/quorum.ts';
import type { Context } from '../model/state.ts';
import { onPeerCommitIndex } from './fetching.ts';
import { startPrepare } from './prepare.ts';
import {
  armElection,
  isKnownRemoved,
  isSavingPromise,
  knownBallot,
  observeBallot,
} from './role.ts';

export function startPreVote(context: Context): void {
  const { state, me, disk, lifecycle } = context;
  lifecycle.send({ type: 'LEADER_LOST' });
  state.leader = undefined;
  state.preVoteRound++;
  state.preVotes.clear();
  state.preVotes.set(me, disk);
  armElection(context, 0.5);
  sendPreVote(context);
  countPreVotes(context);
}

export function sendPreVote(context: Context): void {
  const { state, me } = context;
  state.preVoteSentMs = state.nowMs;
  send(context, 'all', {
    type: 'preVote',
    from: me,
    round: state.preVoteRound,
    decidedUpTo: state.decidedUpTo,
  });
}

/**
 * Grants the pre-vote only if there is no live leader and this member still has all entries that
 * the candidate lacks.
 */
export function onPreVote(context: Context, message: PreVote): void {
  const { state, me, disk } = context;
  const isServable = message.decidedUpTo >= state.log.compactedUpTo;
  send(context, message.from, {
    type: 'preVoted',
    from: me,
    disk,
    round: message.round,
    granted:
      state.mayVote &&
      isServable &&
      !isSavingPromise(context) &&
      !isKnownRemoved(context, message.from, message.decidedUpTo) &&
      !hasLiveLeader(context, message),
    ballot: knownBallot(context),
    decidedUpTo: state.decidedUpTo,
  });
  // Otherwise a member that must catch up before it votes would wait for a leader that needs its
  // vote.
  onPeerCommitIndex(context, message.from, message.decidedUpTo);
}

function hasLiveLeader({ state, lifecycle, options }: Context, { from }: PreVote): boolean {
  if (lifecycle.role() === 'leading') return true;
  if (state.leader === undefined || state.leader === from) return false;
  return state.nowMs - state.leaderContactMs < options.timing.electionTimeoutMs;
}

export function onPreVoted(context: Context, message: PreVoted): void {
  const { state, lifecycle } = context;
  observeBallot(context, message.ballot);
  onPeerCommitIndex(context, message.from, message.decidedUpTo);
  if (lifecycle.role() !== 'preVoting' || message.round !== state.preVoteRound) return;
  if (!message.granted) return;
  state.preVotes.set(message.from, message.disk);
  countPreVotes(context);
}

function countPreVotes(context: Context): void {
  const { state, lifecycle } = context;
  if (!isMajority(state.configuration, state.preVotes)) return;
  state.preVotes.clear();
  lifecycle.send({ type: 'PRE_VOTE_WON' });
  startPrepare(context);
}
