/**
 * Election timing: starts and abandons candidacies. A candidacy is a pre-vote (pre-vote.ts)
 * followed by Paxos phase 1 (prepare.ts).
 */
import type { Ballot } from '#protocol/core/ids.ts';
import { send } from '../model/outbox.ts';
import type { Context } from '../model/state.ts';
import { sendPreVote, startPreVote } from './pre-vote.ts';
import { resendPrepare } from './prepare.ts';
import {
  armElection,
  electionTimeoutFactor,
  isSavingPromise,
  mayCampaign,
  stepDown,
} from './role.ts';

export function electionTick(context: Context, allowanceMs: number): void {
  const { state, lifecycle, options } = context;
  const isDue =
    state.nowMs >= state.electionDeadlineMs + (state.leader === undefined ? 0 : allowanceMs);
  switch (lifecycle.role()) {
    case 'catchingUp':
    case 'observing':
    case 'following':
      if (isDue && mayCampaign(context) && !isSavingPromise(context)) startPreVote(context);
      else if (isDue) pollPeers(context);
      return;
    case 'preVoting':
      if (isDue) stepDown(context, 'ELECTION_TIMED_OUT');
      else if (state.nowMs - state.preVoteSentMs >= options.timing.resendMs) sendPreVote(context);
      return;
    case 'preparing':
      if (isDue) stepDown(context, 'ELECTION_TIMED_OUT');
      else resendPrepare(context);
      return;
    default:
      return;
  }
}

/**
 * The leader is disconnected, so a follower campaigns at once, unless it backs off after a transfer.
 * A member that has not noticed yet refuses the pre-vote, probes the leader, and campaigns itself.
 */
export function onLeaderGone(context: Context, ballot: Ballot): void {
  const isBackingOff = electionTimeoutFactor(context) > 1;
  const waitMs = isBackingOff ? context.options.timing.heartbeatMs : 0;
  if (loseLeader(context, ballot, waitMs)) electionTick(context, 0);
}

/**
 * The leader has announced its resignation to all members, so followers wait only for a random
 * jitter.
 */
export function onLeaderResigned(context: Context, ballot: Ballot): void {
  const { heartbeatMs } = context.options.timing;
  loseLeader(context, ballot, heartbeatMs * context.options.random());
}

/** Returns false, with no effect, unless this member follows the leader of `ballot`. */
function loseLeader(context: Context, ballot: Ballot, waitMs: number): boolean {
  const { state, lifecycle } = context;
  if (lifecycle.role() !== 'following' || state.leader === undefined) return false;
  if (state.leaderBallot !== ballot) return false;
  state.leader = undefined;
  state.electionDeadlineMs = Math.min(
    state.electionDeadlineMs,
    state.nowMs + waitMs * electionTimeoutFactor(context),
  );
  return true;
}

/**
 * Election timeout of a member that cannot campaign. It forgets the leader, so that clients stop
 * trusting it, and polls all peers for decided entries: it may have been added by a configuration
 * that only removed members know, and those do not campaign.
 */
function pollPeers(context: Context): void {
  const { state, me } = context;
  state.leader = undefined;
  armElection(context);
  send(context, 'all', { type: 'fetch', from: me, after: state.decidedUpTo, held: [] });
}
