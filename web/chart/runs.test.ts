import { expect, test } from 'vitest';
import type { TransitionView } from '../../protocol/workflows/run-views.ts';
import { toStateValue } from '../../protocol/workflows/state-value.ts';
import { formatPoint, inferTaken, listOfferedEvents, readGraph } from './runs.ts';

const read = (config: object) => readGraph(JSON.stringify(config))!;

const graph = read({
  id: 'm',
  on: { CANCEL: '.end', 'audit.*': '.end' },
  states: {
    open: {
      on: { GO: { guard: 'isReady', target: 'busy' }, NOTE: { actions: 'note' } },
      after: { 60000: 'end', day: 'busy' },
    },
    busy: {
      on: { CANCEL: {} },
      invoke: [
        { src: 'a', onDone: 'end' },
        { src: 'b', id: 'card', onDone: 'open', onError: 'end' },
      ],
    },
    end: { type: 'final' },
  },
});

test.each([
  [['a'], 'a'],
  [['a.b.c'], { a: { b: 'c' } }],
  [['p.x.a', 'p.y'], { p: { x: 'a', y: {} } }],
  [[], {}],
])('the states %j are the value %j', (states, value) => {
  expect(toStateValue(states)).toEqual(value);
});

test('the offered events are those of the active states, unless an inner one shields them', () => {
  expect(listOfferedEvents(graph, ['open'])).toEqual([
    { type: 'CANCEL', isGuarded: false },
    { type: 'GO', isGuarded: true },
    { type: 'NOTE', isGuarded: false },
  ]);
  expect(listOfferedEvents(graph, ['busy'])).toEqual([]);
});

test.each([
  ['open', 'event', 'GO', 'busy', 'GO'],
  ['open', 'timer', 'open after 60000', 'end', 'after 1 min'],
  ['open', 'timer', 'open after day', 'busy', 'after day'],
  ['busy', 'done', 'busy invoke 0', 'end', 'done: a'],
  ['busy', 'done', 'busy invoke card', 'open', 'done: card'],
  ['busy', 'error', 'busy invoke card', 'end', 'error: card'],
] as const)('in %s, the %s %s leads to %s along "%s"', (from, kind, name, to, label) => {
  const before: TransitionView = { atMs: 0, kind: 'start', states: [from] };
  const ids = inferTaken(graph, before, { atMs: 1, kind, name, states: [to] });
  expect(graph.transitions.filter(({ id }) => ids.has(id)).map(({ event }) => event)).toEqual([
    label,
  ]);
});

test('eventless transitions between all states are searched without trying every path', () => {
  const keys = Array.from({ length: 30 }, (_, at) => `s${at}`);
  const states = Object.fromEntries(keys.map((key) => [key, { always: keys }]));
  const cyclic = read({ states: { a: { on: { GO: 's0' } }, z: {}, ...states } });
  const before: TransitionView = { atMs: 0, kind: 'start', states: ['a'] };
  const taken: TransitionView = { atMs: 1, kind: 'event', name: 'GO', states: ['z'] };
  expect(inferTaken(cyclic, before, taken).size).toBe(0);
});

test.each(['{', 'null', '{"states": {"a": null}}', '{"states": {"a": {"on": {"GO": "b"}}}}'])(
  'the definition %s has no graph',
  (definition) => {
    expect(readGraph(definition)).toBeUndefined();
  },
);

test.each([
  ['a.b invoke 0', 'a.b'],
  ['a invoke card', 'a (card)'],
  ['a after 1500', 'a after 1500 ms'],
  ['after 7200000', 'after 2 h'],
  ['REMIND', 'REMIND'],
])('%s is shown as %s', (name, text) => {
  expect(formatPoint(name)).toBe(text);
});
