/** The coords that keep the tree, and the masters. */
import type { VNode } from 'preact';
import { html } from '../../view/html.ts';
import { session } from '../link/link.ts';
import { leaderlessSinceMs } from '../link/rights.ts';
import { ChartLink } from '../parts/chart-link.ts';
import { Mark } from '../parts/mark.ts';
import { Panel } from '../parts/panel.ts';
import { Clock } from '../parts/time.ts';
import { count } from '../parts/words.ts';
import { type Member, type Members, spareWords, useMembers } from './members.ts';

export function Quorum(): VNode {
  const asked = useMembers(2_000);
  const { members = [], leader } = asked.value ?? {};
  const answering = members.filter(({ said }) => said).length;
  const newest = Math.max(0, ...members.map(({ said }) => said?.decidedUpTo ?? 0));
  const charts = html`<${ChartLink} label="Statecharts" of=${members.map(({ id }) => `coordinator.${id}`)} />`;
  return html`
    <${Panel} title="Coords" note="they agree on every change of the znodes" side=${charts} asked=${asked}>
      ${
        asked.value &&
        html`<p class="pad verdict">
            <${Mark} kind=${answering < members.length ? 'warn' : 'run'} />
            <span>${answering} of ${members.length} ${answering === 1 ? 'answers' : 'answer'}. ${members.length === 1 ? 'Without it nothing can be decided.' : spareWords(asked.value)}</span>
          </p>
          <table>
            <thead><tr>
              <th>Coord</th><th>State</th><th class="wide">Clients of ZooKeeper</th><th class="right wide">Ballot</th>
              <th class="right">Decided up to</th><th class="right wide">Zxid</th><th><span class="unseen">More</span></th>
            </tr></thead>
            <tbody>${members.map((member) => html`<${Coord} key=${member.id} member=${member} newest=${newest} />`)}</tbody>
          </table>`
      }
    <//>
    <${Masters} leader=${leaderlessSinceMs.value === undefined ? leader : undefined} />`;
}

function Coord({
  member: { id, address, votes, said },
  newest,
}: {
  member: Member;
  newest: number;
}): VNode {
  const isWell = ['leading', 'following', 'observing'].includes(said?.role ?? '');
  const behind = said && newest - said.decidedUpTo;
  return html`<tr>
    <td>coord-${id}</td>
    <td class="wraps"><span class="marked-word">
      <${Mark} kind=${said ? (isWell ? 'run' : 'warn') : 'fail'} />
      ${said?.role === 'leading' ? html`<b>leading</b>` : (said?.role ?? 'silent')}${!votes && ', no vote'}
    </span></td>
    <td class="wide">${address}</td>
    <td class="right wide">${said && count(said.ballot)}</td>
    <td class="right wraps">${behind ? html`<small>${count(behind)} behind</small> ` : ''}${said && count(said.decidedUpTo)}</td>
    <td class="right wide">${said && `0x${said.zxid.toString(16)}`}</td>
    <td class="right"><${ChartLink} of=${[`coordinator.${id}`]} /></td>
  </tr>`;
}

/** Known to whichever master is connected: also while none leads. */
function Masters({ leader }: { leader: Members['leader'] | undefined }): VNode {
  const { masters = [], masterId: connected } = session.value ?? {};
  const charts = html`<${ChartLink} label="Statecharts" of=${masters.map(({ masterId }) => `master.${masterId}`)} />`;
  return html`<${Panel} title="Masters" note="one leads, and the next in line takes over" side=${charts}>
    <table>
      <thead><tr><th>Master</th><th>State</th><th class="wide">Page</th><th><span class="unseen">More</span></th></tr></thead>
      <tbody>
        ${masters.map(
          ({ masterId, hosts: [host] }) => html`<tr key=${masterId}>
            <td title=${masterId}>${masterId.replace(/-[0-9a-f]{8}$/, '')}</td>
            <td class="wraps"><span class="marked-word">
              <${Mark} kind=${masterId === leader?.masterId ? 'run' : 'wait'} />
              ${masterId === leader?.masterId ? html`<span><b>leading</b> since <${Clock} atMs=${leader.since} /> <small>epoch ${leader.epoch}</small></span>` : 'in line'}
            </span></td>
            <td class="wide"><a class="link" href=${`//${host}/`}>${host}</a> ${masterId === connected && html`<small>connected</small>`}</td>
            <td class="right"><${ChartLink} of=${[`master.${masterId}`]} /></td>
          </tr>`,
        )}
      </tbody>
    </table>
  <//>`;
}
