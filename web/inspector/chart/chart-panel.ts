/** The panel of one open chart: the actor's name, its current state and the diagram. */

import type { VNode } from 'preact';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { formatDuration } from '../../../protocol/core/format.ts';
import { inferTransitions } from '../../chart/infer-transitions.ts';
import { type Detail, pickLayout } from '../../chart/layout.ts';
import { getDisplayedStep } from '../../live/address.ts';
import * as store from '../../live/store.ts';
import { formatActorName, getTone, isLeading } from '../../model/format.ts';
import { isEnded, isGone, isSilent, type Step } from '../../model/history.ts';
import { getActivePaths } from '../../model/state-value.ts';
import { classes, html } from '../../ui/html.ts';
import { Icon } from '../../ui/icons.ts';
import { memo } from '../../ui/memo.ts';
import { Chart, type ChartProps } from './chart.ts';
import { getLayout } from './layouts.ts';
import { useTrail } from './trail.ts';
import { useSize } from './viewport.ts';

export function ChartPanel({ sessionId }: { sessionId: string }): VNode {
  store.version.value;
  // The URL can name an actor that has not reported yet, or that the history has evicted. A known
  // actor has no step at a displayed moment before its first one.
  const actor = store.history.actors.get(sessionId);
  const step = getDisplayedStep(sessionId);
  const stateText = step?.toText ?? '';
  const title = actor === undefined ? sessionId : formatActorName(actor.kind, actor.name);
  const ended = step !== undefined && isEnded(step);
  return html`
    <section
      class=${classes({ panel: true, 'is-ended': ended })}
      data-session=${sessionId}
      aria-label=${`Chart of ${sessionId}`}
      tabindex="0"
    >
      <header class=${`panel-head tone-${getTone(stateText, step?.status ?? 'active')}`}>
        <span class="panel-kind">${actor && title === actor.name ? actor.kind : ''}</span>
        <h2 class="panel-title">${title}</h2>
        ${!ended && isLeading(stateText) && html`<span class="badge">leader</span>`}
        <span class="panel-state" aria-live="polite">
          ${step === undefined && html`<b class="state-gone">${store.moment.value === undefined ? 'no state reported' : 'not recorded at this moment'}</b>`}
          ${
            step !== undefined &&
            html`<i class="dot"></i>${
              isGone(step)
                ? html`<b class="state-gone">${isSilent(step) ? `silent; last known state: ${stateText}` : 'gone'}</b>`
                : html`<${StatePath} text=${stateText} />`
            }`
          }
        </span>
        ${step !== undefined && html`<${Since} step=${step} />`}
        <button
          class="icon-button"
          title="Close (Esc)"
          aria-label=${`Close the chart of ${sessionId}`}
          onClick=${() => store.close(sessionId)}
        >
          <${Icon} name="close" />
        </button>
      </header>
      <${PanelBody} sessionId=${sessionId} step=${step} known=${actor !== undefined} definition=${store.history.getDefinition(sessionId)} />
    </section>
  `;
}

function StatePath({ text }: { text: string }): VNode {
  const regions = text.split(' | ').map((path) => path.split('.'));
  return html`<span class="state-path" data-state=${text}>
    ${regions.map(
      (keys, region) => html`
        ${region > 0 && html`<i class="state-path-bar"></i>`}
        ${keys.map(
          (key, depth) =>
            html`${depth > 0 && html`<i>›</i>`}<span class=${depth === keys.length - 1 ? 'is-leaf' : ''}>${key}</span>`,
        )}
      `,
    )}
  </span>`;
}

/** A separate component, so that a clock tick updates only this text. */
function Since({ step }: { step: Step }): VNode {
  store.second.value;
  return html`<span class="panel-since" title="Time in this state">
    ${formatDuration(store.getDisplayedNow() - step.since)}
  </span>`;
}

interface PanelBodyProps {
  readonly sessionId: string;
  readonly step: Step | undefined;
  readonly known: boolean;
  /**
   * Passed as a property because it can arrive without a new step, and must then trigger a render.
   */
  readonly definition: string | undefined;
}

function PanelBody({ sessionId, step, known, definition }: PanelBodyProps): VNode {
  const container = useRef<HTMLDivElement>(null);
  const size = useSize(container);
  const [detail, setDetail] = useState<Detail>('auto');
  const layout = definition === undefined ? undefined : getLayout(definition).value;
  const waited = useDelayedFlag(layout?.state !== 'ready', 400);
  const body = () => {
    if (layout?.state === 'failed')
      return html`<p class="panel-message">This chart cannot be drawn: ${layout.reason}</p>`;
    if (layout?.state === 'ready' && size !== undefined)
      return html`<${StepChart}
        geometry=${pickLayout(layout.layouts, detail, size.width, size.height)}
        onDetail=${setDetail}
        size=${size}
        step=${step}
        label=${`Statechart of ${sessionId}, in ${step?.toText ?? 'no known state'}`}
      />`;
    if (!waited || layout?.state === 'ready') return undefined;
    if (layout !== undefined) return html`<p class="panel-message">Laying out the chart …</p>`;
    return html`<p class="panel-message">
      ${known ? `Loading the chart of ${sessionId} …` : `Actor ${sessionId} has not reported yet.`}
    </p>`;
  };
  const isSettled = layout?.state === 'ready' && layout.layouts.isAll && size !== undefined;
  return html`<div class="panel-body" ref=${container} data-settled=${isSettled}>${body()}</div>`;
}

type StepChartProps = Omit<ChartProps, 'active' | 'last'> & { readonly step: Step | undefined };

const StepChart = memo(({ step, ...props }: StepChartProps): VNode => {
  const { graph } = props.geometry;
  const active = useMemo(() => getActivePaths(step?.to), [step?.toText]);
  const last = useMemo(
    () => new Set(step === undefined ? [] : inferTransitions(graph, step).map(({ id }) => id)),
    [graph, step],
  );
  return html`<${Chart} ...${props} active=${active} last=${last} trail=${useTrail(graph, step)} />`;
});

/**
 * Returns true once a condition has held for `ms`, so that brief loading states do not flash a
 * message.
 */
function useDelayedFlag(condition: boolean, ms: number): boolean {
  const [waited, setWaited] = useState(false);
  useEffect(() => {
    if (!condition) return undefined;
    const timer = setTimeout(() => setWaited(true), ms);
    return () => {
      clearTimeout(timer);
      setWaited(false);
    };
  }, [condition, ms]);
  return waited && condition;
}
