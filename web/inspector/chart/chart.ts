/** Renders a statechart as SVG, highlighting the active states and the transitions just taken. */
import type { VNode } from 'preact';
import { useRef } from 'preact/hooks';
import type { Geometry, PlacedEdge, PlacedNode } from '../../chart/geometry.ts';
import type { Detail } from '../../chart/layout.ts';
import type { Size } from '../../chart/view.ts';
import { type Content, html } from '../../ui/html.ts';
import { Icon } from '../../ui/icons.ts';
import { memo } from '../../ui/memo.ts';
import { EdgeLabel, EdgeLine, TakenLine } from './chart-edge.ts';
import { ChartState } from './chart-node.ts';
import type { TransitionAnimation } from './trail.ts';
import { useView } from './viewport.ts';

export interface ChartProps {
  readonly geometry: Geometry;
  readonly size: Size;
  /** The paths of the highlighted states, the outer ones included. */
  readonly active: ReadonlySet<string>;
  /** The ids of the transitions that were taken last. */
  readonly last: ReadonlySet<string>;
  readonly trail?: readonly TransitionAnimation[];
  /** Links that are drawn on top, in the chart's coordinates. */
  readonly links?: Content;
  readonly label: string;
  readonly onDetail: (detail: Detail) => void;
}

const ZOOM_FACTOR = 1.3;

export const Chart = memo((props: ChartProps): VNode => {
  const { geometry, size, active, last, trail = [], links, label, onDetail } = props;
  const surface = useRef<SVGSVGElement>(null);
  const layer = useRef<SVGGElement>(null);
  const view = useView(surface, layer, geometry, size, active);
  const isActive = ({ node }: PlacedNode) => active.has(node.path);
  const wasTaken = ({ edge }: PlacedEdge) => edge.transitions.some(({ id }) => last.has(id));
  const isContainer = ({ node }: PlacedNode) => node.children.length > 0;
  const state = (placed: PlacedNode) =>
    html`<${ChartState} key=${placed.node.path} placed=${placed} isActive=${isActive(placed)} last=${last} />`;
  return html`
    <svg
      ref=${surface}
      class="chart"
      width=${size.width}
      height=${size.height}
      role=${links ? 'group' : 'img'}
      aria-label=${label}
      onDblClick=${() => view.fit()}
    >
      <g ref=${layer}>
        ${geometry.nodes.filter(isContainer).map(state)}
        ${geometry.edges.map(
          (placed) =>
            html`<${EdgeLine} key=${placed.edge.id} placed=${placed} taken=${wasTaken(placed)} />`,
        )}
        ${trail.flatMap(({ key, delayMs, transitions }) =>
          geometry.edges
            .filter(({ edge }) => edge.transitions.some(({ id }) => transitions.has(id)))
            .map(
              (placed) =>
                html`<${TakenLine} key=${`${key} ${placed.edge.id}`} placed=${placed} delayMs=${delayMs} />`,
            ),
        )}
        ${geometry.nodes.filter((placed) => !isContainer(placed)).map(state)}
        ${geometry.edges.map(
          (placed) =>
            html`<${EdgeLabel} key=${placed.edge.id} placed=${placed} last=${wasTaken(placed) ? last : undefined} />`,
        )}
        ${links}
      </g>
    </svg>
    <div class="chart-tools">
      <button
        class="text-button"
        title="Show or hide actions, tags and internal transitions"
        aria-pressed=${geometry.isFull}
        onClick=${() => onDetail(geometry.isFull ? 'brief' : 'full')}
      >
        ${geometry.isFull ? 'Less' : 'More'}
      </button>
      <button class="icon-button" title="Zoom out" aria-label="Zoom out" onClick=${() => view.zoom(1 / ZOOM_FACTOR)}>
        <${Icon} name="minus" />
      </button>
      <button class="icon-button" title="Zoom in" aria-label="Zoom in" onClick=${() => view.zoom(ZOOM_FACTOR)}>
        <${Icon} name="plus" />
      </button>
      <button class="icon-button" title="Follow the active state" aria-label="Follow the active state" onClick=${() => view.follow()}>
        <${Icon} name="target" />
      </button>
      <button class="icon-button" title="Fit to view (f)" aria-label="Fit the chart to the view" data-fit onClick=${() => view.fit()}>
        <${Icon} name="fit" />
      </button>
    </div>
  `;
});

/** The arrowhead markers that all charts share. */
export function ArrowHeads(): VNode {
  const head = (id: string) => html`
    <marker id=${id} class=${id} viewBox="0 0 8 8" refX="7" refY="4" markerWidth="7" markerHeight="7" orient="auto-start-reverse">
      <path d="M0.5 0.8 7.2 4 0.5 7.2Z" />
    </marker>
  `;
  return html`<svg class="arrow-heads" width="0" height="0" aria-hidden="true">
    <defs>${head('arrow')}${head('arrow-taken')}</defs>
  </svg>`;
}
