/** The expected transition of the attempt's chart for every state and event. */
import { describe, expect, it } from 'vitest';
import { createActor, SimulatedClock, transition } from 'xstate';
import { type AttemptEvent, attemptMachine } from './attempt.ts';

const events = {
  QUEUED_IN_SERIES: { type: 'QUEUED_IN_SERIES' },
  LAUNCH_SLOTS_TAKEN: { type: 'LAUNCH_SLOTS_TAKEN' },
  HOST_READING_DUE: { type: 'HOST_READING_DUE' },
  REGISTRATION_DUE: { type: 'REGISTRATION_DUE' },
  GROUP_INCOMPLETE: { type: 'GROUP_INCOMPLETE' },
  LAUNCH_ALLOWED: { type: 'LAUNCH_ALLOWED' },
  FINALIZATION_BEGUN: { type: 'FINALIZATION_BEGUN' },
  FINALIZED: { type: 'FINALIZED' },
  REFUSED: { type: 'REFUSED' },
  STEP_BEGUN: { type: 'STEP_BEGUN' },
  STARTED: { type: 'STARTED' },
  LAUNCH_FAILED: { type: 'LAUNCH_FAILED' },
  KILL_REQUESTED: { type: 'KILL_REQUESTED', graceMs: 5000 },
  ABANDONED: { type: 'ABANDONED', graceMs: 5000 },
  EXITED: { type: 'EXITED' },
  ACKNOWLEDGED: { type: 'ACKNOWLEDGED' },
} satisfies Record<AttemptEvent['type'], AttemptEvent>;
type Name = keyof typeof events;

const whileWaiting = {
  QUEUED_IN_SERIES: 'waiting.forPredecessor',
  LAUNCH_SLOTS_TAKEN: 'waiting.forLaunchSlot',
  HOST_READING_DUE: 'waiting.forHostReading',
  REGISTRATION_DUE: 'waiting.forRegistration',
  GROUP_INCOMPLETE: 'waiting.forGroup',
  LAUNCH_ALLOWED: 'launching',
  REFUSED: 'ended',
  EXITED: 'ended',
  KILL_REQUESTED: 'ended',
  ABANDONED: 'forgotten',
};
const atExit = { EXITED: 'ended', FINALIZATION_BEGUN: 'finalizing' };

function toValue(path: string) {
  const [outer, inner] = path.split('.');
  return inner === undefined ? path : { [outer!]: inner };
}

/**
 * The target state of each event; events that are not listed are not handled. `graceMs` starts at
 * 3000.
 */
const table: Record<string, Partial<Record<Name, string>>> = {
  'waiting.forCheckpoint': whileWaiting,
  'waiting.forPredecessor': whileWaiting,
  'waiting.forLaunchSlot': whileWaiting,
  'waiting.forHostReading': whileWaiting,
  'waiting.forRegistration': whileWaiting,
  'waiting.forGroup': whileWaiting,
  launching: {
    STEP_BEGUN: 'launching',
    STARTED: 'running',
    LAUNCH_FAILED: 'ended',
    KILL_REQUESTED: 'cancelling',
    ABANDONED: 'cancelling',
  },
  cancelling: {
    // A longer grace period than the current one is ignored, here and below.
    STARTED: 'terminating',
    LAUNCH_FAILED: 'ended',
    ABANDONED: 'cancelling',
  },
  running: { ...atExit, KILL_REQUESTED: 'terminating', ABANDONED: 'terminating' },
  terminating: { ...atExit, ABANDONED: 'terminating' },
  killing: { ...atExit, ABANDONED: 'killing' },
  finalizing: { FINALIZED: 'ended', KILL_REQUESTED: 'finalizing', ABANDONED: 'finalizing' },
  ended: { ACKNOWLEDGED: 'forgotten', ABANDONED: 'forgotten' },
  forgotten: {},
};
const context = { attemptId: 'a.1', graceMs: 3000, abandoned: false };

describe('an attempt', () => {
  for (const [state, targets] of Object.entries(table))
    it.each(Object.keys(events) as Name[])(`${state}: %s`, (name) => {
      const before = attemptMachine.resolveState({ value: toValue(state) as never, context });
      expect(before.can(events[name])).toBe(name in targets);
      const [after] = transition(attemptMachine, before, events[name]);
      expect(after.value).toEqual(toValue(targets[name] ?? state));
    });

  it.each([
    ['running', 'EXITED'],
    ['cancelling', 'LAUNCH_FAILED'],
    ['killing', 'EXITED'],
    ['finalizing', 'FINALIZED'],
  ] as const)('that is abandoned is forgotten without an update: %s, %s', (state, name) => {
    const before = attemptMachine.resolveState({
      value: state,
      context: { ...context, abandoned: true },
    });
    expect(transition(attemptMachine, before, events[name])[0].value).toBe('forgotten');
  });

  it('is terminated, then killed, then killed again; a shorter grace counts', () => {
    const clock = new SimulatedClock();
    const seen: string[] = [];
    const note = (what: string) => () => {
      seen.push(`${clock.now()} ${what}`);
    };
    const actor = createActor(
      attemptMachine.provide({
        actions: {
          launch: note('launch'),
          reportStarting: note('reportStarting'),
          reportRunning: note('reportRunning'),
          reportKilling: note('reportKilling'),
          reportEnd: note('reportEnd'),
          terminate: note('terminate'),
          forceKill: note('forceKill'),
          forget: note('forget'),
        },
      }),
      { clock, input: { attemptId: 'a.1', graceMs: 3000 } },
    ).start();
    actor.send({ type: 'LAUNCH_ALLOWED' });
    pass(clock, 600);
    actor.send({ type: 'STARTED' });
    pass(clock, 400);
    actor.send({ type: 'KILL_REQUESTED', graceMs: 60_000 });
    pass(clock, 1000);
    actor.send({ type: 'KILL_REQUESTED', graceMs: 500 });
    pass(clock, 2000);
    actor.send({ type: 'EXITED' });
    actor.send({ type: 'ACKNOWLEDGED' });
    expect(seen).toEqual([
      '0 launch',
      '500 reportStarting',
      '600 reportRunning',
      '1000 reportKilling',
      '1000 terminate',
      '2000 reportKilling',
      '2000 terminate',
      '2500 forceKill',
      '3500 forceKill',
      '4000 reportEnd',
      '4000 forget',
    ]);
  });
});

/** Advances in steps, so that a timer set by another timer fires when it is due. */
function pass(clock: SimulatedClock, ms: number): void {
  for (let passed = 0; passed < ms; passed += 50) clock.increment(50);
}
