/** Frameworks, and of one of them its open offers and its tasks. */

import type { VNode } from 'preact';
import { agentNameOf } from '../../../protocol/agents/agent-ids.ts';
import type {
  FrameworkDetails,
  FrameworkLine,
  OverviewReplies,
} from '../../../protocol/cluster/overview-api.ts';
import { html } from '../../view/html.ts';
import { address, hrefOf } from '../frame/address.ts';
import { rowKeys, useKeys } from '../frame/keys.ts';
import { useAsked } from '../link/use-asked.ts';
import { ChartLink } from '../parts/chart-link.ts';
import { Mark, type MarkKind } from '../parts/mark.ts';
import { Panel } from '../parts/panel.ts';
import { Clock, Since } from '../parts/time.ts';
import { count, resources } from '../parts/words.ts';

const SHOWN_MAX = 200;

function standingOf({ state, isBundled }: FrameworkLine): readonly [MarkKind, string] {
  if (state === 'subscribed.active' || (isBundled && state.startsWith('subscribed')))
    return ['run', 'connected'];
  if (state.startsWith('subscribed')) return ['run', 'connected, wants no offers'];
  if (state === 'tornDown') return ['ended', 'torn down'];
  return ['warn', state === 'awaited' ? 'awaited by a new leader' : 'not connected'];
}

export function Frameworks(): VNode {
  const { id, query } = address.value;
  const body = { frameworkId: id || undefined, after: query.after, limit: SHOWN_MAX };
  const asked = useAsked<OverviewReplies['frameworks']>('cluster.frameworks', body);
  const { frameworks = [], more, details } = asked.value ?? {};
  useKeys(rowKeys);
  if (details !== undefined && asked.error?.code !== 'NO_FRAMEWORK')
    return html`<${Framework} line=${frameworks[0]} details=${details} />`;
  if (id !== '') return html`<${Panel} title=${id} asked=${asked} />`;
  const next =
    more &&
    html`<a class="link" href=${hrefOf('frameworks', '', { after: frameworks.at(-1)!.frameworkId })}>The next ${SHOWN_MAX}</a>`;
  return html`<${Panel} title="Frameworks" note="schedulers that are offered resources, and launch tasks with them" side=${next} asked=${asked}>
    ${
      asked.value &&
      html`<table>
        <thead><tr>
          <th>Name</th><th>State</th><th class="wide">Owner</th><th class="wide">Roles</th><th class="wide">Holds</th>
          <th class="right">Tasks</th><th class="right">Offers</th><th class="right wide">Requests</th>
        </tr></thead>
        <tbody>
          ${frameworks.map(
            (line) => html`<tr key=${line.frameworkId}>
              <td class="name"><a data-row href=${hrefOf('frameworks', line.frameworkId)}>${line.name}</a> ${line.isBundled && html`<small class="wide">runs what is submitted</small>`}</td>
              <td class="wraps"><${Standing} line=${line} /></td>
              <td class="wide">${line.owner}</td>
              <td class="wide wraps">${line.isBundled ? 'all' : line.roles.join(', ')}</td>
              <td class="wide wraps">${resources(line.held) || html`<small>nothing</small>`}</td>
              <td class="right">${count(line.tasks)}</td>
              <td class="right">${count(line.offers)}</td>
              <td class="right wide">${count(line.requests)}</td>
            </tr>`,
          )}
        </tbody>
      </table>`
    }
  <//>`;
}

function Standing({ line }: { line: FrameworkLine }): VNode {
  const [mark, words] = standingOf(line);
  return html`<span class="marked-word"><${Mark} kind=${mark} />${words}</span>`;
}

function Framework({
  line,
  details: { offers, tasks },
}: {
  line: FrameworkLine;
  details: FrameworkDetails;
}): VNode {
  const some = (shown: number, all: number) =>
    shown === SHOWN_MAX ? `the first ${shown} of ${count(all)}` : count(shown);
  const heads = html`<th>Agent</th><th class="wide">Role</th><th>Resources</th><th class="right">For</th>`;
  const cells = (one: FrameworkDetails['offers' | 'tasks'][number]) => html`
    <td><a href=${hrefOf('agents', one.agentId)}>${agentNameOf(one.agentId)}</a></td>
    <td class="wide">${one.role}</td>
    <td class="wraps">${resources(one.resources)}</td>
    <td class="right"><${Since} atMs=${one.sinceMs} /></td>`;
  return html`
    <${Panel} title=${line.name} side=${html`<${ChartLink} of=${[`framework.${line.frameworkId}`]} />`}>
      <dl class="facts">
        <dt>State</dt><dd><${Standing} line=${line} /></dd>
        <dt>Id</dt><dd>${line.frameworkId}</dd>
        <dt>Owner</dt><dd>${line.owner}</dd>
        <dt>Subscribed</dt><dd><${Clock} atMs=${line.subscribedAtMs} /></dd>
        <dt>Roles</dt><dd>${line.isBundled ? 'all' : line.roles.map((role) => html`<a class="link" href=${hrefOf('roles', '', { role })}>${role}</a> `)}</dd>
        <dt>Holds</dt><dd>${resources(line.held) || 'nothing'}</dd>
        <dt>Requests</dt><dd>${count(line.requests)} wait for resources</dd>
      </dl>
    <//>
    <${Panel} title="Open offers" note=${some(offers.length, line.offers)}>
      ${
        offers.length === 0
          ? html`<p class="empty">None: it has answered all that it was offered.</p>`
          : html`<table>
            <thead><tr><th>Offer</th>${heads}</tr></thead>
            <tbody>${offers.map((offer) => html`<tr key=${offer.offerId}><td>${offer.offerId}</td>${cells(offer)}</tr>`)}</tbody>
          </table>`
      }
    <//>
    <${Panel} title="Tasks" note=${some(tasks.length, line.tasks)}>
      ${
        tasks.length === 0
          ? html`<p class="empty">None runs.</p>`
          : html`<table>
            <thead><tr><th>Task</th><th class="wide">State</th>${heads}<th class="wide"><span class="unseen">More</span></th></tr></thead>
            <tbody>
              ${tasks.map(
                (task) => html`<tr key=${task.attemptId}>
                  <td class="name" title=${task.taskId}>${line.isBundled ? html`<a data-row href=${hrefOf('task', task.taskId)}>${task.name}</a>` : task.name}</td>
                  <td class="wide">${task.state.replace('TASK_', '').toLowerCase()}</td>
                  ${cells(task)}
                  <td class="right wide"><${ChartLink} of=${[`launch.${task.attemptId}`, `attempt.${task.attemptId}`]} /></td>
                </tr>`,
              )}
            </tbody>
          </table>`
      }
    <//>`;
}
