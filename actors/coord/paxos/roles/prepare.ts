/** Paxos phase 1 at the candidate: sends the prepare, and requests the missing parts of promises. */
import { ballotCounter, type MemberId, makeBallot, type Slot } from '#protocol/core/ids.ts';
import type { Promised, Refused } from '../model/messages.ts';
import { send } from '../model/outbox.ts';
import type { Candidacy, Context } from '../model/state.ts';
import { PROMISE_CHUNKS_MAX, sendPromise } from './acceptor.ts';
import { raisePromise } from './durable.ts';
import { coveredUpTo } from './promises.ts';
import { armPrepareTimeout, observeBallot, stepDown } from './role.ts';

/**
 * Chooses a ballot greater than any seen, promises it, and broadcasts the prepare. All members sync
 * their promises at the same time.
 */
export function startPrepare(context: Context): void {
  const { state, me } = context;
  const ballot = makeBallot(ballotCounter(state.greatestBallot) + 1, me);
  raisePromise(context, ballot);
  state.candidacy = { ballot, promises: new Map(), isOwnPromiseSaved: false, sentMs: state.nowMs };
  armPrepareTimeout(context);
  send(context, 'all', {
    type: 'prepare',
    from: me,
    ballot,
    after: state.decidedUpTo,
  });
  sendPromise(context, me, ballot, state.decidedUpTo);
}

/** Resends the prepare to each member whose promise is incomplete, from its first gap. */
export function resendPrepare(context: Context): void {
  const { state, me, options } = context;
  const { candidacy } = state;
  if (candidacy === undefined) return;
  if (state.nowMs - candidacy.sentMs < options.timing.resendMs) return;
  candidacy.sentMs = state.nowMs;
  for (const { id } of state.configuration.members)
    if (id !== me) requestRemainder(context, candidacy, id);
}

/**
 * After a full reply, requests the next chunks at once, and extends the election timeout while the
 * promise progresses.
 */
export function requestNextChunks(context: Context, { from, index, last, upTo }: Promised): void {
  const { state } = context;
  const { candidacy } = state;
  if (candidacy === undefined || last || index !== PROMISE_CHUNKS_MAX - 1) return;
  // If chunks arrive out of order the missing ones may still be in transit; the next tick requests
  // them.
  if (coveredUpTo(candidacy.promises.get(from), state.decidedUpTo) !== upTo) return;
  candidacy.sentMs = state.nowMs;
  armPrepareTimeout(context);
  requestRemainder(context, candidacy, from);
}

function requestRemainder(context: Context, candidacy: Candidacy, member: MemberId): void {
  const { state, me } = context;
  const after = coveredUpTo(candidacy.promises.get(member), state.decidedUpTo);
  if (after === Number.POSITIVE_INFINITY) return;
  const { ballot } = candidacy;
  send(context, member, { type: 'prepare', from: me, ballot, after: after as Slot });
}

export function onRefused(context: Context, message: Refused): void {
  const { state } = context;
  observeBallot(context, message.ballot);
  if (message.refused !== state.candidacy?.ballot || message.ballot <= message.refused) return;
  stepDown(context, 'SUPERSEDED');
}
