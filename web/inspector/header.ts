/** The inspector's header: cluster name, connection status, theme and help buttons. */
import type { VNode } from 'preact';
import * as store from '../live/store.ts';
import { html } from '../ui/html.ts';
import { Icon } from '../ui/icons.ts';
import { cycleTheme, theme } from '../ui/theme.ts';

export function Header(): VNode {
  const hello = store.hello.value;
  return html`
    <header class="header">
      <img class="header-logo" src="/icon.svg" alt="" width="20" height="20" />
      <h1 class="header-title">mesozoo</h1>
      ${
        hello !== undefined &&
        html`<span class="header-cluster" title="Cluster name">${hello.cluster}</span>
        <span class="header-version">${hello.version}</span>`
      }
      <span class="header-space"></span>
      <${ConnectionStatus} />
      <button
        class="icon-button"
        title=${`Theme: ${theme.value} (t)`}
        aria-label=${`Theme: ${theme.value}. Switch theme.`}
        onClick=${cycleTheme}
      >
        <${Icon} name=${theme.value} />
      </button>
      <button
        class="icon-button"
        title="Keyboard shortcuts (?)"
        aria-label="Show keyboard shortcuts"
        onClick=${() => {
          store.helpShown.value = true;
        }}
      >
        <${Icon} name="help" />
      </button>
    </header>
  `;
}

function ConnectionStatus(): VNode {
  const { state } = store.connection.value;
  const text = {
    connecting: 'Connecting',
    open: 'Connected',
    lost: 'Disconnected',
    refused: 'Refused',
  }[state];
  return html`<span class=${`connection is-${state}`} role="status"><i></i>${text}</span>`;
}
