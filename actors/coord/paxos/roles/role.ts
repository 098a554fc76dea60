/**
 * Role changes and election timers. Each change goes through the coordinator's statechart and
 * clears the old role's state.
 */
import type { Ballot, MemberId, Slot } from '#protocol/core/ids.ts';
import { isMember, votesIn } from '../model/quorum.ts';
import type { Context } from '../model/state.ts';

/**
 * Multiplies the election timeout after a leadership transfer: any other member goes first, yet
 * this one still campaigns if none does.
 */
const BACKOFF_FACTOR = 4;

/**
 * How long a member waits for a majority's disks: a candidate for its promises, and a leader for a
 * decision. It equals `syncLimit` times `tickTime` in ZooKeeper's sample zoo.cfg.
 */
export const SYNC_TIMEOUT_MS = 10_000;

/**
 * A candidate keeps its ballot while promises are synced, because a new ballot would need the same
 * syncs again. That delays no other member: their own timers run meanwhile.
 */
export function armPrepareTimeout({ state }: Context): void {
  state.electionDeadlineMs = state.nowMs + SYNC_TIMEOUT_MS;
}

/**
 * Whether an election waits for this member's disk. It then neither starts nor supports another
 * one, so that ballots cannot follow each other faster than a majority can store them.
 */
export function isSavingPromise({ state }: Context): boolean {
  return state.deferred.some(({ message }) => message.type === 'promise');
}

export function armElection(context: Context, share = 1): void {
  const { state, options } = context;
  const timeoutMs = options.timing.electionTimeoutMs * electionTimeoutFactor(context);
  state.electionDeadlineMs = state.nowMs + share * timeoutMs * (1 + options.random());
}

export function electionTimeoutFactor({ state }: Context): number {
  return state.nowMs < state.backoffUntilMs ? BACKOFF_FACTOR : 1;
}

/**
 * Skips the election timeout, and waits only a random time that lets the others notice the change
 * too.
 */
export function electSoon({ state, options }: Context): void {
  const dueMs = state.nowMs + options.timing.heartbeatMs * (1 + options.random());
  state.electionDeadlineMs = Math.min(state.electionDeadlineMs, dueMs);
}

/** Ends a pre-vote, candidacy or leadership. Has no effect in other roles. */
export function stepDown(
  context: Context,
  reason: 'SUPERSEDED' | 'ELECTION_TIMED_OUT' | 'MAJORITY_LOST' | 'LEADERSHIP_TRANSFERRED',
): void {
  const { state, lifecycle } = context;
  const role = lifecycle.role();
  if (role !== 'preVoting' && role !== 'preparing' && role !== 'leading') return;
  for (const { id } of state.leadership?.confirmations ?? []) state.unconfirmed.push(id);
  state.leadership = undefined;
  state.candidacy = undefined;
  state.preVotes.clear();
  if (state.leader === context.me) state.leader = undefined;
  lifecycle.send({ type: reason });
  armElection(context, reason === 'ELECTION_TIMED_OUT' ? 0.5 : 1);
}

export function observeBallot({ state }: Context, ballot: Ballot): void {
  if (ballot > state.greatestBallot) state.greatestBallot = ballot;
}

/** Ballots below this one are no longer promised, accepted or followed. */
export function knownBallot({ state }: Context): Ballot {
  return Math.max(state.promised, state.leaderBallot) as Ballot;
}

/**
 * Whether `member` was removed by a configuration that it may not know. False if it has decided
 * more than this member, because a later configuration may have added it again.
 */
export function isKnownRemoved({ state }: Context, member: MemberId, decidedUpTo: Slot): boolean {
  const { configuration } = state;
  if (configuration.members.length === 0 || decidedUpTo > state.decidedUpTo) return false;
  return !isMember(configuration, member);
}

/** Only a member whose vote counts may campaign. */
export function mayCampaign({ state, me, disk }: Context): boolean {
  return state.mayVote && votesIn(state.configuration, me, disk);
}
