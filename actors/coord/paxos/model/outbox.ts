/**
 * Output of the core. A message that depends on a save is deferred until the token of the preceding
 * records is saved. This also applies to a member's own vote.
 *
 * A token numbers the records of one output. The coord calls `saved(token)` once they are synced. A
 * vote that left earlier could be forgotten in a crash, after a peer has counted it.
 */
import { type Ballot, ballotMember, type MemberId, type Slot } from '#protocol/core/ids.ts';
import type { LogRecord, PaxosOutput } from './contract.ts';
import type { QuorumMessage } from './messages.ts';
import { majoritySize } from './quorum.ts';
import type { Context } from './state.ts';

export function record({ state }: Context, entry: LogRecord): void {
  state.records.push(entry);
}

export function send(
  { state }: Context,
  to: MemberId | 'all',
  message: QuorumMessage,
  bulk = false,
): void {
  state.messages.push({ to, message, bulk });
}

/** Broadcasts the leader's commit index. */
export function sendCommitIndex(context: Context): void {
  const { state, me } = context;
  state.leadership!.commitIndexSent = state.decidedUpTo;
  const { ballot } = state.candidacy!;
  send(context, 'all', { type: 'commit', from: me, ballot, decidedUpTo: state.decidedUpTo });
}

/** Returns the token whose save makes all records so far durable; 0 if they already are. */
export function durableToken({ state }: Context): number {
  // A `decided` record only holds the commit index, and is not synced at once. No message depends
  // on it, so none waits for it.
  const waiting = state.records.some((entry) => entry.kind !== 'decided');
  const token = waiting ? state.nextToken : state.syncToken;
  return token > state.savedToken ? token : 0;
}

export function sendAfterSave(
  context: Context,
  to: MemberId | 'all',
  message: QuorumMessage,
  bulk = false,
): void {
  const token = durableToken(context);
  if (token > 0) context.state.deferred.push({ token, to, message, bulk });
  else release(context, { to, message, bulk });
}

/** Slots accepted in one turn are acknowledged in one message. */
export function acknowledgeAccept(context: Context, ballot: Ballot, slot: Slot): void {
  const { state } = context;
  if (state.accepted !== undefined && state.accepted.ballot !== ballot) flushAccepted(context);
  state.accepted ??= { ballot, slots: [] };
  state.accepted.slots.push(slot);
}

/**
 * Sends the batched acknowledgement. Also called when the ballot changes, so that messages stay in
 * order.
 */
export function flushAccepted(context: Context): void {
  const { accepted } = context.state;
  if (accepted === undefined) return;
  context.state.accepted = undefined;
  const { me, disk } = context;
  const { ballot, slots } = accepted;
  const message = { type: 'accepted', from: me, disk, ballot, slots } as const;
  sendAfterSave(context, chooseVoteRecipients(context, ballot), message);
  sendAfterSave(context, me, message);
}

/**
 * Every member counts votes itself (docs/design/consensus.md#every-member-learns). With three
 * members, the leader's vote and a follower's own are a majority, so followers send their votes
 * only to the leader.
 */
function chooseVoteRecipients({ state, me }: Context, ballot: Ballot): MemberId | 'all' {
  const { members, observers = [] } = state.configuration;
  const leader = ballotMember(ballot);
  const isEnough = majoritySize(members.length) <= 2 && observers.length === 0;
  return isEnough && leader !== me ? leader : 'all';
}

export function releaseSaved(context: Context, token: number): void {
  const { state } = context;
  if (token > state.savedToken) state.savedToken = token;
  const ready = state.deferred.filter((held) => held.token <= state.savedToken);
  if (ready.length === 0) return;
  state.deferred = state.deferred.filter((held) => held.token > state.savedToken);
  for (const held of ready) release(context, held);
}

function release(
  context: Context,
  held: { to: MemberId | 'all'; message: QuorumMessage; bulk: boolean },
): void {
  if (held.to === context.me) context.deliver(held.message);
  else send(context, held.to, held.message, held.bulk);
}

export function takeOutput(context: Context): PaxosOutput {
  const { state } = context;
  const records = state.records;
  let token: number | undefined;
  if (records.length > 0) {
    token = state.nextToken++;
    if (records.some((entry) => entry.kind !== 'decided')) state.syncToken = token;
    if (state.decidedUpTo > state.decidedRecorded) {
      records.push({ kind: 'decided', slot: state.decidedUpTo });
      state.decidedRecorded = state.decidedUpTo;
    }
  }
  const output: PaxosOutput = {
    records,
    token,
    messages: state.messages,
    decided: state.decided,
    confirmed: state.confirmed,
    unconfirmed: state.unconfirmed,
    snapshotWanted: state.snapshotWanted,
  };
  state.records = [];
  state.messages = [];
  state.decided = [];
  state.confirmed = [];
  state.unconfirmed = [];
  state.snapshotWanted = undefined;
  return output;
}

/**
 * Writes the commit index alone. It normally accompanies other records, and losing it only costs a
 * fetch.
 */
export function recordCommitIndex({ state }: Context): void {
  if (state.records.length > 0 || state.decidedUpTo <= state.decidedRecorded) return;
  state.records.push({ kind: 'decided', slot: state.decidedUpTo });
  state.decidedRecorded = state.decidedUpTo;
}
