/**
 * Invariants that hold at every member after every turn. A violation is a bug, and throws
 * InvariantError.
 */

import { assert } from '#protocol/core/errors.ts';
import { ballotMember } from '#protocol/core/ids.ts';
import { ALLOWANCE_TIMEOUTS_MAX } from './model/contract.ts';
import { valueBytes } from './model/log-view.ts';
import type { Context } from './model/state.ts';

/**
 * In election timeouts: covers the longest backoff, its randomization and one candidacy in between.
 */
const SILENT_TIMEOUTS_MAX = 16;

export function checkInvariants(context: Context): void {
  checkLog(context);
  checkDecided(context);
  checkRole(context);
  checkOutput(context);
}

function checkLog({ state }: Context): void {
  const { log, promised } = state;
  let memoryBytes = 0;
  for (const [slot, entry] of log.entries) {
    if (entry.value.kind !== 'stored') memoryBytes += valueBytes(entry.value);
    else assert(slot <= log.evictedUpTo, `slot ${slot} was evicted from memory out of order`);
    assert(entry.slot === slot, `slot ${entry.slot} is filed under ${slot}`);
    assert(slot > log.compactedUpTo, `slot ${slot} is held although it was compacted`);
    assert(slot <= log.lastSlot, `slot ${slot} is beyond the last slot ${log.lastSlot}`);
    assert(
      entry.ballot <= promised,
      `slot ${slot} was accepted under ${entry.ballot}, above the promise ${promised}`,
    );
  }
  assert(memoryBytes === log.memoryBytes, 'memoryBytes does not match the entries');
  assert(
    log.evictedUpTo <= Math.max(state.decidedUpTo, log.compactedUpTo),
    'an undecided value was evicted from memory',
  );
}

function checkDecided({ state }: Context): void {
  const { log, decidedUpTo } = state;
  assert(log.compactedUpTo <= decidedUpTo, 'undecided slots were compacted');
  for (let slot = log.compactedUpTo + 1; slot <= decidedUpTo; slot++) {
    const entry = log.entries.get(slot as typeof decidedUpTo);
    assert(entry?.decided, `slot ${slot} is within the decided prefix, but not held as decided`);
  }
  assert(
    state.configurationSlot <= decidedUpTo,
    'a configuration is in force before it is decided',
  );
  let last = 0;
  for (const { slot } of state.decided) {
    assert(last === 0 || slot === last + 1, `slot ${slot} was output after slot ${last}`);
    last = slot;
  }
  assert(last === 0 || last === decidedUpTo, 'a decided slot was not output');
}

function checkRole({ state, lifecycle, me, options }: Context): void {
  const role = lifecycle.role();
  if (role === 'stopped') return;
  const { candidacy, leadership } = state;
  assert(
    (candidacy !== undefined) === (role === 'preparing' || role === 'leading'),
    `a ${role} member has ${candidacy === undefined ? 'no' : 'a'} ballot of its own`,
  );
  assert(
    (leadership !== undefined) === (role === 'leading'),
    `leader state does not match the role ${role}`,
  );
  assert(
    state.mayVote === !['recovering', 'catchingUp', 'observing'].includes(role),
    `a member that ${state.mayVote ? 'may' : 'may not'} vote is ${role}`,
  );
  const silentMs = state.nowMs - state.leaderContactMs;
  assert(
    role === 'leading' ||
      state.leader === undefined ||
      silentMs <= (SILENT_TIMEOUTS_MAX + ALLOWANCE_TIMEOUTS_MAX) * options.timing.electionTimeoutMs,
    `a ${role} member still follows a leader that was silent for ${silentMs} ms`,
  );
  assert(state.greatestBallot >= state.promised, 'a promised ballot was not seen');
  if (candidacy !== undefined) {
    assert(ballotMember(candidacy.ballot) === me, 'leads under the ballot of another member');
    assert(candidacy.ballot === state.promised, 'a candidate has promised another ballot');
  }
  if (leadership === undefined) return;
  assert(leadership.nextSlot > state.decidedUpTo, 'the next slot is decided already');
  assert(
    leadership.nextSlot - 1 - state.decidedUpTo <= options.slotsInFlightMax + 1,
    'more slots are in flight than allowed',
  );
  for (const slot of leadership.inFlight.keys()) {
    assert(
      slot < leadership.nextSlot && slot > state.decidedUpTo,
      `slot ${slot} cannot be in flight`,
    );
    assert(
      // `barrier` is the slot of the last proposed configuration. Until it is decided, nobody knows
      // whose votes count for later slots.
      leadership.barrier <= state.decidedUpTo || slot <= leadership.barrier,
      `slot ${slot} was proposed beyond an undecided configuration`,
    );
  }
}

function checkOutput({ state }: Context): void {
  assert(state.savedToken < state.nextToken, 'a token was saved that was never issued');
  for (const { token } of state.deferred) {
    assert(token > state.savedToken, 'a message is still deferred after its save');
    assert(token <= state.nextToken, 'a message waits for a token that will not be issued');
  }
}
