/** Requests decided entries that this member lacks, from one peer at a time. */
import type { MemberId, Slot } from '#protocol/core/ids.ts';
import { heldBallots } from '../model/log-view.ts';
import { send } from '../model/outbox.ts';
import type { Context } from '../model/state.ts';

/**
 * Multiplies `resendMs`: a reply may be large, and should not be requested twice just because it is
 * slow.
 */
const FETCH_TIMEOUT_FACTOR = 4;
const HELD_BALLOTS_MAX = 256;

/** Records that a peer has decided up to `slot`, and fetches what is missing here. */
export function onPeerCommitIndex(context: Context, from: MemberId, slot: Slot): void {
  const { state } = context;
  if (slot > (state.peerCommitIndexes.get(from) ?? 0)) state.peerCommitIndexes.set(from, slot);
  if (slot > state.decidedUpTo) fetchMissing(context);
}

export function fetchMissing(context: Context): void {
  const { state, options } = context;
  const last = state.fetching;
  if (
    last !== undefined &&
    state.nowMs - last.sentMs < FETCH_TIMEOUT_FACTOR * options.timing.resendMs
  )
    return;
  const from = chooseSource(context, last?.from);
  if (from === undefined) {
    state.fetching = undefined;
    return;
  }
  state.fetching = { from, sentMs: state.nowMs };
  send(context, from, {
    type: 'fetch',
    from: context.me,
    after: state.decidedUpTo,
    held: heldBallots(state.log, state.decidedUpTo, HELD_BALLOTS_MAX),
  });
}

/**
 * Prefers the leader. After a peer that did not reply, chooses the next one that is ahead of this
 * member.
 */
function chooseSource({ state, me }: Context, silent: MemberId | undefined): MemberId | undefined {
  const sources = [...state.peerCommitIndexes]
    .filter(([member, slot]) => slot > state.decidedUpTo && member !== me)
    .map(([member]) => member)
    .sort((a, b) => a - b);
  if (silent !== undefined) return sources.find((member) => member > silent) ?? sources[0];
  if (state.leader !== undefined && sources.includes(state.leader)) return state.leader;
  return sources[0];
}
