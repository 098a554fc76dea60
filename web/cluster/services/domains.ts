/** The panel of the domains, with the state of their certificates on each ingress host. */
import type { VNode } from 'preact';
import type { CertificateView, DomainView } from '../../../protocol/services/ingress.ts';
import { type Content, html } from '../../ui/html.ts';
import { useRequest } from '../api/use-request.ts';
import { formatNumber } from '../components/format.ts';
import { Panel } from '../components/panel.ts';
import { buildHref } from '../navigation/route.ts';
import { certificateStates, State } from './states.ts';

/** Shows nothing while no service has a domain. */
export function Domains(): Content {
  const { hosts = [], domains = [] } = useRequest('service.ingress', {}).value ?? {};
  if (domains.length === 0) return undefined;
  const certificates = domains.flatMap(
    (one) => one.certificates.find(({ message }) => message) ?? [],
  );
  const messages = [...hosts, ...certificates].flatMap(({ message }) => message ?? []);
  if (hosts.length === 0)
    messages.push(
      'no host runs the ingress: an operator can run "mesozoo service ingress HOST..."',
    );
  return html`<${Panel} title="Domains" note=${formatNumber(domains.length)}>
    <table>
      <thead><tr>
        <th>Domain</th><th class="optional">Service</th><th class="optional">Owner</th>
        ${hosts.map(({ host }) => html`<th>Certificate on ${host}</th>`)}
      </tr></thead>
      <tbody>${domains.map(renderRow)}</tbody>
    </table>
    ${messages.map((message) => html`<p class="pad">${message}</p>`)}
  <//>`;
}

function renderRow({ domain, service, owner, certificates }: DomainView): VNode {
  return html`<tr key=${domain}>
    <td><a href=${`https://${domain}`} rel="noreferrer"><b>${domain}</b></a></td>
    <td class="optional"><a href=${buildHref('services', service)}>${service}</a></td>
    <td class="optional">${owner}</td>
    ${certificates.map(renderCertificate)}
  </tr>`;
}

function renderCertificate({ state, expiresAtMs }: CertificateView): VNode {
  const until = expiresAtMs && `until ${new Date(expiresAtMs).toISOString().slice(0, 10)}`;
  return html`<td><${State} of=${certificateStates[state]} /> <small class="wide-only">${until}</small></td>`;
}
