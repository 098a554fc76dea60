/** Checks every statechart: naming, reachability, and its transition table. */
import { readdirSync, readFileSync } from 'node:fs';
import { stripTypeScriptTypes } from 'node:module';
import { describe, expect, test } from 'vitest';
import { type AnyStateNode, assign, createActor, SimulatedClock, setup } from 'xstate';
import { type Chart, charts } from './tools/catalogue.ts';
import { readme, readmeUrl, tableUrl } from './tools/charts.ts';
import { renderTable } from './tools/table.ts';
import { getActionName, getGuardName, isNamed, listLeaves, walk } from './tools/walk.ts';

const nodesIn = (node: AnyStateNode): AnyStateNode[] => [
  node,
  ...Object.values(node.states).flatMap(nodesIn),
];
const transitionsIn = (node: AnyStateNode) => [
  ...[...node.transitions.values()].flat(),
  ...(node.always ?? []),
];
const sorted = (names: Iterable<string>): string[] => [...new Set(names)].sort();

/** The names that a chart uses, and the names that it implements. */
function collectNames({ machine }: Chart) {
  const nodes = nodesIn(machine.root);
  const transitions = nodes.flatMap(transitionsIn);
  const actions = [
    ...nodes.flatMap((node) => [...node.entry, ...node.exit]),
    ...transitions.flatMap((taken) => taken.actions),
  ];
  return {
    used: {
      actions: sorted(actions.map(getActionName).filter(isNamed)),
      guards: sorted(
        transitions.map(({ guard }) => getGuardName(guard)).filter((name) => name !== undefined),
      ),
      delays: sorted(nodes.flatMap((node) => node.after.map(({ delay }) => String(delay)))),
    },
    implemented: {
      actions: sorted(Object.keys(machine.implementations.actions)),
      guards: sorted(Object.keys(machine.implementations.guards)),
      delays: sorted(Object.keys(machine.implementations.delays)),
    },
  };
}

test('every chart of this directory is in the catalogue', () => {
  const files = readdirSync(new URL('.', import.meta.url), {
    recursive: true,
    encoding: 'utf8',
  }).filter((path) => /^(?!tools\/).+\/[\w-]+\.ts$/.test(path));
  expect(sorted(charts.map(({ directory, name }) => `${directory}/${name}.ts`))).toEqual(
    files.sort(),
  );
});

test('README.md is up to date (if not: npm run generate -- charts)', () => {
  expect(readFileSync(readmeUrl, 'utf8')).toBe(readme());
});

describe.each(charts)('the chart $name', (chart) => {
  test('has its name as its id', () => {
    expect(chart.machine.id).toBe(chart.name);
  });

  test('can be pasted into a visualizer, which evaluates it with nothing but XState', () => {
    const file = new URL(`${chart.directory}/${chart.name}.ts`, import.meta.url);
    const source = stripTypeScriptTypes(readFileSync(file, 'utf8'));
    const script = source.replace(/^import .* from 'xstate';|^export /gm, '');
    const [, name] = /const (\w+) = setup\(/.exec(script)!;
    const pasted = new Function('setup', 'assign', `${script}; return ${name}`)(setup, assign);
    expect(listLeaves(pasted)).toEqual(listLeaves(chart.machine));
  });

  test('starts without input, and takes every event without payload, as in a visualizer', () => {
    const actor = createActor(chart.machine, { clock: new SimulatedClock() }).start();
    expect(actor.getSnapshot().status).toBe('active');
    actor.stop();
    const { reached, snapshots } = walk({ ...chart, inputs: [undefined], samples: {} });
    // Only the payload says that an exit is fatal.
    const needingPayload = chart.name === 'child' ? ['failed'] : [];
    expect(sorted([...reached, ...needingPayload])).toEqual(sorted(listLeaves(chart.machine)));
    for (const delay of Object.values(chart.machine.implementations.delays))
      if (typeof delay === 'function')
        for (const snapshot of snapshots)
          expect(delay(snapshot as never, undefined)).toBeGreaterThanOrEqual(0);
  });

  test('can reach every state', () => {
    expect(sorted(walk(chart).reached)).toEqual(sorted(listLeaves(chart.machine)));
  });

  test('names every action, guard and delay that it uses, and implements each', () => {
    const { used, implemented } = collectNames(chart);
    expect(used).toEqual(implemented);
  });

  test('handles exactly the events in the catalogue', () => {
    const known = chart.machine.events.filter((name) => !name.startsWith('xstate.'));
    expect(sorted(known)).toEqual(sorted(Object.keys(chart.events)));
  });

  test('names events in UPPER_CASE and states in camelCase', () => {
    for (const name of Object.keys(chart.events)) expect(name).toMatch(/^[A-Z]+(_[A-Z]+)*$/);
    for (const { key } of nodesIn(chart.machine.root).slice(1))
      expect(key).toMatch(/^[a-z]+([A-Z][a-z]+)*$/);
  });

  test('can reach a final state from every state', () => {
    const { steps } = walk(chart);
    const finals = new Set(
      nodesIn(chart.machine.root)
        .filter((node) => node.type === 'final')
        .map((node) => node.path.join('.')),
    );
    const ending = new Set(finals);
    const getLastState = (to: string): string => to.split(' → ').at(-1)!;
    for (let size = 0; size < ending.size;) {
      size = ending.size;
      for (const { from, to } of steps) if (ending.has(getLastState(to))) ending.add(from);
    }
    expect(sorted(ending)).toEqual(sorted(listLeaves(chart.machine)));
  });

  test('matches its transition table', () => {
    // On a difference, decide which side is wrong. If the chart is right:
    // npm run generate -- charts --tables
    expect(renderTable(chart)).toBe(readFileSync(tableUrl(chart), 'utf8'));
  });
});

describe('the table of a chart', () => {
  const machine = setup({
    types: { events: {} as { type: 'GO' } | { type: 'STAY' } | { type: 'SHUN' } },
    actions: { leave: () => undefined, travel: () => undefined, arrive: () => undefined },
    guards: { isOpen: () => false },
    delays: { night: 1000 },
  }).createMachine({
    id: 'example',
    initial: 'home',
    states: {
      home: {
        exit: 'leave',
        on: {
          GO: [
            { guard: 'isOpen', target: 'unreached' },
            { target: 'away', actions: 'travel' },
          ],
          STAY: { actions: 'travel' },
        },
      },
      away: { entry: 'arrive', on: { SHUN: {} }, after: { night: 'passing' } },
      passing: { always: 'home' },
      unreached: {},
    },
  });
  const chart: Chart = {
    name: 'example',
    directory: 'example',
    machine,
    purpose: '',
    events: { GO: '', STAY: '', SHUN: '' },
    inputs: [undefined],
  };

  test('lists targets, ordered actions, delays, and ignored and refused events', () => {
    expect(renderTable(chart)).toBe(`# example

home
  GO → away / leave, travel, arrive
  STAY → stays / travel
  refused: SHUN

away
  SHUN → ignored
  after night → passing → home
  refused: GO, STAY

passing
  never stayed in

unreached
  never reached
`);
  });

  test('is based on an exploration that detects unreachable states', () => {
    expect(sorted(walk(chart).reached)).toEqual(['away', 'home']);
  });
});
