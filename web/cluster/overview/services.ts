/** The Overview's panel of services. */
import type { VNode } from 'preact';
import type { ServiceSummary } from '../../../protocol/services/service-views.ts';
import { html } from '../../ui/html.ts';
import { useRequest } from '../api/use-request.ts';
import { formatNumber } from '../components/format.ts';
import { Panel } from '../components/panel.ts';
import { buildHref } from '../navigation/route.ts';
import { formatReady } from '../services/services.ts';
import { State, serviceStates } from '../services/states.ts';

const SERVICES_SHOWN = 8;
/** The table of states begins with the worst. */
const STATE_ORDER = Object.keys(serviceStates);

/** Shows nothing in a cluster without services. */
export function ServicesPanel(): VNode | null {
  const result = useRequest('service.list', {}, { everyMs: 3_000 });
  const { services = [] } = result.value ?? {};
  if (services.length === 0) return null;
  const rank = ({ state }: ServiceSummary) => STATE_ORDER.indexOf(state);
  // Select the worst, but show them by name, so that rows do not move under the pointer.
  const worst = new Set(services.toSorted((a, b) => rank(a) - rank(b)).slice(0, SERVICES_SHOWN));
  const renderRow = (service: ServiceSummary) => html`<tr key=${service.name}>
    <td class="wraps"><a data-row href=${buildHref('services', service.name)}>${service.name}</a></td>
    <td><${State} of=${serviceStates[service.state]} /></td>
    <td class="right">${formatReady(service)}</td>
  </tr>`;
  const all = html`<a class="link" href="#/services">All ${formatNumber(services.length)}</a>`;
  const note = services.length > SERVICES_SHOWN && `worst ${SERVICES_SHOWN}`;
  return html`<${Panel} title="Services" note=${note} side=${all} class="service-summary" result=${result}>
    <table>
      <thead><tr><th>Name</th><th>State</th><th class="right">Ready</th></tr></thead>
      <tbody>${services.filter((one) => worst.has(one)).map(renderRow)}</tbody>
    </table>
  <//>`;
}
