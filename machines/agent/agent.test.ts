/** The expected transition of the agent's chart for every state and event. */
import { describe, expect, it } from 'vitest';
import { createActor, SimulatedClock, transition } from 'xstate';
import { type AgentEvent, agentMachine } from './agent.ts';

const events = [
  'RECOVERED',
  'LEADER_DETECTED',
  'REGISTERED',
  'PINGS_MISSED',
  'REREGISTRATION_REQUESTED',
  'STOP_REQUESTED',
  'DRAINED',
] as const satisfies readonly AgentEvent['type'][];

/** The target state of each event. Events that are not listed are not handled. */
const table: Record<string, Partial<Record<(typeof events)[number], string>>> = {
  recovering: { RECOVERED: 'detecting', STOP_REQUESTED: 'leaving' },
  detecting: { LEADER_DETECTED: 'registering', STOP_REQUESTED: 'leaving' },
  registering: {
    REGISTERED: 'registered',
    LEADER_DETECTED: 'registering',
    STOP_REQUESTED: 'leaving',
  },
  registered: {
    LEADER_DETECTED: 'registering',
    PINGS_MISSED: 'registering',
    REREGISTRATION_REQUESTED: 'registering',
    STOP_REQUESTED: 'leaving',
  },
  leaving: { DRAINED: 'stopped' },
  stopped: {},
};

describe('the agent', () => {
  for (const [state, targets] of Object.entries(table))
    it.each(events)(`${state}: %s`, (type) => {
      const before = agentMachine.resolveState({ value: state as never });
      expect(before.can({ type })).toBe(type in targets);
      const [after] = transition(agentMachine, before, { type });
      expect(after.value).toBe(targets[type] ?? state);
    });

  it('retries its registration until it is answered, and only then watches pings', () => {
    const clock = new SimulatedClock();
    const seen: string[] = [];
    const note = (what: string) => () => {
      seen.push(what);
    };
    const actor = createActor(
      agentMachine.provide({
        actions: {
          register: note('register'),
          resetBackoff: note('resetBackoff'),
          watchPings: note('watchPings'),
          ignorePings: note('ignorePings'),
          settleAttempts: note('settleAttempts'),
          leave: note('leave'),
        },
        delays: { registrationBackoff: 100 },
      }),
      { clock },
    ).start();
    actor.send({ type: 'RECOVERED' });
    actor.send({ type: 'LEADER_DETECTED' });
    pass(clock, 350);
    actor.send({ type: 'REGISTERED' });
    pass(clock, 1000);
    actor.send({ type: 'STOP_REQUESTED' });
    actor.send({ type: 'DRAINED' });
    expect(seen).toEqual([
      'resetBackoff',
      'register',
      'register',
      'register',
      'watchPings',
      'ignorePings',
      'settleAttempts',
      'leave',
    ]);
    expect(actor.getSnapshot().status).toBe('done');
  });
});

/** Advances in steps, so that a timer set by another timer fires when it is due. */
function pass(clock: SimulatedClock, ms: number): void {
  for (let passed = 0; passed < ms; passed += 50) clock.increment(50);
}
