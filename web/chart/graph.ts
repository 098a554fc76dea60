/**
 * Converts a machine definition to a graph. Nodes are states, initial dots and "in any state"
 * nodes. An edge bundles all transitions between two nodes. Targetless transitions become rows
 * inside their state.
 */
import type { StateDefinition, StateType } from '../model/machine-definition.ts';

export type NodeKind =
  | StateType
  /** The dot that points to the initial state. */
  | 'initial'
  /**
   * The source of a state's transitions to its own descendants, which apply in any of its
   * substates.
   */
  | 'any';

export interface ChartNode {
  /** The path of the state. */
  readonly path: string;
  readonly kind: NodeKind;
  readonly title: string;
  readonly tags: readonly string[];
  /** The rows below the title. */
  readonly rows: readonly NodeRow[];
  /** A region of a parallel state. */
  readonly isRegion: boolean;
  readonly children: readonly string[];
}

export interface NodeRow {
  readonly kind: 'entry' | 'exit' | 'invoke' | 'inner' | 'ignored';
  readonly text: string;
  /** The targetless transition that this row shows, for highlighting. */
  readonly transition?: ChartTransition;
}

export interface ChartTransition {
  readonly id: string;
  /** The path of the state that declares it. */
  readonly source: string;
  readonly targets: readonly string[];
  readonly eventType: string;
  readonly event: string;
  readonly guard: string | undefined;
  readonly actions: readonly string[];
}

export interface ChartEdge {
  readonly id: string;
  readonly from: string;
  readonly to: string;
  /** Empty for the edge of an initial dot. */
  readonly transitions: readonly ChartTransition[];
}

export interface ChartGraph {
  readonly nodes: ReadonlyMap<string, ChartNode>;
  readonly edges: readonly ChartEdge[];
  readonly transitions: readonly ChartTransition[];
  /** The top-level nodes, in declaration order. */
  readonly top: readonly string[];
}

export function buildGraph(machine: StateDefinition): ChartGraph {
  const builder = new GraphBuilder();
  const top = builder.addState(machine, undefined);
  return {
    nodes: builder.nodes,
    edges: [...builder.edges.entries()].map(([id, edge]) => ({ id, ...edge })),
    transitions: builder.transitions,
    top,
  };
}

class GraphBuilder {
  readonly nodes = new Map<string, ChartNode>();
  readonly edges = new Map<string, { from: string; to: string; transitions: ChartTransition[] }>();
  readonly transitions: ChartTransition[] = [];

  /** Adds a state recursively. Returns the paths of its child nodes. */
  addState(state: StateDefinition, parent: StateDefinition | undefined): readonly string[] {
    const { path } = state;
    const transitions = state.transitions.map(
      (transition, index): ChartTransition => ({
        id: `${path}#${index}`,
        source: path,
        ...transition,
      }),
    );
    this.transitions.push(...transitions);
    const rows = buildRows(state, transitions);
    const isRoot = parent === undefined;
    const children = state.states.map((child) => child.path);
    if (state.initial !== undefined) children.unshift(this.addInitialDot(state.initial, path));
    const leadsInside = transitions.some(({ targets }) =>
      targets.some((target) => isInside(target, path)),
    );
    // The root has no box, so its rows go into the "in any state" node.
    if (leadsInside || (isRoot && rows.length > 0))
      children.push(this.addAny(path, isRoot ? rows : []));
    for (const transition of transitions)
      for (const target of transition.targets)
        this.connect(isInside(target, path) ? getAnyPath(path) : path, target, transition);
    if (!isRoot)
      this.addNode(path, {
        kind: state.type,
        title: state.type === 'history' ? (state.isDeepHistory ? 'H*' : 'H') : state.key,
        tags: state.tags,
        rows,
        isRegion: parent.type === 'parallel' && state.type !== 'history',
        children,
      });
    for (const child of state.states) this.addState(child, state);
    return children;
  }

  private addInitialDot(target: string, path: string): string {
    const dot = join(path, '°');
    this.addNode(dot, { kind: 'initial' });
    this.connect(dot, target);
    return dot;
  }

  private addAny(path: string, rows: readonly NodeRow[]): string {
    const any = getAnyPath(path);
    this.addNode(any, { kind: 'any', title: 'in any state', rows });
    return any;
  }

  private addNode(path: string, node: Partial<ChartNode> & { readonly kind: NodeKind }): void {
    this.nodes.set(path, {
      path,
      title: '',
      tags: [],
      rows: [],
      isRegion: false,
      children: [],
      ...node,
    });
  }

  private connect(from: string, to: string, transition?: ChartTransition): void {
    const id = `${from}→${to}`;
    const edge = this.edges.get(id) ?? { from, to, transitions: [] };
    if (transition !== undefined) edge.transitions.push(transition);
    this.edges.set(id, edge);
  }
}

function buildRows(
  state: StateDefinition,
  transitions: readonly ChartTransition[],
): readonly NodeRow[] {
  const inner = transitions.filter((transition) => transition.targets.length === 0);
  const acting = inner.filter((transition) => transition.actions.length > 0);
  const ignored = inner.filter((transition) => transition.actions.length === 0);
  const rows = (kind: NodeRow['kind'], texts: readonly string[]) =>
    texts.map((text): NodeRow => ({ kind, text }));
  const ignoredEvents = [...new Set(ignored.map((transition) => transition.event))].join(', ');
  return [
    ...rows('entry', state.entry),
    ...rows('exit', state.exit),
    ...rows('invoke', state.invokes),
    ...acting.map(
      (transition): NodeRow => ({ kind: 'inner', text: formatTransition(transition), transition }),
    ),
    ...rows('ignored', ignoredEvents === '' ? [] : [ignoredEvents]),
  ];
}

/** Formats a transition in UML notation: `EVENT [guard] / action, action`. */
export function formatTransition({ event, guard, actions }: ChartTransition): string {
  const condition = guard === undefined ? '' : ` [${guard}]`;
  return `${event}${condition}${actions.length === 0 ? '' : ` / ${actions.join(', ')}`}`;
}

const join = (path: string, key: string) => (path === '' ? key : `${path}.${key}`);
const getAnyPath = (path: string) => join(path, '*');

const isInside = (path: string, ancestor: string) =>
  path !== ancestor && (ancestor === '' || path.startsWith(`${ancestor}.`));
