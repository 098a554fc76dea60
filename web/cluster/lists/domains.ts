/** The list of domains with their certificates, and the hosts of the ingress. */
import type { VNode } from 'preact';
import type {
  CertificateView,
  DomainView,
  IngressHostView,
} from '../../../protocol/services/ingress.ts';
import { html } from '../../ui/html.ts';
import { useRequest } from '../api/use-request.ts';
import { Command } from '../components/command.ts';
import { Panel } from '../components/panel.ts';
import { Clock } from '../components/time.ts';
import { buildHref } from '../navigation/route.ts';
import { type Appearance, State } from '../services/states.ts';
import { ListPage, type ListRow } from './list-page.ts';
import { Prose } from './prose.ts';

const certificateStates: Readonly<Record<CertificateView['state'], Appearance>> = {
  expired: ['fail', 'Expired'],
  missing: ['fail', 'Missing'],
  expiring: ['warn', 'Expiring'],
  pending: ['wait', 'Ordered'],
  unknown: ['wait', 'Unknown'],
  valid: ['done', 'Valid'],
};

const hostStates: Readonly<Record<IngressHostView['state'], Appearance>> = {
  failing: ['fail', 'Failing'],
  unknown: ['wait', 'No report'],
  serving: ['run', 'Serving'],
};

export function Domains(): VNode {
  const result = useRequest('service.ingress', {});
  const { domains = [], hosts } = result.value ?? {};
  const headers = html`<th>Domain</th><th>Certificates</th><th class="optional">Service</th><th class="optional">Owner</th>`;
  return html`<${ListPage} title="Domains" result=${result} searchLabel="Domain, state, service or owner" headers=${headers} rows=${domains.map(toRow)}>
      <p class="empty">No service has domains yet. To serve one over HTTPS, name it at a port in the service's file:</p>
      <div class="pad"><${Command} text="ports: [{ name: http, listen: 8000, protocol: http, domains: [shop.example.org] }]" /></div>
    <//>
    ${hosts && html`<${IngressHosts} hosts=${hosts} />`}`;
}

function toRow({ domain, service, owner, certificates }: DomainView): ListRow {
  const renderCertificate = ({ host, state, expiresAtMs, isOwn }: CertificateView) => html`<li>
    <${State} of=${certificateStates[state]} />
    <small>on ${host}${isOwn && ', own'}${expiresAtMs && html`, until <${Clock} atMs=${expiresAtMs} />`}</small>
  </li>`;
  return {
    key: domain,
    words: [
      domain,
      service,
      owner,
      ...certificates.map(({ state }) => certificateStates[state][1]),
    ],
    message: certificates.find(({ message }) => message)?.message,
    cells: html`<td><b>${domain}</b></td>
      <td>${certificates.length > 0 ? html`<ul class="states">${certificates.map(renderCertificate)}</ul>` : '–'}</td>
      <td class="optional"><a data-row href=${buildHref('services', service)}>${service}</a></td>
      <td class="optional">${owner}</td>`,
  };
}

function IngressHosts({ hosts }: { hosts: readonly IngressHostView[] }): VNode {
  const renderHost = ({ host, state, caddyVersion, message }: IngressHostView) => html`<li>
    <b>${host}</b><${State} of=${hostStates[state]} />${caddyVersion && html`<small>Caddy ${caddyVersion}</small>`}
    ${message && html`<${Prose} text=${message} />`}
  </li>`;
  return html`<${Panel} title="Ingress hosts">
    ${
      hosts.length > 0
        ? html`<ul class="pad states">${hosts.map(renderHost)}</ul>`
        : html`<p class="empty">No host serves HTTPS yet. An operator chooses those to which the domains point:</p>
          <div class="pad"><${Command} text="mesozoo service ingress HOST" /></div>`
    }
  <//>`;
}
