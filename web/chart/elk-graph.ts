/**
 * Converts a chart to the input of the Eclipse Layout Kernel (ELK), with the size of every node and
 * label.
 */
import type { ElkExtendedEdge, ElkLabel, ElkNode } from 'elkjs/lib/elk-api.js';
import type { ChartEdge, ChartGraph, ChartNode, ChartTransition } from './graph.ts';
import * as size from './sizes.ts';

export type Direction = 'DOWN' | 'RIGHT';
/** `plain` omits the options that make a chart more compact, on which ELK sometimes fails. */
export type LayoutMode = 'compact' | 'plain';

export function toElkGraph(
  graph: ChartGraph,
  direction: Direction,
  measure: size.MeasureText,
  mode: LayoutMode = 'compact',
): ElkNode {
  const order = new Map([...graph.nodes.keys()].map((path, index) => [path, index]));
  const isForward = (edge: ChartEdge) => order.get(edge.from)! < order.get(edge.to)!;
  return {
    id: 'chart',
    layoutOptions: {
      'elk.algorithm': 'layered',
      'elk.direction': direction,
      'elk.hierarchyHandling': 'INCLUDE_CHILDREN',
      'elk.edgeRouting': 'ORTHOGONAL',
      'org.eclipse.elk.json.shapeCoords': 'ROOT',
      'org.eclipse.elk.json.edgeCoords': 'ROOT',
      'elk.padding': '[top=16,left=16,bottom=16,right=16]',
      ...commonOptions,
      ...(mode === 'plain' ? {} : rootOptions),
    },
    children: graph.top.map((path) => toElkNode(graph, path, measure)),
    edges: graph.edges.map((edge) => toElkEdge(edge, isForward(edge), measure)),
  };
}

/** Options for the root only: ELK fails on some charts if nested states have them. */
const rootOptions = {
  'elk.layered.considerModelOrder.strategy': 'NODES_AND_EDGES',
  // States are declared in lifecycle order, so transitions to earlier states point upwards.
  'elk.layered.cycleBreaking.strategy': 'MODEL_ORDER',
};

/** Repeated on every compound state, because ELK does not inherit options. */
const commonOptions = {
  'elk.layered.cycleBreaking.strategy': 'GREEDY',
  'elk.layered.nodePlacement.strategy': 'NETWORK_SIMPLEX',
  'elk.layered.thoroughness': '20',
  'elk.spacing.nodeNode': '28',
  'elk.spacing.edgeNode': '18',
  'elk.spacing.edgeEdge': '14',
  'elk.spacing.edgeLabel': '4',
  'elk.spacing.labelLabel': '6',
  'elk.layered.spacing.nodeNodeBetweenLayers': '26',
  'elk.layered.spacing.edgeNodeBetweenLayers': '16',
  'elk.layered.spacing.edgeEdgeBetweenLayers': '12',
};

function toElkNode(graph: ChartGraph, path: string, measure: size.MeasureText): ElkNode {
  const node = graph.nodes.get(path)!;
  const own = measureNode(node, measure);
  if (node.children.length === 0) {
    // The label of a self-transition sits beside its state. A shorter state would let it touch
    // other edges.
    const loop = graph.edges.find((edge) => edge.from === path && edge.to === path);
    const loopHeight = loop === undefined ? 0 : toElkLabel(loop.transitions, measure).height! + 8;
    return { id: path, width: own.width, height: Math.max(own.height, loopHeight) };
  }
  return {
    id: path,
    layoutOptions: {
      'elk.padding': `[top=${own.height + 10},left=16,bottom=16,right=16]`,
      'elk.nodeSize.constraints': 'MINIMUM_SIZE',
      'elk.nodeSize.minimum': `(${own.width},${own.height + 40})`,
      ...commonOptions,
    },
    children: node.children.map((child) => toElkNode(graph, child, measure)),
  };
}

export function measureNode(
  node: ChartNode,
  measure: size.MeasureText,
): { width: number; height: number } {
  if (node.kind === 'initial') return { width: size.initialDotSize, height: size.initialDotSize };
  if (node.kind === 'history') return { width: 28, height: 28 };
  const title = measure(node.title, 'title') + 2 * size.nodePaddingX;
  const tags = node.tags.length === 0 ? 0 : measure(node.tags.join(' '), 'labelActions') + 10;
  const rows = node.rows.map(
    (row) => measure(row.text, 'row') + size.rowIconWidth + 2 * size.nodePaddingX,
  );
  return {
    width: Math.ceil(Math.max(node.kind === 'any' ? 0 : size.nodeWidthMin, title + tags, ...rows)),
    height:
      size.titleHeight +
      (rows.length === 0 ? 0 : rows.length * size.rowHeight + size.nodePaddingBottom),
  };
}

function toElkEdge(
  edge: ChartEdge,
  isForward: boolean,
  measure: size.MeasureText,
): ElkExtendedEdge {
  const isInitial = edge.transitions.length === 0;
  return {
    id: edge.id,
    sources: [edge.from],
    targets: [edge.to],
    labels: isInitial ? [] : [toElkLabel(edge.transitions, measure)],
    // Within nested states, edge priorities replace the model order: the initial state comes first.
    layoutOptions: {
      'elk.layered.priority.direction': isInitial ? '50' : isForward ? '10' : '0',
      'elk.layered.priority.straightness': isInitial ? '10' : '0',
    },
  };
}

function toElkLabel(transitions: readonly ChartTransition[], measure: size.MeasureText): ElkLabel {
  const lines = transitions.flatMap(getLabelLines);
  const width = Math.max(...lines.map((line) => measure(line.text, line.font)));
  return {
    text: transitions.map((transition) => transition.event).join(' '),
    width: Math.ceil(width) + 2 * size.labelPaddingX,
    height: lines.length * size.labelLineHeight + 2 * size.labelPaddingY,
    layoutOptions: { 'elk.edgeLabels.inline': 'true', 'elk.edgeLabels.placement': 'CENTER' },
  };
}

export interface LabelLine {
  readonly text: string;
  readonly font: 'label' | 'labelActions';
  readonly transition: ChartTransition;
}

/** Returns the label's lines: the event with its guard, then the actions. */
export function getLabelLines(transition: ChartTransition): readonly LabelLine[] {
  const { event, guard, actions } = transition;
  const first: LabelLine = {
    text: guard === undefined ? event : `${event} [${guard}]`,
    font: 'label',
    transition,
  };
  if (actions.length === 0) return [first];
  return [first, { text: `/ ${actions.join(', ')}`, font: 'labelActions', transition }];
}
