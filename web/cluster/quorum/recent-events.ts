/** The ends, returns and elections of the servers, and the pauses of writes. */
import type { VNode } from 'preact';
import { formatDuration } from '../../../protocol/core/format.ts';
import { HISTORY_MS, type QuorumEntry, type QuorumView } from '../../model/quorum-view.ts';
import { type Content, html } from '../../ui/html.ts';
import { hasPermission } from '../api/permissions.ts';
import type { RequestState } from '../api/use-request.ts';
import { Panel } from '../components/panel.ts';
import { StatusIcon, type StatusKind } from '../components/status-icon.ts';
import { Clock, Since } from '../components/time.ts';
import { buildChartsHref } from '../navigation/route.ts';

const icons: Readonly<Record<QuorumEntry['kind'], StatusKind>> = {
  exited: 'fail',
  silent: 'fail',
  paused: 'warn',
  started: 'run',
  returned: 'run',
  elected: 'done',
  serving: 'done',
};

export function RecentEvents({ result }: { result: RequestState<QuorumView> }): VNode {
  const { entries = [], recordedSinceMs } = result.value ?? {};
  const renderEntry = (entry: QuorumEntry) => {
    const { kind, atMs, server, charts } = entry;
    const href =
      charts &&
      hasPermission('operate') &&
      `${buildChartsHref(...charts.actors)}&at=${charts.atMs}`;
    return html`<li key=${`${kind} ${server} ${atMs}`}>
      <${Clock} atMs=${atMs} seconds /><${StatusIcon} kind=${icons[kind]} />
      ${href ? html`<a class="link" href=${href} title="Open the statechart at this moment">${describe(entry)}</a>` : html`<span>${describe(entry)}</span>`}
    </li>`;
  };
  return html`<${Panel} title="Recent events" note=${`last ${HISTORY_MS / 60_000} minutes`} class="recent-events" result=${result}>
    ${result.value && entries.length === 0 && html`<p class="empty">No server has ended, started or been elected.</p>`}
    <ol>${entries.map(renderEntry)}</ol>
    ${recordedSinceMs && html`<footer><span>This master has recorded since <${Clock} atMs=${recordedSinceMs} seconds />. Earlier events may be missing.</span></footer>`}
  <//>`;
}

function describe({ kind, server, cause, atMs, lastedMs }: QuorumEntry): Content {
  const duration = lastedMs !== undefined && formatDuration(lastedMs);
  switch (kind) {
    case 'exited':
      return `${server} exited: ${cause}`;
    case 'silent':
      return `${server} stopped answering`;
    case 'started':
      return `${server} started`;
    case 'returned':
      return `${server} answers again after ${duration}`;
    case 'elected':
      return `${server} was elected leader`;
    case 'serving':
      return `${server} serves as the leading master`;
    case 'paused':
      return duration
        ? `Writes paused for ${duration}`
        : html`Writes are paused, for <${Since} atMs=${atMs} /> so far`;
  }
}
