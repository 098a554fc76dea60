/**
 * Changes to an acceptor's durable state, its promise and its accepted values. Each change emits a
 * log record.
 */
import { assert } from '#protocol/core/errors.ts';
import type { Ballot, Slot } from '#protocol/core/ids.ts';
import type { Value } from '../model/contract.ts';
import { putEntry } from '../model/log-view.ts';
import { record } from '../model/outbox.ts';
import type { Context } from '../model/state.ts';
import { observeBallot, stepDown } from './role.ts';

export function raisePromise(context: Context, ballot: Ballot): void {
  const { state } = context;
  if (ballot <= state.promised) return;
  state.promised = ballot;
  observeBallot(context, ballot);
  record(context, { kind: 'promise', ballot });
  if (state.candidacy !== undefined && state.candidacy.ballot < ballot) {
    stepDown(context, 'SUPERSEDED');
  }
}

export function acceptEntry(
  context: Context,
  slot: Slot,
  ballot: Ballot,
  value: Value,
  decided: boolean,
): void {
  const { log, promised, decidedUpTo } = context.state;
  const held = log.entries.get(slot);
  assert(slot > decidedUpTo && held?.decided !== true, 'a decided slot would be overwritten');
  assert(decided || ballot === promised, 'a proposal would be accepted against the promise');
  assert(held === undefined || held.ballot < ballot, 'a value would replace one of a later ballot');
  putEntry(log, { slot, ballot, value, decided });
  record(context, { kind: 'accept', slot, ballot, value });
}
