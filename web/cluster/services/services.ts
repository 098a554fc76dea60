/** The service list. */
import type { VNode } from 'preact';
import { listProxiedPorts } from '../../../protocol/services/ports.ts';
import { assessService, serviceConditions } from '../../../protocol/services/service-alerts.ts';
import type { ServiceSummary } from '../../../protocol/services/service-views.ts';
import { type Content, html } from '../../ui/html.ts';
import { clusterNowMs } from '../api/connection.ts';
import { useRequest } from '../api/use-request.ts';
import { Command } from '../components/command.ts';
import { formatNumber, pluralize } from '../components/format.ts';
import { Panel } from '../components/panel.ts';
import { matchesSearch, SearchField } from '../components/search.ts';
import { type VirtualRow, VirtualTable } from '../components/virtual-table.ts';
import { rowKeys, useKeys } from '../navigation/keys.ts';
import { buildHref, route } from '../navigation/route.ts';
import { Service } from './service.ts';
import { deploymentStates, State, serviceStates } from './states.ts';

const EXAMPLE_FILE = `name: web
count: 3
command: python3 -m http.server $PORT0
resources: { cpus: 0.1, mem: 64, ports: 1 }
listen: 8000`;

export function Services(): VNode {
  const { id } = route.value;
  useKeys(rowKeys);
  return id === '' ? html`<${ServiceList} />` : html`<${Service} name=${id} />`;
}

function ServiceList(): VNode {
  const { q: search = '' } = route.value.query;
  const result = useRequest('service.list', {});
  const { services = [] } = result.value ?? {};
  if (services.length === 0)
    return html`<${Panel} title="Services" result=${result}>${result.value && html`<${EmptyList} />`}<//>`;
  const found = services.filter((service) => {
    const { name, owner, queue, state, deploymentState } = service;
    // The overview's alerts link here with the text of a condition.
    const condition = assessService(service, clusterNowMs());
    return matchesSearch(search, [
      condition && serviceConditions[condition].text,
      name,
      owner,
      queue,
      serviceStates[state][1],
      deploymentStates[deploymentState][1],
    ]);
  });
  const headers = html`<th>Name</th><th class="of-state">State</th><th class="of-ready">Ready</th>
    <th class="of-number wide-only">Version</th><th class="of-deployment wide-only">Last deployment</th>
    <th class="optional">Port</th><th class="optional">Owner</th><th class="optional">Role</th>`;
  return html`<${Panel} title="Services" note=${formatNumber(found.length)} result=${result} class="service-list">
    <div class="buttons pad"><${SearchField} label="Name, state, owner or role" /></div>
    ${
      found.length === 0
        ? html`<p class="empty">No service matches. <a href="#/services">All services</a></p>`
        : html`<${VirtualTable} key=${search} label="Services" headers=${headers} rows=${toGroupedRows(found)} />`
    }
  <//>`;
}

/** Each application has a heading. The services without one come last. */
function toGroupedRows(services: readonly ServiceSummary[]): VirtualRow[] {
  if (!services.some(({ application }) => application)) return services.map(toRow);
  const groups = Map.groupBy(services, ({ application }) => application);
  return [...groups.keys()].sort().flatMap((application) => {
    const members = groups.get(application)!;
    const renderCells = () =>
      html`<td class="group"><h3>${application ?? 'No application'} <small>${pluralize(members.length, 'service')}</small></h3></td>`;
    return [{ key: `application ${application ?? ''}`, renderCells }, ...members.map(toRow)];
  });
}

function toRow(service: ServiceSummary): VirtualRow {
  const { name } = service;
  const ports = listProxiedPorts(service).map(
    ({ listen, protocol }, at) => html`${at > 0 && ', '}${listen} <small>${protocol}</small>`,
  );
  return {
    key: name,
    renderCells: (tabIndex) => html`
      <td><a data-row tabindex=${tabIndex} href=${buildHref('services', name)}><b>${name}</b></a></td>
      <td><${State} of=${serviceStates[service.state]} /></td>
      <td>${formatReady(service)}</td>
      <td class="wide-only">${service.version}</td>
      <td class="wide-only"><${State} of=${deploymentStates[service.deploymentState]} /></td>
      <td class="optional">${ports.length === 0 ? '–' : ports}</td>
      <td class="optional">${service.owner}</td>
      <td class="optional">${service.queue}</td>`,
  };
}

export function formatReady({ ready, completed = 0, desired }: ServiceSummary): Content {
  if (completed > 0 && completed >= desired) return '–';
  const wanted = desired - completed;
  // A deployment or a move starts instances before it stops others.
  const extra = ready > wanted && `, +${formatNumber(ready - wanted)}`;
  return html`${formatNumber(Math.min(ready, wanted))} <small title=${extra ? 'Extra instances, which will stop' : undefined}>of ${formatNumber(wanted)}${extra}</small>`;
}

function EmptyList(): VNode {
  return html`<p class="empty">
      There are no services yet. A service keeps instances of a command running behind one port, and updates them without downtime. Save this as <code>web.yaml</code>, and apply it:
    </p>
    <div class="pad column"><${Command} text=${EXAMPLE_FILE} /><${Command} text="mesozoo service apply web.yaml" /></div>`;
}
