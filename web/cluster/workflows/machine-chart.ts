/** Draws a user's machine, as the inspector draws the cluster's own. */
import type { VNode } from 'preact';
import { useMemo, useRef, useState } from 'preact/hooks';
import type { Geometry } from '../../chart/geometry.ts';
import { type Detail, pickLayout } from '../../chart/layout.ts';
import { ArrowHeads, Chart } from '../../inspector/chart/chart.ts';
import { getLayout } from '../../inspector/chart/layouts.ts';
import { useSize } from '../../inspector/chart/viewport.ts';
import { type Content, html } from '../../ui/html.ts';

export interface MachineChartProps {
  readonly definition: string;
  readonly label: string;
  readonly active: ReadonlySet<string>;
  readonly last?: ReadonlySet<string>;
  readonly renderLinks?: (geometry: Geometry) => Content;
}

const NONE: ReadonlySet<string> = new Set();

export function MachineChart(props: MachineChartProps): VNode {
  const { definition, label, active, last = NONE, renderLinks } = props;
  const container = useRef<HTMLDivElement>(null);
  const size = useSize(container);
  const [detail, setDetail] = useState<Detail>('auto');
  // A failed layout may be forgotten, and must not begin again with each render.
  const layout = useMemo(() => getLayout(definition, '/web/elk-worker.min.js'), [definition]).value;
  const renderBody = () => {
    if (layout.state === 'failed')
      return html`<p class="panel-message" role="status">This machine cannot be drawn: ${layout.reason}</p>`;
    if (layout.state === 'working' || size === undefined)
      return html`<p class="panel-message">Laying out the chart …</p>`;
    const geometry = pickLayout(layout.layouts, detail, size.width, size.height);
    return html`<${Chart} geometry=${geometry} size=${size} active=${active} last=${last}
      links=${renderLinks?.(geometry)} label=${label} onDetail=${setDetail} />`;
  };
  const isSettled = layout.state === 'ready' && layout.layouts.isAll && size !== undefined;
  return html`<${ArrowHeads} />
    <div class=${`panel-body machine is-${layout.state}`} ref=${container} data-settled=${isSettled}>${renderBody()}</div>`;
}
