/** The exits, starts and elections that the servers have recorded, and the pauses of writes. */
import type { VNode } from 'preact';
import type { TimelineEntry } from '../../../protocol/cluster/server-timeline.ts';
import type { QuorumView } from '../../model/quorum-view.ts';
import { formatHash } from '../../model/url-hash.ts';
import { html } from '../../ui/html.ts';
import { hasPermission } from '../api/permissions.ts';
import type { RequestState } from '../api/use-request.ts';
import { Panel } from '../components/panel.ts';
import { StatusIcon, type StatusKind } from '../components/status-icon.ts';
import { Clock } from '../components/time.ts';

const icons: Readonly<Record<TimelineEntry['kind'], StatusKind>> = {
  exited: 'fail',
  silent: 'fail',
  disconnected: 'fail',
  paused: 'warn',
  resigned: 'warn',
  started: 'run',
  elected: 'done',
  serving: 'done',
};

export function RecentEvents({ result }: { result: RequestState<QuorumView> }): VNode {
  const entries = result.value?.entries ?? [];
  const renderEntry = ({ kind, atMs, servers, message, chart }: TimelineEntry) => {
    const href =
      chart &&
      hasPermission('operate') &&
      `#/charts?${formatHash([chart.actor], { at: atMs, known: chart }).slice(1)}`;
    const icon = chart?.state === 'stopped' ? 'ended' : icons[kind];
    return html`<li key=${`${kind} ${servers} ${atMs}`}>
      <${Clock} atMs=${atMs} seconds /><${StatusIcon} kind=${icon} />
      ${href ? html`<a class="link" href=${href} title="Open the statechart at this moment">${message}</a>` : html`<span>${message}</span>`}
    </li>`;
  };
  return html`<${Panel} title="Recent events" note="as the servers recorded them" class="recent-events" result=${result}>
    ${result.value && entries.length === 0 && html`<p class="empty">No server has reported an event.</p>`}
    <ol>${entries.map(renderEntry)}</ol>
  <//>`;
}
