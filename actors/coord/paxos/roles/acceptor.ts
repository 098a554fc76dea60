/**
 * The acceptor: handles prepare and accept messages.
 *
 * A member without a vote (an observer, or a disk that is not yet admitted) stores proposals like
 * an acceptor, but does not acknowledge them, so it learns decisions as early as the voters. To its
 * peers it looks like an acceptor whose messages are all lost. Each entry that it holds was really
 * proposed under its ballot, so it may report the entry once it votes
 * (docs/design/consensus.md#observers).
 */

import { assert } from '#protocol/core/errors.ts';
import { type Ballot, ballotMember, type MemberId, type Slot } from '#protocol/core/ids.ts';
import { splitIntoChunks } from '../model/chunks.ts';
import { entriesBetween, type LogEntry, maybeSameValue } from '../model/log-view.ts';
import type { Accept, Prepare } from '../model/messages.ts';
import { acknowledgeAccept, send, sendAfterSave } from '../model/outbox.ts';
import type { Context } from '../model/state.ts';
import { loadValue } from '../model/values.ts';
import { acceptEntry, raisePromise } from './durable.ts';
import { applyCommitIndex, followLeader } from './learner.ts';
import { armElection, isSavingPromise, knownBallot, observeBallot, stepDown } from './role.ts';

/**
 * Limits on what an acceptor stores above its commit index. A leader does not reach them unless the
 * acceptor lags.
 */
const AHEAD_WINDOWS_MAX = 8;
const AHEAD_BYTES_MAX = 256 * 1024 * 1024;

/**
 * Most chunks sent per prepare; a candidate that is far behind requests more. Sending everything at
 * once could read the whole log from disk into memory, and stall this member.
 */
export const PROMISE_CHUNKS_MAX = 4;

export function onPrepare(context: Context, message: Prepare): void {
  const { state } = context;
  observeBallot(context, message.ballot);
  if (!state.mayVote) return;
  if (message.ballot < knownBallot(context)) {
    refuse(context, message.from, message.ballot);
    return;
  }
  // The candidate lacks entries that we have compacted. Our promise could not report them, so the
  // candidate might fill decided slots with other values. It must fetch a snapshot first.
  if (message.after < state.log.compactedUpTo) {
    send(context, message.from, {
      type: 'snapshotNeeded',
      from: context.me,
      compactedUpTo: state.log.compactedUpTo,
    });
    return;
  }
  const isRepeated = message.ballot === state.promised;
  // The candidate has resent its prepare while our disk is still syncing the promise. The first
  // reply is waiting for that sync, so a second one is not needed.
  if (isRepeated && isSavingPromise(context)) return;
  raisePromise(context, message.ballot);
  const isComplete = sendPromise(context, message.from, message.ballot, message.after);
  // The candidate asks again although we have promised, so it may be unable to receive. If each
  // repetition restarted our election timer, it would keep us from campaigning. An incomplete
  // promise is different: the candidate is fetching a long log in parts, and needs the time.
  if (isRepeated && isComplete) return;
  stepDown(context, 'SUPERSEDED');
  armElection(context);
}

/**
 * Sends the entries above `after` in chunks, once they are durable. A peer gets at most
 * `PROMISE_CHUNKS_MAX` chunks. The member's promise to itself is always complete, because undecided
 * values are in memory. Returns whether the chunks complete the promise.
 */
export function sendPromise(context: Context, to: MemberId, ballot: Ballot, after: Slot): boolean {
  const { state } = context;
  const entries = [...entriesBetween(state.log, after, state.log.lastSlot)];
  const chunks = splitIntoChunks(
    loadEntries(context, entries),
    context.options.messageBytesMax,
    to === context.me ? undefined : PROMISE_CHUNKS_MAX,
  );
  const sent = chunks.reduce((count, chunk) => count + chunk.length, 0);
  let chunkAfter = after;
  chunks.forEach((chunk, index) => {
    const upTo = (chunk.at(-1)?.slot ?? chunkAfter) as Slot;
    sendAfterSave(
      context,
      to,
      {
        type: 'promise',
        from: context.me,
        disk: context.disk,
        ballot,
        index,
        last: index === chunks.length - 1 && sent === entries.length,
        after: chunkAfter,
        upTo,
        decidedUpTo: state.decidedUpTo,
        entries: chunk,
      },
      chunks.length > 1,
    );
    chunkAfter = upTo;
  });
  return sent === entries.length;
}

/** Loads each value lazily. */
function* loadEntries(context: Context, entries: readonly LogEntry[]) {
  for (const entry of entries)
    yield { slot: entry.slot, ballot: entry.ballot, value: loadValue(context, entry) };
}

export function onAccept(context: Context, message: Accept): void {
  const { state } = context;
  observeBallot(context, message.ballot);
  if (message.ballot < knownBallot(context)) {
    refuse(context, message.from, message.ballot);
    return;
  }
  raisePromise(context, message.ballot);
  followLeader(context, message.from, message.ballot, message.decidedUpTo);
  if (storeProposal(context, message) && state.mayVote) {
    acknowledgeAccept(context, message.ballot, message.slot);
  }
  applyCommitIndex(context, message.from, message.ballot, message.decidedUpTo);
}

/** Returns false if the slot is too far ahead to be stored. */
function storeProposal(context: Context, { slot, ballot, value }: Accept): boolean {
  const { state } = context;
  const entry = state.log.entries.get(slot);
  // A leader may propose a slot that we already know to be decided, for example after an election.
  // It still needs our vote, and Paxos guarantees that the value is the same.
  if (slot <= state.decidedUpTo || entry?.decided) {
    assert(
      entry === undefined || maybeSameValue(entry.value, value),
      `slot ${slot} is decided, and ballot ${ballot} proposes another value`,
    );
    return true;
  }
  // The leader has resent an accept that we have stored.
  if (entry?.ballot === ballot) return true;
  const isTooFar =
    slot > state.decidedUpTo + AHEAD_WINDOWS_MAX * context.options.slotsInFlightMax ||
    (state.log.memoryBytes > AHEAD_BYTES_MAX &&
      slot > state.decidedUpTo + context.options.slotsInFlightMax);
  if (isTooFar) return false;
  acceptEntry(context, slot, ballot, value, false);
  return true;
}

export function refuse(context: Context, to: MemberId, refused: Ballot): void {
  const ballot = knownBallot(context);
  assert(ballotMember(refused) === to, `ballot ${refused} does not belong to member ${to}`);
  send(context, to, { type: 'refused', from: context.me, refused, ballot });
}
