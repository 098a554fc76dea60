/** Checks that the inspector parses a machine configuration as XState does. */
import { describe, expect, test } from 'vitest';
import type { AnyStateMachine } from 'xstate';
import { serializeDefinition } from '../../actors/shared/machine-definition.ts';
import { agentMachine } from '../../machines/agent/agent.ts';
import { attemptMachine } from '../../machines/agent/attempt.ts';
import { coordinatorMachine } from '../../machines/quorum/coordinator.ts';
import { frameworkMachine } from '../../machines/scheduling/framework.ts';
import { launchMachine } from '../../machines/scheduling/launch.ts';
import { masterMachine } from '../../machines/scheduling/master.ts';
import { taskMachine } from '../../machines/scheduling/task.ts';
import type { StateDefinition } from '../model/machine-definition.ts';
import { everythingMachine } from '../testing/scenarios.ts';
import { readMachine } from './machine-config.ts';

interface Flat {
  readonly path: string;
  readonly type: string;
  readonly initial: string | undefined;
  readonly transitions: readonly string[];
}

const flat = (state: StateDefinition): Flat[] => [
  {
    path: state.path,
    type: state.type,
    initial: state.initial,
    transitions: state.transitions
      .map(({ eventType, guard, targets }) => `${eventType} [${guard ?? ''}] ${targets.join()}`)
      .sort(),
  },
  ...state.states.flatMap(flat),
];

function byXState(machine: AnyStateMachine): Flat[] {
  const getPath = (node: { path: readonly string[] }) => node.path.join('.');
  return [machine.root.id, ...idsBelow(machine.root)].map((id) => {
    const node = machine.getStateNodeById(id);
    const transitions = [...node.transitions.values()].flat();
    return {
      path: getPath(node),
      type: node.type,
      initial: node.type === 'compound' ? getPath(node.initial.target[0]!) : undefined,
      transitions: [...transitions, ...(node.always ?? [])]
        .map(({ eventType, guard, target }) => {
          const name = guard === undefined ? '' : typeof guard === 'string' ? guard : 'inline';
          return `${eventType} [${name}] ${(target ?? []).map(getPath).join()}`;
        })
        .sort(),
    };
  });
}

function idsBelow(node: AnyStateMachine['root']): string[] {
  return Object.values(node.states).flatMap((child) => [child.id, ...idsBelow(child)]);
}

describe('is parsed as XState parses it', () => {
  test.each([
    ['coordinator', coordinatorMachine],
    ['master', masterMachine],
    ['agent', agentMachine],
    ['launch', launchMachine],
    ['task', taskMachine],
    ['attempt', attemptMachine],
    ['framework', frameworkMachine],
    ['everything', everythingMachine],
  ] as [string, AnyStateMachine][])('%s', (_name, machine) => {
    const states = flat(readMachine(serializeDefinition(machine)));
    expect(states.length).toBeGreaterThan(5);
    expect(states).toEqual(byXState(machine));
  });
});

describe('reports the error in', () => {
  test.each([
    ['no machine', '{"a":1}', 'not an XState machine configuration'],
    ['null', 'null', 'not an XState machine configuration'],
    [
      'an unknown target',
      '{"id":"m","states":{"a":{"on":{"E":"b"}}}}',
      'a has a transition to the unknown state b',
    ],
    ['invalid JSON', '{', 'JSON'],
  ])('%s', (_name, json, expected) => {
    expect(() => readMachine(json)).toThrow(expected);
  });
});

test('reads names from strings, objects and functions, and accepts shorthands', () => {
  const machine = readMachine(
    JSON.stringify({
      id: 'm',
      initial: 'a',
      states: {
        a: {
          entry: ['open', { type: 'xstate.assign' }, { type: '' }],
          exit: 'shut',
          tags: 'busy',
          invoke: { src: 'worker', id: 'w', onDone: 'b' },
          on: { KNOWN: null, PLAIN: [{ guard: { type: 'isFresh' }, target: ['b'] }] },
          after: { 500: 'b' },
        },
        b: { id: 'other', states: { c: { on: { BACK: '#m.a', DEEP: '#other.c' } } } },
      },
    }),
  );
  const [a, b] = machine.states;
  expect(a).toMatchObject({
    entry: ['open', 'assign', 'inline'],
    exit: ['shut'],
    tags: ['busy'],
    invokes: ['worker'],
  });
  expect(a!.transitions.map(({ event, targets }) => [event, ...targets])).toEqual([
    ['KNOWN'],
    ['PLAIN', 'b'],
    ['done: w', 'b'],
    ['after 500 ms', 'b'],
  ]);
  expect(b!.initial).toBe('b.c');
  expect(b!.states[0]!.transitions.map(({ targets }) => targets)).toEqual([['a'], ['b.c']]);
});
