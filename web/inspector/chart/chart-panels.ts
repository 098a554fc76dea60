/** Renders the open charts side by side, or a welcome message if there are none. */
import type { VNode } from 'preact';
import * as store from '../../live/store.ts';
import { openAtOnceMax } from '../../model/actor-list.ts';
import { pluralizeKind } from '../../model/format.ts';
import { html } from '../../ui/html.ts';
import { ArrowHeads } from './chart.ts';
import { ChartPanel } from './chart-panel.ts';

export function ChartPanels({ sessionIds }: { sessionIds: readonly string[] }): VNode {
  if (sessionIds.length === 0) return html`<${Welcome} />`;
  return html`
    <${ArrowHeads} />
    <div class="panels" data-count=${Math.min(sessionIds.length, openAtOnceMax)}>
      ${sessionIds.map((sessionId) => html`<${ChartPanel} key=${sessionId} sessionId=${sessionId} />`)}
    </div>
  `;
}

function Welcome(): VNode {
  const groups = store.list.value.rows.flatMap((row) =>
    row.row === 'group' && row.shown <= openAtOnceMax ? [row] : [],
  );
  return html`
    <div class="welcome">
      <h2>Live statecharts: the chart that you see is the code that runs.</h2>
      <p>
        Select an actor on the left to see its chart with the current state highlighted. Hold Shift to
        open several side by side.
      </p>
      ${
        groups.length > 0 &&
        html`<div class="welcome-choices">
          ${groups.map(
            ({ kind, shown, sessionIds }) =>
              html`<button class="choice" key=${kind} onClick=${() => store.openAll(sessionIds)}>
                Watch ${shown === 1 ? `the ${kind}` : `${shown} ${pluralizeKind(kind)}`}
              </button>`,
          )}
        </div>`
      }
      <p class="welcome-keys">
        <kbd>j</kbd> <kbd>k</kbd> move <i class="welcome-gap"></i> <kbd>Enter</kbd> open <i class="welcome-gap"></i> <kbd>o</kbd> open beside
        <i class="welcome-gap"></i> <kbd>?</kbd> shortcuts
      </p>
    </div>
  `;
}
