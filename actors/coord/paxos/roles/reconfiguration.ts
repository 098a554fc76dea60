/**
 * Reconfiguration and admission of disks. A slot is governed by the last configuration decided
 * below it. Nothing is proposed beyond an undecided configuration, so all slots in flight are
 * governed by the current one. The new membership may be arbitrary: a leader without promises from
 * a majority of the new members steps down (docs/design/consensus.md#reconfiguration).
 *
 * A member whose disk is not in the configuration asks the leader for one that lists it, and votes
 * once the log up to that entry is decided and durable here. A member that becomes an observer or
 * is removed gives up its vote, and regains it in the same way
 * (docs/design/consensus.md#observers).
 */
import type { DiskId, MemberId, Slot } from '#protocol/core/ids.ts';
import type { Configuration } from '#protocol/znodes/operations.ts';
import type { Value } from '../model/contract.ts';
import { entriesBetween } from '../model/log-view.ts';
import type { AdmissionRequest } from '../model/messages.ts';
import { acknowledgeAccept, durableToken, record, send, sendCommitIndex } from '../model/outbox.ts';
import { isMajority, isMember, votesIn } from '../model/quorum.ts';
import type { Context } from '../model/state.ts';
import { completePromises, lastReportedSlot } from './promises.ts';
import { electSoon, mayCampaign, stepDown } from './role.ts';

export function onConfigurationDecided(
  context: Context,
  slot: Slot,
  configuration: Configuration,
): void {
  const { state } = context;
  resetReplacedDisks(context, configuration);
  state.configuration = configuration;
  state.configurationSlot = slot;
  checkAdmission(context);
  updateRole(context);
  checkRetirement(context);
}

function updateRole(context: Context): void {
  const { state } = context;
  if (state.leadership === undefined) {
    // The new configuration may have taken our vote while we were running for election.
    if (!mayCampaign(context)) stepDown(context, 'ELECTION_TIMED_OUT');
    loseRemovedLeader(context);
    return;
  }
  if (!mayKeepLeading(context)) {
    // Announce the decision before stepping down; otherwise the others would not learn it for a
    // while.
    sendCommitIndex(context);
    stepDown(context, 'MAJORITY_LOST');
    if (mayCampaign(context)) electSoon(context);
    return;
  }
  // Recovery is extended only if a promise that arrived after the election reports later slots.
  if (lastReportedSlot(context) === state.decidedUpTo) return;
  state.leadership.recoverUpTo = Math.max(
    state.leadership.recoverUpTo,
    lastReportedSlot(context),
  ) as Slot;
}

/**
 * Later slots are governed by the new members, so this ballot may continue only with promises from
 * a majority of them. The promise of a replaced disk does not count, because its replacement never
 * gave it.
 */
function mayKeepLeading(context: Context): boolean {
  if (!mayCampaign(context)) return false;
  return isMajority(context.state.configuration, completePromises(context));
}

/** A removed leader steps down by itself, so followers need not wait for the election timeout. */
function loseRemovedLeader(context: Context): void {
  const { state, lifecycle } = context;
  if (state.leader === undefined || isMember(state.configuration, state.leader)) return;
  state.leader = undefined;
  if (lifecycle.role() === 'following') electSoon(context);
}

/** Acknowledgements of a disk do not carry over to its replacement. */
function resetReplacedDisks({ state }: Context, configuration: Configuration): void {
  const { leadership } = state;
  if (leadership === undefined) return;
  for (const { id, disk } of configuration.members) {
    if (votesIn(state.configuration, id, disk)) continue;
    leadership.acknowledged.delete(id);
    leadership.lastContactMs.set(id, state.nowMs);
  }
}

/**
 * Starts the admission of this disk if the configuration lists it. Only a decided configuration
 * readmits a disk; the bootstrap's does not.
 */
export function checkAdmission(context: Context): void {
  const { state, me, disk } = context;
  // The slot is 0 when we start without a snapshot, and so know only the bootstrap's configuration
  // or none. A disk that is new or has lost data then waits for the log to bring one that lists it.
  if (state.mayVote || state.configurationSlot === 0) return;
  if (!votesIn(state.configuration, me, disk)) {
    // An earlier configuration may have started an admission that still waits for its save. This
    // one does not list the disk, so that save must not give it the vote.
    state.admissionToken = undefined;
  } else if (state.decidedUpTo > state.decidedRecorded) {
    // The commit index must be durable too: after a restart the admission is found only among
    // decided entries.
    record(context, { kind: 'decided', slot: state.decidedUpTo });
    state.decidedRecorded = state.decidedUpTo;
    state.admissionToken = state.nextToken;
  } else {
    // The commit index is recorded already, for example when we replay the log after a restart.
    state.admissionToken = durableToken(context);
  }
}

/**
 * Gives up the vote if this member is not in the configuration. To vote again it must be
 * readmitted.
 */
export function checkRetirement({ state, me, lifecycle }: Context): void {
  const { configuration } = state;
  // A new disk knows no members until it has fetched a configuration, which is no removal.
  if (configuration.members.length === 0 || isMember(configuration, me)) return;
  state.mayVote = false;
  if (lifecycle.role() !== 'observing') lifecycle.send({ type: 'RETIRED' });
}

/** Called after each save: completes the admission once its records are durable. */
export function admitWhenDurable(context: Context): void {
  const { state } = context;
  if (state.admissionToken === undefined || state.admissionToken > state.savedToken) return;
  state.admissionToken = undefined;
  state.mayVote = true;
  context.lifecycle.send({ type: 'ADMITTED' });
  acknowledgePending(context);
}

/**
 * Acknowledges the proposals stored before the admission; the leader may be waiting for these
 * votes.
 */
function acknowledgePending(context: Context): void {
  const { log, leader, leaderBallot, promised, decidedUpTo } = context.state;
  // If we have promised a higher ballot since, we must not vote under the leader's any more.
  if (leader === undefined || promised !== leaderBallot) return;
  for (const { slot, ballot } of entriesBetween(log, decidedUpTo, log.lastSlot))
    if (ballot === leaderBallot) acknowledgeAccept(context, ballot, slot);
}

/** Called on each tick of a member that does not lead. */
export function requestAdmission(context: Context): void {
  const { state, me, disk, options } = context;
  const { configuration } = state;
  if (state.leader === undefined) return;
  // A new disk knows no configuration yet. A wiped or damaged one finds its member listed with the
  // former disk id. A member that is not listed at all must be added by an operator.
  const isUnknown = configuration.members.length === 0;
  const isOtherDisk = isMember(configuration, me) && !votesIn(configuration, me, disk);
  if (!isUnknown && !isOtherDisk) return;
  if (state.nowMs - state.admissionRequestedMs < options.timing.resendMs) return;
  state.admissionRequestedMs = state.nowMs;
  send(context, state.leader, { type: 'admissionRequest', from: me, disk });
}

/** Returns the configuration to propose, or undefined if the request changes nothing. */
export function planAdmission(context: Context, message: AdmissionRequest): Value | undefined {
  const { configuration } = context.state;
  const current = configuration.members.find((member) => member.id === message.from);
  if (current === undefined || current.disk === message.disk) return undefined;
  return {
    kind: 'configuration',
    configuration: withDisk(configuration, message.from, message.disk),
  };
}

function withDisk(configuration: Configuration, id: MemberId, disk: DiskId): Configuration {
  const { members, observers } = configuration;
  return {
    members: members.map((member) => (member.id === id ? { ...member, disk } : member)),
    ...(observers !== undefined && { observers }),
  };
}
