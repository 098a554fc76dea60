/** Checks that each step of the real charts is attributed to the transition that XState took. */
import { describe, expect, test } from 'vitest';
import {
  type AnyMachineSnapshot,
  type AnyStateMachine,
  initialTransition,
  transition,
} from 'xstate';
import { serializeDefinition } from '../../actors/shared/machine-definition.ts';
import { attemptMachine } from '../../machines/agent/attempt.ts';
import { coordinatorMachine } from '../../machines/quorum/coordinator.ts';
import { masterMachine } from '../../machines/scheduling/master.ts';
import { taskMachine } from '../../machines/scheduling/task.ts';
import type { StateValue } from '../model/inspector-protocol.ts';
import { everythingMachine } from '../testing/scenarios.ts';
import { buildGraph, formatTransition } from './graph.ts';
import { inferTransitions } from './infer-transitions.ts';
import { readMachine } from './machine-config.ts';

type Events = readonly { readonly type: string; readonly [field: string]: unknown }[];

/** Returns the source, label and targets of the transitions inferred for each event. */
function explained(machine: AnyStateMachine, input: unknown, events: Events): string[] {
  const graph = buildGraph(readMachine(serializeDefinition(machine)));
  let [snapshot] = initialTransition(machine, input) as [AnyMachineSnapshot, unknown];
  return events.map((event) => {
    const from = snapshot.value as StateValue;
    [snapshot] = transition(machine, snapshot, event) as [AnyMachineSnapshot, unknown];
    const to = snapshot.value as StateValue;
    return inferTransitions(graph, { from, to, event })
      .map((each) => `${each.source}: ${formatTransition(each)} → ${each.targets.join()}`)
      .join('; ');
  });
}

test('guards that lead to different states', () => {
  expect(
    explained(coordinatorMachine, undefined, [
      { type: 'RECOVERED', mayVote: false },
      { type: 'ADMITTED' },
      { type: 'STOPPED' },
    ]),
  ).toEqual([
    'recovering: RECOVERED → catchingUp',
    'catchingUp: ADMITTED → following',
    ': STOPPED → stopped',
  ]);
  expect(explained(coordinatorMachine, undefined, [{ type: 'RECOVERED', mayVote: true }])).toEqual([
    'recovering: RECOVERED [mayVote] → following',
  ]);
});

test('transitions of ancestors, into compound states, and after delays', () => {
  expect(
    explained(masterMachine, undefined, [
      { type: 'SESSION_CONNECTED' },
      { type: 'ELECTED' },
      { type: 'RECOVERED' },
      { type: 'DEPOSED' },
      { type: 'xstate.after.reconnectDelay.master.deposed' },
    ]),
  ).toEqual([
    'connecting: SESSION_CONNECTED → contending',
    'contending: ELECTED → elected',
    'elected.recovering: RECOVERED → elected.leading',
    'elected: DEPOSED → deposed',
    'deposed: after reconnectDelay → connecting',
  ]);
  expect(
    explained(taskMachine, { attempts: 2 }, [
      { type: 'DEPENDENCIES_FINISHED' },
      { type: 'LAUNCHED' },
      { type: 'ATTEMPT_FAILED' },
    ]).at(-1),
  ).toBe('active: ATTEMPT_FAILED [mayRetry] → waiting.retrying');
});

test('targetless, reentering and eventless transitions', () => {
  const { attemptId, graceMs } = { attemptId: 'x.1', graceMs: 1000 };
  expect(
    explained(attemptMachine, { attemptId, graceMs }, [
      { type: 'LAUNCH_ALLOWED' },
      { type: 'STARTED' },
      { type: 'KILL_REQUESTED', graceMs },
      { type: 'ABANDONED', graceMs },
      { type: 'EXITED' },
    ]),
  ).toEqual([
    'waiting: LAUNCH_ALLOWED → launching',
    'launching: STARTED → running',
    'running: KILL_REQUESTED / setGrace → terminating',
    'terminating: ABANDONED / markAbandoned → ',
    'terminating: EXITED → ended; ended: always [isAbandoned] → forgotten',
  ]);
});

test('regions of a parallel state', () => {
  expect(
    explained(everythingMachine, undefined, [
      { type: 'SWITCH_ON' },
      { type: 'HEAT' },
      { type: 'AGAIN' },
      { type: 'COUNTED' },
      { type: 'SWITCH_OFF' },
    ]),
  ).toEqual([
    'off: SWITCH_ON [isFresh] → on',
    'on.heater.cold: HEAT → on.heater.warm',
    'on.fan.slow: AGAIN → on.fan.slow',
    'on: COUNTED / count → ',
    'on: SWITCH_OFF → off',
  ]);
});

describe('infers nothing if no transition matches', () => {
  const graph = buildGraph(readMachine(serializeDefinition(coordinatorMachine)));
  test.each([
    ['no state before', undefined, 'leading', 'ELECTED'],
    ['no state after', 'preparing', undefined, 'ELECTED'],
    ['an event that the chart does not have', 'preparing', 'leading', 'WRONG'],
    ['a move that no transition makes', 'recovering', 'leading', 'ELECTED'],
  ])('%s', (_name, from, to, type) => {
    expect(inferTransitions(graph, { from, to, event: { type } })).toEqual([]);
  });
  test('without an event, infers only a transition that reaches the new state', () => {
    const taken = inferTransitions(graph, { from: 'preparing', to: 'leading', event: undefined });
    expect(taken.map(({ event }) => event)).toEqual(['ELECTED']);
  });
});
