/** The table of a service's instances. Its filters are part of the route. */
import type { VNode } from 'preact';
import { getAgentName } from '../../../protocol/agents/agent-ids.ts';
import type { InstanceView, ServiceStatus } from '../../../protocol/services/service-views.ts';
import { replaceIds } from '../../../protocol/tasks/text/abbreviate.ts';
import { html } from '../../ui/html.ts';
import { ButtonGroup } from '../components/button-group.ts';
import { ChartLink } from '../components/chart-link.ts';
import { formatNumber } from '../components/format.ts';
import { Panel } from '../components/panel.ts';
import { matchesSearch, SearchField } from '../components/search.ts';
import { Since } from '../components/time.ts';
import { type VirtualRow, VirtualTable } from '../components/virtual-table.ts';
import { buildHref, route, setQuery } from '../navigation/route.ts';
import { toSentence } from '../tasks/explanation.ts';
import { instanceStates, State } from './states.ts';

const filters: readonly (readonly [name: string, title: string, (one: InstanceView) => boolean])[] =
  [
    ['', 'All', () => true],
    ['unavailable', 'Unavailable', ({ state }) => state !== 'available' && state !== 'completed'],
    ['restarted', 'Restarted', ({ restarts }) => restarts > 0],
  ];

export function Instances({ service: { name, instances } }: { service: ServiceStatus }): VNode {
  if (instances.length === 0)
    return html`<${Panel} title="Instances"><p class="empty">No instances.</p><//>`;
  const { q: search = '', show } = route.value.query;
  const [filter, , isShown] = filters.find(([each]) => each === show) ?? filters[0]!;
  const found = instances.filter((instance) => matches(search.trim(), instance));
  const choices = filters.map(([each, title, test]) => [
    each,
    `${title} ${formatNumber(found.filter(test).length)}`,
  ]);
  const rows = found.filter(isShown).flatMap(toRows);
  const headers = html`<th class="of-index">Index</th><th class="of-number">Version</th><th class="of-state">State</th>
    <th class="wide-only">Agent</th><th class="of-address optional">Address</th><th class="of-time right optional">In state</th>
    <th class="of-number right">Restarts</th><th class="of-output"><span class="visually-hidden">Task</span></th>
    <th class="of-chart wide-only"><span class="visually-hidden">More</span></th>`;
  return html`<${Panel} title="Instances" class="instances">
    <div class="buttons pad">
      <${SearchField} label="Index, state, agent or address" />
      <${ButtonGroup} label="Show" choices=${choices} value=${filter} choose=${(next: string) => setQuery({ show: next })} />
    </div>
    ${
      rows.length === 0
        ? html`<p class="empty">No instance matches. <a href=${buildHref('services', name)}>All instances</a></p>`
        : html`<${VirtualTable} key=${`${filter} ${search}`} label="Instances" headers=${headers} rows=${rows} />`
    }
  <//>`;
}

/** A number must be the whole index or port, since its digits occur in most addresses. */
function matches(search: string, instance: InstanceView): boolean {
  const { index, state, agentId, ports = [] } = instance;
  if (/^\d+$/.test(search)) return [index, ...ports].includes(Number(search));
  return matchesSearch(search, [
    instanceStates[state][1],
    agentId && getAgentName(agentId),
    formatAddress(instance),
  ]);
}

function formatAddress({ address, ports = [] }: InstanceView): string | undefined {
  if (ports.length === 0) return address;
  return `${address?.includes(':') ? `[${address}]` : address}:${ports.join(', ')}`;
}

/** A message gets a row of its own, so that it has room on a phone too. */
function toRows(instance: InstanceView): VirtualRow[] {
  const { id, index, version, state, restarts, taskId, agentId, message } = instance;
  const address = formatAddress(instance);
  const renderCells = (tabIndex: number) => html`
    <td>${index}</td>
    <td>${version}</td>
    <td><${State} of=${instanceStates[state]} /></td>
    <td class="wide-only" title=${address}>${agentId ? html`<a tabindex=${tabIndex} href=${buildHref('agents', agentId)}>${getAgentName(agentId)}</a>` : '–'}</td>
    <td class="optional" title=${address}>${address ?? '–'}</td>
    <td class="right optional"><${Since} atMs=${instance.sinceMs} /></td>
    <td class="right">${formatNumber(restarts)}</td>
    <td>${taskId && html`<a class="link" data-row tabindex=${tabIndex} aria-label=${`Output of instance ${index}`} href=${buildHref('task', taskId)}>Output</a>`}</td>
    <td class="right wide-only"><${ChartLink} of=${[`instance.${id}`]} tabIndex=${tabIndex} /></td>`;
  const renderMessage = () =>
    html`<td class="message"><small title=${message}>${toSentence(replaceIds(message!, []))}</small></td>`;
  const row = { key: id, renderCells };
  return message === undefined
    ? [row]
    : [row, { key: `${id} message`, renderCells: renderMessage }];
}
