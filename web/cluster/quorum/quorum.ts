/** The Quorum view: the state of the coords and the masters, and what has happened to them. */
import type { VNode } from 'preact';
import { formatServerName } from '../../../protocol/cluster/server-names.ts';
import type { CoordView, QuorumView, ServerView } from '../../model/quorum-view.ts';
import { type Content, html } from '../../ui/html.ts';
import { session } from '../api/connection.ts';
import { loadQuorum } from '../api/quorum.ts';
import { type RequestState, usePolling } from '../api/use-request.ts';
import { ChartLink } from '../components/chart-link.ts';
import { formatNumber } from '../components/format.ts';
import { Panel } from '../components/panel.ts';
import { StatusIcon } from '../components/status-icon.ts';
import { Clock, Since } from '../components/time.ts';
import { RecentEvents } from './recent-events.ts';
import { formatSilentServers } from './silent-servers.ts';

/** The icons and labels of chart states. Other states are shown by name, with a warning. */
const stateLabels: Readonly<Record<string, readonly [icon: string, label: string]>> = {
  leading: ['run', 'Leader'],
  following: ['run', 'Follower'],
  preVoting: ['warn', 'Seeking a majority'],
  preparing: ['warn', 'Seeking a majority'],
  leaderless: ['warn', 'No leader'],
  catchingUp: ['wait', 'Catching up'],
  observing: ['run', 'Observer'],
  'elected.leading.serving': ['run', 'Leader'],
  'elected.leading.silenced': ['warn', 'Leader without a quorum'],
  'elected.recovering': ['wait', 'Taking over'],
  contending: ['wait', 'Standby'],
  connecting: ['warn', 'Waiting for the quorum'],
  unknown: ['wait', 'Not reported'],
};

const moreHeader = html`<th><span class="visually-hidden">More</span></th>`;

export function Quorum(): VNode {
  const result = usePolling('quorum', loadQuorum, { everyMs: 1_000 });
  return html`<div class="columns quorum">
    <div class="column"><${Coords} result=${result} /><${Masters} result=${result} /></div>
    <${RecentEvents} result=${result} />
  </div>`;
}

function Coords({ result }: { result: RequestState<QuorumView> }): VNode {
  const { coords = [], pause } = result.value ?? {};
  const newest = Math.max(0, ...coords.map(({ report }) => report?.decidedUpTo ?? 0));
  const renderCoord = (coord: CoordView) => {
    const { name, actor, report, isVoter } = coord;
    const behind = report && newest - report.decidedUpTo;
    const progress = report && `Ballot ${report.ballot}, zxid 0x${report.zxid.toString(16)}`;
    // Between its attempts to be elected, a coord is in the state `following`.
    const role = pause && report?.role === 'following' ? 'leaderless' : report?.role;
    return html`<tr key=${actor}>
      <td><b>${name}</b>${!isVoter && html` <small>non-voting</small>`}<small class="address wide-only">${report?.clientAddress}</small></td>
      ${renderCells(coord, role)}
      <td class="right wide-only" title=${progress}>${behind ? html`<small>${formatNumber(behind)} behind</small> ` : ''}${report ? formatNumber(report.decidedUpTo) : '–'}</td>
      <td class="right"><${ChartLink} of=${[actor]} /></td>
    </tr>`;
  };
  return html`<${Panel} title="Coords" note="replicate the znode tree with Paxos" side=${linkCharts(coords)} result=${result}>
    ${result.value && html`<${Summary} ...${result.value} />`}
    ${
      coords.length > 0 &&
      html`<table>
        <thead><tr><th>Coord</th><th>State</th><th>Uptime</th><th>Last exit</th><th class="right">Commit index</th>${moreHeader}</tr></thead>
        <tbody>${coords.map(renderCoord)}</tbody>
      </table>`
    }
  <//>`;
}

function Summary({ coords, failureTolerance, pause }: QuorumView): VNode {
  const reachable = coords.filter(({ report }) => report).length;
  const icon = pause ? 'fail' : reachable < coords.length ? 'warn' : 'run';
  const assess = () => {
    if (failureTolerance < 0) return 'The quorum is lost.';
    if (pause) return 'No coord leads.';
    if (coords.length === 1) return 'A single coord has no failure tolerance.';
    if (failureTolerance === 0) return 'One more voter failure would lose the quorum.';
    return `Failure tolerance: ${failureTolerance}.`;
  };
  const count =
    coords.length === 0 ? 'No coord answers.' : `${reachable} of ${coords.length} reachable.`;
  return html`<p class="pad status-summary">
    <${StatusIcon} kind=${icon} /><span>${count} ${formatSilentServers(coords)} ${assess()}</span>
  </p>`;
}

function Masters({ result }: { result: RequestState<QuorumView> }): VNode {
  const { masters: listed = [], masterId: connected } = session.value ?? {};
  const seen = result.value?.masters ?? [];
  // A master of release 1.5, or a stalled one without a supervisor, is known only from the election.
  const unseen = listed
    .map(({ masterId }) => ({
      name: formatServerName(masterId),
      actor: `master.${masterId}`,
      state: 'unknown',
    }))
    .filter(({ actor }) => result.value && !seen.some((master) => master.actor === actor));
  const masters = [...seen, ...unseen];
  const renderMaster = (master: ServerView) => {
    const { name, actor, state } = master;
    const host = listed.find(({ masterId }) => actor === `master.${masterId}`)?.hosts[0];
    return html`<tr key=${actor}>
      <td title=${actor}><b>${name}</b>${actor === `master.${connected}` && html` <small>connected</small>`}
        ${host && html`<small class="address"><a class="link" href=${`//${host}/`}>${host}</a></small>`}</td>
      ${renderCells(master, state)}
      <td class="right"><${ChartLink} of=${[actor]} /></td>
    </tr>`;
  };
  return html`<${Panel} title="Masters" note="if the leader fails, a standby takes over" side=${linkCharts(masters)} result=${result}>
    <table>
      <thead><tr><th>Master</th><th>State</th><th>Uptime</th><th>Last exit</th>${moreHeader}</tr></thead>
      <tbody>${masters.map(renderMaster)}</tbody>
    </table>
  <//>`;
}

const linkCharts = (servers: readonly ServerView[]) =>
  html`<${ChartLink} label="Statecharts" of=${servers.map(({ actor }) => actor)} />`;

/** Renders the state, the uptime and the last exit. */
function renderCells(server: ServerView, path: string | undefined): Content {
  const { hasExited, startedAtMs, electedAtMs, lastExit } = server;
  const [icon, label] =
    path === undefined
      ? ['fail', hasExited ? 'Exited' : 'Silent']
      : (stateLabels[path] ?? ['warn', path]);
  const sinceMs = label === 'Exited' ? lastExit?.atMs : label === 'Leader' && electedAtMs;
  return html`<td class="wraps"><span class="status-label">
      <${StatusIcon} kind=${icon} />
      <span>${sinceMs ? html`<b>${label}</b> since <${Clock} atMs=${sinceMs} seconds />` : label}</span>
    </span></td>
    <td data-label="Uptime">${startedAtMs && path !== undefined ? html`<${Since} atMs=${startedAtMs} />` : '–'}</td>
    <td class="wraps" data-label="Last exit">${lastExit ? html`<span><${Clock} atMs=${lastExit.atMs} seconds />, ${lastExit.cause}</span>` : '–'}</td>`;
}
