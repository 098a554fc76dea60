/**
 * The framework list, and the detail view of one framework with its outstanding offers and tasks.
 */

import type { VNode } from 'preact';
import { getAgentName } from '../../../protocol/agents/agent-ids.ts';
import type { FrameworkDetails, FrameworkRow } from '../../../protocol/cluster/overview-api.ts';
import { html } from '../../ui/html.ts';
import { useRequest } from '../api/use-request.ts';
import { ChartLink } from '../components/chart-link.ts';
import { formatNumber, formatResources } from '../components/format.ts';
import { Panel } from '../components/panel.ts';
import { StatusIcon, type StatusKind } from '../components/status-icon.ts';
import { Clock, Since } from '../components/time.ts';
import { rowKeys, useKeys } from '../navigation/keys.ts';
import { buildHref, route } from '../navigation/route.ts';

const SHOWN_MAX = 200;

function describeState({ state, isBundled }: FrameworkRow): readonly [StatusKind, string] {
  if (state === 'subscribed.active' || (isBundled && state.startsWith('subscribed')))
    return ['run', 'active'];
  if (state.startsWith('subscribed')) return ['run', 'active, offers suppressed'];
  if (state === 'tornDown') return ['ended', 'torn down'];
  return ['warn', state === 'awaited' ? 'awaiting reregistration' : 'disconnected'];
}

export function Frameworks(): VNode {
  const { id, query } = route.value;
  const body = { frameworkId: id || undefined, after: query.after, limit: SHOWN_MAX };
  const result = useRequest('cluster.frameworks', body);
  const { frameworks = [], more, details } = result.value ?? {};
  useKeys(rowKeys);
  // If the master forgets the framework while we show it, `details` still has the last reply.
  if (details !== undefined && result.error?.code !== 'NO_FRAMEWORK')
    return html`<${Framework} framework=${frameworks[0]} details=${details} />`;
  if (id !== '') return html`<${Panel} title=${id} result=${result} />`;
  const next =
    more &&
    html`<a class="link" href=${buildHref('frameworks', '', { after: frameworks.at(-1)!.frameworkId })}>Next ${SHOWN_MAX}</a>`;
  return html`<${Panel} title="Frameworks" note="schedulers that receive resource offers and launch tasks" side=${next} result=${result}>
    ${
      result.value &&
      html`<table>
        <thead><tr>
          <th>Name</th><th>State</th><th class="wide-only">Owner</th><th class="wide-only">Roles</th><th class="wide-only">Allocated</th>
          <th class="right">Tasks</th><th class="right">Offers</th><th class="right wide-only">Requests</th>
        </tr></thead>
        <tbody>
          ${frameworks.map(
            (framework) => html`<tr key=${framework.frameworkId}>
              <td class="name"><a data-row href=${buildHref('frameworks', framework.frameworkId)}>${framework.name}</a> ${framework.isBundled && html`<small class="wide-only">built in; runs submitted tasks</small>`}</td>
              <td class="wraps"><${FrameworkState} framework=${framework} /></td>
              <td class="wide-only">${framework.owner}</td>
              <td class="wide-only wraps">${framework.isBundled ? 'all' : framework.roles.join(', ')}</td>
              <td class="wide-only wraps">${formatResources(framework.allocated) || html`<small>none</small>`}</td>
              <td class="right">${formatNumber(framework.tasks)}</td>
              <td class="right">${formatNumber(framework.offers)}</td>
              <td class="right wide-only">${formatNumber(framework.requests)}</td>
            </tr>`,
          )}
        </tbody>
      </table>`
    }
  <//>`;
}

function FrameworkState({ framework }: { framework: FrameworkRow }): VNode {
  const [icon, label] = describeState(framework);
  return html`<span class="status-label"><${StatusIcon} kind=${icon} />${label}</span>`;
}

function Framework({
  framework,
  details: { offers, tasks },
}: {
  framework: FrameworkRow;
  details: FrameworkDetails;
}): VNode {
  const formatShownCount = (shown: number, all: number) =>
    shown === SHOWN_MAX ? `first ${shown} of ${formatNumber(all)}` : formatNumber(shown);
  const headers = html`<th>Agent</th><th class="wide-only">Role</th><th>Resources</th><th class="right">Age</th>`;
  const cells = (one: FrameworkDetails['offers' | 'tasks'][number]) => html`
    <td><a href=${buildHref('agents', one.agentId)}>${getAgentName(one.agentId)}</a></td>
    <td class="wide-only">${one.role}</td>
    <td class="wraps">${formatResources(one.resources)}</td>
    <td class="right"><${Since} atMs=${one.sinceMs} /></td>`;
  return html`
    <${Panel} title=${framework.name} side=${html`<${ChartLink} of=${[`framework.${framework.frameworkId}`]} />`}>
      <dl class="properties">
        <dt>State</dt><dd><${FrameworkState} framework=${framework} /></dd>
        <dt>ID</dt><dd>${framework.frameworkId}</dd>
        <dt>Owner</dt><dd>${framework.owner}</dd>
        <dt>Subscribed</dt><dd><${Clock} atMs=${framework.subscribedAtMs} /></dd>
        <dt>Roles</dt><dd>${framework.isBundled ? 'all' : framework.roles.map((role) => html`<a class="link" href=${buildHref('roles', '', { role })}>${role}</a> `)}</dd>
        <dt>Allocated</dt><dd>${formatResources(framework.allocated) || 'none'}</dd>
        <dt>Requests</dt><dd>${formatNumber(framework.requests)} pending</dd>
      </dl>
    <//>
    <${Panel} title="Outstanding offers" note=${formatShownCount(offers.length, framework.offers)}>
      ${
        offers.length === 0
          ? html`<p class="empty">No outstanding offers.</p>`
          : html`<table>
            <thead><tr><th>Offer</th>${headers}</tr></thead>
            <tbody>${offers.map((offer) => html`<tr key=${offer.offerId}><td>${offer.offerId}</td>${cells(offer)}</tr>`)}</tbody>
          </table>`
      }
    <//>
    <${Panel} title="Tasks" note=${formatShownCount(tasks.length, framework.tasks)}>
      ${
        tasks.length === 0
          ? html`<p class="empty">No active tasks.</p>`
          : html`<table>
            <thead><tr><th>Task</th><th class="wide-only">State</th>${headers}<th class="wide-only"><span class="visually-hidden">More</span></th></tr></thead>
            <tbody>
              ${tasks.map(
                (task) => html`<tr key=${task.attemptId}>
                  <td class="name" title=${task.taskId}>${framework.isBundled ? html`<a data-row href=${buildHref('task', task.taskId)}>${task.name}</a>` : task.name}</td>
                  <td class="wide-only">${task.state.replace('TASK_', '').toLowerCase()}</td>
                  ${cells(task)}
                  <td class="right wide-only"><${ChartLink} of=${[`launch.${task.attemptId}`, `attempt.${task.attemptId}`]} /></td>
                </tr>`,
              )}
            </tbody>
          </table>`
      }
    <//>`;
}
