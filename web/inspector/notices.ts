/** Banners for a lost connection, server warnings and dropped events. */
import type { VNode } from 'preact';
import { pluralize } from '../../protocol/core/format.ts';
import * as store from '../live/store.ts';
import { html } from '../ui/html.ts';

export function Notices(): VNode {
  const connection = store.connection.value;
  const warning = store.warning.value;
  const dropped = store.dropped.value;
  store.second.value;
  return html`
    <div class="notices" aria-live="polite">
      ${
        connection.state === 'lost' &&
        html`<div class="notice is-bad">
          <strong>Connection to the server lost.</strong>
          <span>The data shown is stale. ${formatRetry(connection.retryAt)}</span>
          <button class="text-button" onClick=${store.retryNow}>Retry now</button>
        </div>`
      }
      ${
        connection.state === 'refused' &&
        html`<div class="notice is-bad">
          <strong>The server rejected the connection.</strong>
          <span>The data shown is stale. Reason: ${connection.reason}</span>
          <button class="text-button" onClick=${store.retryNow}>Retry</button>
        </div>`
      }
      ${
        warning !== undefined &&
        html`<div class="notice is-warn">
          <strong>${warning.isPartial ? 'Some charts are not being updated.' : 'The cluster is unreachable.'}</strong>
          <span> ${warning.message}</span>
        </div>`
      }
      ${
        dropped > 0 &&
        html`<div class="notice is-quiet">
          <span>
            ${pluralize(dropped.toLocaleString('en'), 'event was', 'events were')} dropped
            because of overload. Each actor's state is corrected by its next event.
          </span>
          <button
            class="text-button"
            onClick=${() => {
              store.dropped.value = 0;
            }}
          >
            Dismiss
          </button>
        </div>`
      }
    </div>
  `;
}

function formatRetry(retryAt: number): string {
  const seconds = Math.ceil((retryAt - Date.now()) / 1000);
  return seconds <= 1 ? 'Reconnecting …' : `Reconnecting in ${seconds} s.`;
}
