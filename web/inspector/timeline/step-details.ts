/** The details of one step: its event, payload and resulting context. */
import type { VNode } from 'preact';
import * as store from '../../live/store.ts';
import { formatClockTime, formatEventName } from '../../model/format.ts';
import type { Step } from '../../model/history.ts';
import { html } from '../../ui/html.ts';
import { Icon } from '../../ui/icons.ts';
import { JsonTree } from './json-tree.ts';

export function StepDetails({ step }: { step: Step }): VNode {
  const { type: _, ...payload } = step.event ?? { type: '' };
  const { context, output, error, tags } = step.snapshot;
  // Unwatched actors report only event types and states.
  const empty = tags === undefined ? 'not recorded: the chart was not open' : 'none';
  return html`
    <section class="details" aria-label="Selected event">
      <header class="details-head">
        <h3>${formatEventName(step)}</h3>
        <button
          class="icon-button"
          title="Close (Esc)"
          aria-label="Close the details"
          onClick=${() => {
            store.selected.value = undefined;
          }}
        >
          <${Icon} name="close" />
        </button>
      </header>
      <dl class="details-properties">
        <dt>actor</dt>
        <dd>${step.actorId}</dd>
        <dt>time</dt>
        <dd>${formatClockTime(step.at)}</dd>
        ${step.sourceId !== undefined && html`<dt>from</dt><dd>${step.sourceId}</dd>`}
        <dt>state</dt>
        <dd>
          ${step.fromText !== '' && step.fromText !== step.toText && html`${step.fromText} <i>→</i> `}${step.toText}
        </dd>
        ${step.status !== 'active' && html`<dt>status</dt><dd>${step.status}</dd>`}
      </dl>
      <${JsonSection} title="Payload" value=${Object.keys(payload).length === 0 ? undefined : payload} empty=${empty} />
      <${JsonSection} title="Context" value=${context} empty=${empty} />
      ${output !== undefined && html`<${JsonSection} title="Output" value=${output} empty="" />`}
      ${error !== undefined && html`<${JsonSection} title="Error" value=${error} empty="" />`}
    </section>
  `;
}

function JsonSection({
  title,
  value,
  empty,
}: {
  title: string;
  value: unknown;
  empty: string;
}): VNode {
  const isEmpty =
    value === undefined ||
    (typeof value === 'object' && value !== null && Object.keys(value).length === 0);
  return html`
    <div class="details-part">
      <h4>${title}</h4>
      ${isEmpty ? html`<span class="details-none">${empty}</span>` : html`<${JsonTree} value=${value} />`}
    </div>
  `;
}
