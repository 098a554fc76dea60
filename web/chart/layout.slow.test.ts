/**
 * Lays out the cluster's charts with the real ELK, and checks completeness, nesting and overlaps.
 */
import ElkModule from 'elkjs/lib/elk.bundled.js';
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
import { deploymentMachine } from '../../machines/services/deployment.ts';
import { instanceMachine } from '../../machines/services/instance.ts';
import { serviceMachine } from '../../machines/services/service.ts';
import { scaleCases } from '../../tests/long-form.ts';
import { findOverlaps } from '../testing/overlaps.ts';
import { everythingMachine } from '../testing/scenarios.ts';
import type { Box, Geometry } from './geometry.ts';
import { roundedPath } from './geometry.ts';
import { type Elk, type Layouts, layOut, pickLayout, readableScale } from './layout.ts';
import { fonts, type MeasureText } from './sizes.ts';
import { focusView } from './view.ts';

// ELK's types describe a CommonJS module.
const ElkConstructor = ElkModule as unknown as new () => Elk;
const elk = new ElkConstructor();
/** Font widths vary between hosts, so test narrow and wide ones. */
const measureWith =
  (widthOfLetter: number): MeasureText =>
  (text, font) =>
    text.length * fonts[font].sizePx * widthOfLetter;
const measure = measureWith(0.6);

async function layOutAll(
  machine: AnyStateMachine,
  kernel = elk,
  ruler = measure,
): Promise<Layouts> {
  const layoutsSoFar = await Array.fromAsync(layOut(serializeDefinition(machine), kernel, ruler));
  expect(layoutsSoFar.map(({ full, brief }) => [full.length, brief.length])).toEqual([
    [1, 1],
    [2, 2],
  ]);
  return layoutsSoFar.at(-1)!;
}

const machines: readonly (readonly [string, AnyStateMachine])[] = [
  ['coordinator', coordinatorMachine],
  ['master', masterMachine],
  ['agent', agentMachine],
  ['launch', launchMachine],
  ['task', taskMachine],
  ['attempt', attemptMachine],
  ['framework', frameworkMachine],
  ['deployment', deploymentMachine],
  ['instance', instanceMachine],
  ['service', serviceMachine],
  ['everything', everythingMachine],
];

const CHARACTER_WIDTHS = scaleCases([0.6, 0.5, 0.7]);

describe.each(machines)('%s', (_name, machine) => {
  test.each(CHARACTER_WIDTHS)('has no overlaps with a character width of %f', async (width) => {
    const { full, brief } = await layOutAll(machine, elk, measureWith(width));
    const geometries = [...full, ...brief];
    expect(geometries.map(({ direction, isFull }) => [direction, isFull])).toEqual([
      ['DOWN', true],
      ['RIGHT', true],
      ['DOWN', false],
      ['RIGHT', false],
    ]);
    for (const geometry of geometries) {
      expect(findMissing(geometry)).toEqual([]);
      expect(findOutside(geometry)).toEqual([]);
      expect(findOverlaps(geometry)).toEqual([]);
    }
  });
});

/** Finds nodes without a position, transitions without a row, and edges without a path. */
function findMissing({ graph, nodes, edges }: Geometry): string[] {
  const placed = new Set(nodes.map(({ node }) => node.path));
  const written = new Set([
    ...edges.flatMap(({ label }) => label?.lines.map((line) => line.transition.id) ?? []),
    ...[...graph.nodes.values()].flatMap((node) =>
      node.rows.flatMap((row) => row.transition?.id ?? []),
    ),
  ]);
  return [
    ...[...graph.nodes.keys()].filter((path) => !placed.has(path)),
    ...graph.transitions
      .filter(({ id, targets }) => targets.length > 0 && !written.has(id))
      .map(({ id }) => id),
    ...edges.filter(({ path }) => !path.includes('L')).map(({ edge }) => edge.id),
  ];
}

/** Finds states that extend beyond their parent or the chart. */
function findOutside({ nodes, width, height }: Geometry): string[] {
  const boxes = new Map(nodes.map(({ node, ...box }) => [node.path, box]));
  const whole = { x: 0, y: 0, width, height };
  const parents = new Map(
    nodes.flatMap(({ node }) => node.children.map((child) => [child, node.path] as const)),
  );
  return [...boxes].flatMap(([path, box]) => {
    const parent = parents.get(path);
    return isInside(box, parent === undefined ? whole : boxes.get(parent)!) ? [] : [path];
  });
}

const isInside = (inner: Box, outer: Box) =>
  inner.x >= outer.x &&
  inner.y >= outer.y &&
  inner.x + inner.width <= outer.x + outer.width + 0.5 &&
  inner.y + inner.height <= outer.y + outer.height + 0.5;

test('falls back to plain options if ELK fails on the compact ones', async () => {
  const calls: boolean[] = [];
  const flakyElk: Elk = {
    layout(graph) {
      const isCompact =
        graph.layoutOptions?.['elk.layered.considerModelOrder.strategy'] !== undefined;
      calls.push(isCompact);
      return isCompact ? Promise.reject(new Error('no')) : elk.layout(graph);
    },
  };
  const { full } = await layOutAll(coordinatorMachine, flakyElk);
  expect(full[0]!.nodes.length).toBeGreaterThan(5);
  expect(calls.filter((isCompact) => isCompact)).toHaveLength(4);
  expect(calls.filter((isCompact) => !isCompact)).toHaveLength(4);
});

test('picks the brief layout if the full one would be unreadable, unless full detail is requested', async () => {
  const layouts = await layOutAll(taskMachine);
  expect(pickLayout(layouts, 'auto', 2800, 2200).isFull).toBe(true);
  expect(pickLayout(layouts, 'auto', 400, 400).isFull).toBe(false);
  expect(pickLayout(layouts, 'full', 400, 400).isFull).toBe(true);
  expect(pickLayout(layouts, 'brief', 2800, 2200).isFull).toBe(false);
  expect(pickLayout(layouts, 'full', 3000, 300).direction).toBe('RIGHT');
  expect(pickLayout(layouts, 'full', 400, 3000).direction).toBe('DOWN');
});

test.each([
  [990, 510],
  [376, 500],
  [320, 230],
])(
  'in %d by %d, each state of a task is readable and in view when it is active',
  async (width, height) => {
    const geometry = pickLayout(await layOutAll(taskMachine), 'auto', width, height);
    for (const box of geometry.nodes.filter(({ node }) => node.children.length === 0)) {
      const { scale, x, y } = focusView(geometry, { width, height }, new Set([box.node.path]));
      expect(scale).toBeGreaterThanOrEqual(readableScale);
      const shown = {
        x: x + box.x * scale,
        y: y + box.y * scale,
        width: box.width * scale,
        height: box.height * scale,
      };
      expect(isInside(shown, { x: 0, y: 0, width, height }), box.node.path).toBe(true);
    }
  },
);

test('rounds corners as far as the segments allow', () => {
  const path = roundedPath([
    { x: 0, y: 0 },
    { x: 0, y: 100 },
    { x: 4, y: 100 },
  ]);
  expect(path).toBe('M0 0L0 98Q0 100 2 100L4 100');
});
