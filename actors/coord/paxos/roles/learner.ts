/**
 * The learner: advances the commit index (`decidedUpTo`) and outputs each decided slot once, in
 * order. A slot is learned from the leader's commit index, by counting votes, or by fetching it.
 */

import { assert } from '#protocol/core/errors.ts';
import type { Ballot, MemberId, Slot } from '#protocol/core/ids.ts';
import { type LogEntry, markDecided, maybeSameValue } from '../model/log-view.ts';
import type { Accepted, ReportedEntry } from '../model/messages.ts';
import { isMajority } from '../model/quorum.ts';
import type { Context } from '../model/state.ts';
import { loadValue } from '../model/values.ts';
import { acceptEntry, raisePromise } from './durable.ts';
import { onPeerCommitIndex } from './fetching.ts';
import { onConfigurationDecided } from './reconfiguration.ts';
import { armElection, isKnownRemoved, stepDown } from './role.ts';

/** Votes and fetched entries further ahead of the commit index are dropped. */
const LEARN_AHEAD_SLOTS_MAX = 4096;

/**
 * Handles any message of a leader whose ballot is not below the known one. `decidedUpTo` is that
 * leader's commit index.
 */
export function followLeader(
  context: Context,
  leader: MemberId,
  ballot: Ballot,
  decidedUpTo: Slot,
): void {
  const { state } = context;
  if (ballot < state.leaderBallot) return;
  if (ballot > state.leaderBallot) state.votes.clear();
  state.leaderBallot = ballot;
  const ownBallot = state.candidacy?.ballot;
  // A configuration that we have decided removes this leader, which may not know that yet. It steps
  // down as soon as it learns of it, so following it would only delay the election.
  if (isKnownRemoved(context, leader, decidedUpTo)) {
    state.leader = undefined;
    if (ownBallot !== undefined && ownBallot < ballot) stepDown(context, 'SUPERSEDED');
    return;
  }
  state.leader = leader;
  state.leaderContactMs = state.nowMs;
  if (ownBallot === undefined || ownBallot < ballot) stepDown(context, 'SUPERSEDED');
  armElection(context);
}

/**
 * Applies the leader's commit index. It decides only entries accepted under that leader's ballot:
 * an entry of another ballot may differ from the chosen value, so it is fetched instead.
 */
export function applyCommitIndex(
  context: Context,
  from: MemberId,
  ballot: Ballot,
  upTo: Slot,
): void {
  const { state } = context;
  if (
    ballot > state.leaderCommit.ballot ||
    (ballot === state.leaderCommit.ballot && upTo > state.leaderCommit.upTo)
  ) {
    state.leaderCommit = { ballot, upTo };
  }
  advance(context);
  onPeerCommitIndex(context, from, upTo);
}

function isDecidedByCommitIndex({ state }: Context, entry: LogEntry): boolean {
  return entry.slot <= state.leaderCommit.upTo && entry.ballot === state.leaderCommit.ballot;
}

/**
 * An entry of the leader's ballot is decided once a majority has accepted it under that ballot. The
 * leader must have known the configuration used for counting: a proposal made under an earlier one
 * was addressed to other members.
 */
function isDecidedByVotes({ state }: Context, entry: LogEntry): boolean {
  const { leaderCommit, leaderBallot, configurationSlot } = state;
  if (entry.ballot !== leaderBallot) return false;
  if (leaderCommit.ballot !== leaderBallot || leaderCommit.upTo < configurationSlot) return false;
  const votes = state.votes.get(entry.slot);
  return votes !== undefined && isMajority(state.configuration, votes);
}

/**
 * Counts a peer's votes under the current leader's ballot. They arrive earlier than the leader's
 * commit index.
 */
export function learnAccepted(context: Context, { from, disk, ballot, slots }: Accepted): void {
  const { state } = context;
  if (ballot !== state.leaderBallot) return;
  for (const slot of slots) {
    if (slot <= state.decidedUpTo || slot > state.decidedUpTo + LEARN_AHEAD_SLOTS_MAX) continue;
    const votes = state.votes.get(slot);
    if (votes === undefined) state.votes.set(slot, new Map([[from, disk]]));
    else votes.set(from, disk);
  }
  advance(context);
}

export function advance(context: Context): void {
  const { state } = context;
  for (;;) {
    const slot = (state.decidedUpTo + 1) as Slot;
    const entry = state.log.entries.get(slot);
    if (entry === undefined) return;
    const isDecided =
      entry.decided || isDecidedByCommitIndex(context, entry) || isDecidedByVotes(context, entry);
    if (!isDecided) return;
    markDecided(state.log, entry);
    state.votes.delete(slot);
    state.decidedUpTo = slot;
    const value = loadValue(context, entry);
    state.decided.push({ slot, value });
    if (value.kind === 'configuration') onConfigurationDecided(context, slot, value.configuration);
  }
}

/** Stores entries that a peer knows to be decided, regardless of the local ballots. */
export function learnDecided(context: Context, entries: readonly ReportedEntry[]): void {
  const { state } = context;
  for (const { slot, ballot, value } of entries) {
    if (slot <= state.decidedUpTo || slot > state.decidedUpTo + LEARN_AHEAD_SLOTS_MAX) continue;
    const entry = state.log.entries.get(slot);
    if (entry?.decided) continue;
    // `value` is undefined if the peer has omitted it because we hold the slot under that ballot.
    if (entry !== undefined && entry.ballot >= ballot) {
      // Every ballot from the deciding one onwards proposes the same value.
      assert(
        value === undefined || maybeSameValue(entry.value, value),
        `slot ${slot} is decided under ${ballot} with another value than under ${entry.ballot}`,
      );
      markDecided(state.log, entry);
    } else if (value !== undefined) {
      // For the same reason, a decided value may be stored under the ballot that the peer reports.
      raisePromise(context, ballot);
      acceptEntry(context, slot, ballot, value, true);
    }
  }
  advance(context);
}
