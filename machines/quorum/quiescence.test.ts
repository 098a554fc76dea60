import { expect, test } from 'vitest';
import { initialTransition, transition } from 'xstate';
import { type QuiescenceEvent, quiescenceMachine } from './quiescence.ts';

const round = { ballot: 257, startedMs: 1000, intervalMs: 1020, deadlineMs: 2020 };
const started = { type: 'ROUND_STARTED', round } as const;
const announced = { type: 'ROUND_ANNOUNCED' } as const;
const confirmed = { type: 'ROUND_CONFIRMED' } as const;

function run(...events: QuiescenceEvent[]) {
  let [snapshot] = initialTransition(quiescenceMachine);
  for (const event of events) [snapshot] = transition(quiescenceMachine, snapshot, event);
  return snapshot;
}

test('the leader starts the next round only after the current one is announced and confirmed', () => {
  expect(run(started, announced).can(started)).toBe(false);
  expect(run(started, confirmed).can(started)).toBe(false);
  expect(run(started, announced, confirmed).can(started)).toBe(true);
  expect(run(started, confirmed, announced).can(started)).toBe(true);
});

test('a follower cannot start a round', () => {
  expect(run({ type: 'QUIESCE_RECEIVED', round }).can(started)).toBe(false);
});

test('moving the deadline keeps the state and the rest of the round', () => {
  const { value, context } = run(started, announced, { type: 'DEADLINE_MOVED', deadlineMs: 1050 });
  expect(value).toEqual({ quiescent: 'confirming' });
  expect(context.round).toEqual({ ...round, deadlineMs: 1050 });
});

test('waking clears the round and records the time', () => {
  const { value, context } = run(started, { type: 'WOKEN', nowMs: 1500 });
  expect(value).toBe('active');
  expect(context).toEqual({ round: undefined, wokenMs: 1500 });
});
