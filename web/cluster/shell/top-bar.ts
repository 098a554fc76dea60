/** The top bar, and the banner below it that warns when the displayed data is stale. */
import type { VNode } from 'preact';
import { classes, html } from '../../ui/html.ts';
import { Icon } from '../../ui/icons.ts';
import { cycleTheme, theme } from '../../ui/theme.ts';
import { connect, connectionState, getConnectedHost, session } from '../api/connection.ts';
import { leaderlessSinceMs } from '../api/permissions.ts';
import { Clock, nowMs } from '../components/time.ts';
import { buildHref, route } from '../navigation/route.ts';
import { dialog } from './dialogs.ts';
import { navigation } from './views.ts';

const connectionLabels = {
  connecting: 'Connecting',
  live: 'Live',
  lost: 'Disconnected',
  unauthenticated: 'Logged out',
};

export function TopBar(): VNode {
  const { view } = route.value;
  const { state } = connectionState.value;
  const current = state === 'unauthenticated' ? undefined : session.value;
  return html`<header class="top">
    <a class="brand" href="#/overview"><img src="/web/icon.svg" alt="" width="20" height="20" />mesozoo</a>
    ${current && html`<span class="cluster">${current.cluster}</span>`}
    <nav aria-label="Views">
      ${navigation.map(
        ([name, title, ...others]) =>
          html`<a href=${buildHref(name)} aria-current=${[name, ...others].includes(view) ? 'page' : undefined}>${title}</a>`,
      )}
    </nav>
    <span class="space"></span>
    <button class="goto" onClick=${() => dialog.show('goTo')}>
      <span>Go to task, agent, role</span><kbd>g</kbd>
    </button>
    <a class="button main" href="#/submit">Submit</a>
    <span class=${`connection-status is-${state}`} title=${current && `Connected to ${current.masterId} at ${getConnectedHost()}`}>
      ${connectionLabels[state]}
    </span>
    <button class="icon-button wide-only" aria-label=${`Theme: ${theme.value}. Switch theme.`} title=${`Theme: ${theme.value} (t)`} onClick=${cycleTheme}>
      <${Icon} name=${theme.value} />
    </button>
    <button class="user-menu" title="Account, theme and keyboard shortcuts (?)" onClick=${() => dialog.show('help')}>
      ${current?.owner ?? 'Help'}
    </button>
  </header>`;
}

export function ConnectionBanner(): VNode {
  const connection = connectionState.value;
  const sinceMs = connection.state === 'live' ? leaderlessSinceMs.value : undefined;
  const isLost = connection.state === 'lost';
  return html`<div class=${classes({ notice: isLost || sinceMs !== undefined, bad: isLost })}>
    <span role="status">
      ${
        isLost &&
        html`<strong>Connection lost since <${Clock} atMs=${connection.sinceMs} seconds />.</strong>${' '}
          The data shown is stale.`
      }
      ${
        sinceMs !== undefined &&
        html`<strong>No leading master since <${Clock} atMs=${sinceMs} seconds />.</strong>${' '}
          Running tasks continue, but nothing can be started or changed until a leader is elected.`
      }
    </span>
    ${
      isLost &&
      html`<${Retry} atMs=${connection.retryAtMs} /><button class="link" onClick=${connect}>Retry now</button>`
    }
  </div>`;
}

function Retry({ atMs }: { atMs: number }): VNode {
  nowMs.value;
  const seconds = Math.ceil((atMs - Date.now()) / 1000);
  return html`<span>${seconds <= 1 ? 'Reconnecting …' : `Reconnecting in ${seconds} s.`}</span>`;
}
