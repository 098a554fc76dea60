/** The top bar: the views, the state of the connection, and the user. */
import type { VNode } from 'preact';
import { html } from '../../ui/html.ts';
import { Icon } from '../../ui/icons.ts';
import { cycleTheme, theme } from '../../ui/theme.ts';
import { connectionState, getConnectedHost, session } from '../api/connection.ts';
import { pageOutdatedSinceMs } from '../api/use-request.ts';
import { Since } from '../components/time.ts';
import { buildHref, navigate, route } from '../navigation/route.ts';
import { dialog } from './dialogs.ts';
import { hasOutage } from './outage-banner.ts';
import { listTabs } from './views.ts';

const connectionLabels = {
  connecting: 'Connecting',
  live: 'Live',
  lost: 'Disconnected',
  unauthenticated: 'Logged out',
};

const parentViews = new Map([
  ['task', 'tasks'],
  ['run', 'workflows'],
]);

export function TopBar(): VNode {
  const { view } = route.value;
  const { state } = connectionState.value;
  const current = state === 'unauthenticated' ? undefined : session.value;
  const tabs = listTabs();
  const shown = tabs.find(({ name }) => name === (parentViews.get(view) ?? view))?.name ?? '';
  const choose = ({ target }: Event) => navigate(buildHref((target as HTMLSelectElement).value));
  return html`<header class="top">
    <a class="brand" aria-label="mesozoo" href="#/overview"><img src="/web/icon.svg" alt="" width="20" height="20" /><span>mesozoo</span></a>
    ${current && html`<span class="cluster">${current.cluster}</span>`}
    <nav aria-label="Views">
      ${tabs.map(
        ({ name, title }) =>
          html`<a href=${buildHref(name)} aria-current=${name === shown ? 'page' : undefined}>${title}</a>`,
      )}
    </nav>
    <select class="field views" aria-label="View" value=${shown} onChange=${choose}>
      <option value="" hidden>Go to …</option>
      ${tabs.map(({ name, title }) => html`<option value=${name}>${title}</option>`)}
    </select>
    <span class="space"></span>
    <button class="goto" onClick=${() => dialog.show('goTo')}>
      <span>Go to task, agent, role</span><kbd>g</kbd>
    </button>
    <a class="button main" href="#/submit">Submit</a>
    <${Status} />
    <button class="icon-button wide-only" aria-label=${`Theme: ${theme.value}. Switch theme.`} title=${`Theme: ${theme.value} (t)`} onClick=${cycleTheme}>
      <${Icon} name=${theme.value} />
    </button>
    <button class="user-menu" title="Account, theme and keyboard shortcuts (?)" onClick=${() => dialog.show('help')}>
      ${current?.owner ?? 'Help'}
    </button>
  </header>`;
}

/** Says `Live` only while the cluster works, and all that the page shows is current. */
function Status(): VNode {
  const { state } = connectionState.value;
  const sinceMs = state === 'live' ? pageOutdatedSinceMs.value : undefined;
  const isOutage = state === 'live' && hasOutage.value;
  const label = sinceMs
    ? html`<span><${Since} atMs=${sinceMs} /> old</span>`
    : isOutage
      ? 'Outage'
      : connectionLabels[state];
  const title =
    state === 'live' && `Connected to ${session.value?.masterId} at ${getConnectedHost()}`;
  return html`<span class=${`connection-status is-${sinceMs || isOutage ? 'degraded' : state}`} title=${title || undefined}>${label}</span>`;
}
