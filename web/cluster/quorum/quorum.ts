/** The Quorum view: the state of the coords and the masters. */
import type { VNode } from 'preact';
import { html } from '../../ui/html.ts';
import { session } from '../api/connection.ts';
import { leaderlessSinceMs } from '../api/permissions.ts';
import { ChartLink } from '../components/chart-link.ts';
import { formatNumber } from '../components/format.ts';
import { Panel } from '../components/panel.ts';
import { StatusIcon } from '../components/status-icon.ts';
import { Clock } from '../components/time.ts';
import { formatFailureTolerance, type Member, type Members, useMembers } from './members.ts';

/** Labels of the healthy coord states. Other states are shown by their statechart name. */
const roleLabels: Readonly<Record<string, string>> = {
  leading: 'Leader',
  following: 'Follower',
  observing: 'Observer',
};

export function Quorum(): VNode {
  const result = useMembers(2_000);
  const { members = [], leader } = result.value ?? {};
  const reachable = members.filter(({ status }) => status).length;
  const newest = Math.max(0, ...members.map(({ status }) => status?.decidedUpTo ?? 0));
  const charts = html`<${ChartLink} label="Statecharts" of=${members.map(({ id }) => `coordinator.${id}`)} />`;
  return html`
    <${Panel} title="Coords" note="replicate the znode tree with Paxos" side=${charts} result=${result}>
      ${
        result.value &&
        html`<p class="pad status-summary">
            <${StatusIcon} kind=${reachable < members.length ? 'warn' : 'run'} />
            <span>${reachable} of ${members.length} reachable. ${members.length === 1 ? 'A single coord has no failure tolerance.' : formatFailureTolerance(result.value)}</span>
          </p>
          <table>
            <thead><tr>
              <th>Coord</th><th>State</th><th class="wide-only">ZooKeeper address</th><th class="right wide-only">Ballot</th>
              <th class="right">Commit index</th><th class="right wide-only">Zxid</th><th><span class="visually-hidden">More</span></th>
            </tr></thead>
            <tbody>${members.map((member) => html`<${Coord} key=${member.id} member=${member} newest=${newest} />`)}</tbody>
          </table>`
      }
    <//>
    <${Masters} leader=${leaderlessSinceMs.value === undefined ? leader : undefined} />`;
}

function Coord({
  member: { id, address, isVoter, status },
  newest,
}: {
  member: Member;
  newest: number;
}): VNode {
  const role = status?.role ?? 'Unreachable';
  const isHealthy = Object.hasOwn(roleLabels, role);
  const behind = status && newest - status.decidedUpTo;
  return html`<tr>
    <td>coord-${id}</td>
    <td class="wraps"><span class="status-label">
      <${StatusIcon} kind=${status ? (isHealthy ? 'run' : 'warn') : 'fail'} />
      ${role === 'leading' ? html`<b>${roleLabels[role]}</b>` : (roleLabels[role] ?? role)}${!isVoter && ', non-voting'}
    </span></td>
    <td class="wide-only">${address || status?.clientAddress}</td>
    <td class="right wide-only">${status && formatNumber(status.ballot)}</td>
    <td class="right wraps">${behind ? html`<small>${formatNumber(behind)} behind</small> ` : ''}${status && formatNumber(status.decidedUpTo)}</td>
    <td class="right wide-only">${status && `0x${status.zxid.toString(16)}`}</td>
    <td class="right"><${ChartLink} of=${[`coordinator.${id}`]} /></td>
  </tr>`;
}

/** Uses the list of the connected master, so it also works while there is no leader. */
function Masters({ leader }: { leader: Members['leader'] | undefined }): VNode {
  const { masters = [], masterId: connected } = session.value ?? {};
  const charts = html`<${ChartLink} label="Statecharts" of=${masters.map(({ masterId }) => `master.${masterId}`)} />`;
  return html`<${Panel} title="Masters" note="if the leader fails, a standby takes over" side=${charts}>
    <table>
      <thead><tr><th>Master</th><th>State</th><th class="wide-only">Web UI</th><th><span class="visually-hidden">More</span></th></tr></thead>
      <tbody>
        ${masters.map(
          ({ masterId, hosts: [host] }) => html`<tr key=${masterId}>
            <td title=${masterId}>${masterId.replace(/-[0-9a-f]{8}$/, '')}</td>
            <td class="wraps"><span class="status-label">
              <${StatusIcon} kind=${masterId === leader?.masterId ? 'run' : 'wait'} />
              ${masterId === leader?.masterId ? html`<span><b>Leader</b> since <${Clock} atMs=${leader.since} /> <small>epoch ${leader.epoch}</small></span>` : 'Standby'}
            </span></td>
            <td class="wide-only"><a class="link" href=${`//${host}/`}>${host}</a> ${masterId === connected && html`<small>connected</small>`}</td>
            <td class="right"><${ChartLink} of=${[`master.${masterId}`]} /></td>
          </tr>`,
        )}
      </tbody>
    </table>
  <//>`;
}
