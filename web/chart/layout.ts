/**
 * Lays a chart out in four variants: top-down or left-to-right, with full detail or names only. The
 * best one depends on the available space.
 */
import type { ElkNode } from 'elkjs/lib/elk-api.js';
import { type Direction, toElkGraph } from './elk-graph.ts';
import { type Geometry, toGeometry } from './geometry.ts';
import { buildGraph, type ChartGraph } from './graph.ts';
import { readMachine } from './machine-config.ts';
import type { MeasureText } from './sizes.ts';

export interface Elk {
  layout(graph: ElkNode): Promise<ElkNode>;
}

export interface Layouts {
  readonly full: readonly Geometry[];
  /** Without actions, tags and rows. */
  readonly brief: readonly Geometry[];
  /** False while further variants are being computed. */
  readonly isAll: boolean;
}

const TRANSITIONS_MAX = 1000;

/** Yields the top-down variants first, then all four. */
export async function* layOut(
  definition: string,
  elk: Elk,
  measure: MeasureText,
): AsyncGenerator<Layouts> {
  const graph = buildGraph(readMachine(definition));
  if (graph.transitions.length > TRANSITIONS_MAX)
    throw new Error(`it has more than ${TRANSITIONS_MAX} transitions`);
  const withoutDetail = stripDetails(graph);
  const one = async (drawn: ChartGraph, direction: Direction) => {
    const laidOut = await elk
      .layout(toElkGraph(drawn, direction, measure))
      .catch(() => elk.layout(toElkGraph(drawn, direction, measure, 'plain')));
    return toGeometry(drawn, { direction, isFull: drawn === graph }, laidOut);
  };
  const both = (direction: Direction) =>
    Promise.all([one(graph, direction), one(withoutDetail, direction)]);
  const [down, briefDown] = await both('DOWN');
  yield { full: [down], brief: [briefDown], isAll: false };
  const [right, briefRight] = await both('RIGHT');
  yield { full: [down, right], brief: [briefDown, briefRight], isAll: true };
}

export type Detail = 'auto' | 'full' | 'brief';

/** At this scale a state's name has 11 px. */
export const readableScale = 0.85;

/**
 * Picks the variant that can be drawn largest. `auto` omits details only if they would be
 * unreadable.
 */
export function pickLayout(
  layouts: Layouts,
  detail: Detail,
  width: number,
  height: number,
): Geometry {
  const full = largest(layouts.full, width, height);
  if (detail === 'full') return full;
  const brief = largest(layouts.brief, width, height);
  if (detail === 'brief') return brief;
  return getScale(full, width, height) >= readableScale ? full : brief;
}

function largest(geometries: readonly Geometry[], width: number, height: number): Geometry {
  return geometries.reduce((best, next) =>
    getScale(next, width, height) > getScale(best, width, height) * 1.05 ? next : best,
  );
}

function getScale(geometry: Geometry, width: number, height: number): number {
  return Math.min(width / Math.max(1, geometry.width), height / Math.max(1, geometry.height));
}

/** Removes details but keeps all nodes, edges and transition ids. */
function stripDetails(graph: ChartGraph): ChartGraph {
  return {
    ...graph,
    nodes: new Map([...graph.nodes].map(([path, node]) => [path, { ...node, rows: [], tags: [] }])),
    edges: graph.edges.map((edge) => ({
      ...edge,
      transitions: edge.transitions.map((transition) => ({ ...transition, actions: [] })),
    })),
  };
}
