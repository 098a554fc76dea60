/** The detail view of one service: its deployment, instances, settings, history and actions. */

import type { VNode } from 'preact';
import { getAgentName } from '../../../protocol/agents/agent-ids.ts';
import type { VolumeView } from '../../../protocol/cluster/volume-api.ts';
import { UNLIMITED_SIZE } from '../../../protocol/cluster/volume-usage.ts';
import { listProxiedPorts } from '../../../protocol/services/ports.ts';
import type { ServiceStatus } from '../../../protocol/services/service-views.ts';
import { replaceIds } from '../../../protocol/tasks/text/abbreviate.ts';
import { html } from '../../ui/html.ts';
import { useRequest } from '../api/use-request.ts';
import { ChartLink } from '../components/chart-link.ts';
import { formatNumber, formatPart, formatVolumeUsage, pluralize } from '../components/format.ts';
import { Panel } from '../components/panel.ts';
import { StatusIcon } from '../components/status-icon.ts';
import { buildHref } from '../navigation/route.ts';
import { toSentence } from '../tasks/explanation.ts';
import { mayManage, ServiceActions } from './actions.ts';
import { Definition } from './definition.ts';
import { History, Rollout } from './deployments.ts';
import { Instances } from './instances.ts';
import { LastEnds } from './last-ends.ts';
import { serviceStates } from './states.ts';

const VOLUMES_MAX = 10;

export function Service({ name }: { name: string }): VNode {
  const result = useRequest('service.status', { name }, { everyMs: 1_000 });
  const { value: service, error } = result;
  // BAD_REQUEST means that the URL has no valid name. `service` is the last successful reply, so it
  // is set if the service was removed while we showed it.
  if (error?.code === 'NO_SERVICE' || error?.code === 'BAD_REQUEST')
    return html`<p class="panel empty" role="status">
      The service ${name} ${service ? 'has been removed' : 'does not exist'}. <a href="#/services">All services</a>
    </p>`;
  if (service === undefined || error?.isTransient === false)
    return html`<${Panel} title=${name} result=${result} />`;
  return html`<header class="task-head"><${Title} service=${service} /><${ServiceActions} service=${service} /></header>
    <div class="columns service">
      <div class="column">
        ${service.warnings.length > 0 && html`<${Warnings} warnings=${service.warnings} />`}
        <${Rollout} service=${service} />
        <${Instances} service=${service} />
        ${service.lastEnds?.[0] && html`<${LastEnds} service=${service} />`}
        ${mayManage(service) && html`<${Definition} service=${service} />`}
      </div>
      <div class="column">
        ${(service.image || service.imageCheck) && html`<${Image} service=${service} />`}
        ${service.usage && html`<${Usage} ...${service.usage} />`}
        ${service.volumes?.[0] && html`<${Volumes} volumes=${service.volumes} />`}
        ${service.notes?.[0] && html`<${Notes} notes=${service.notes} />`}
        <${Settings} service=${service} />
        <${History} service=${service} />
      </div>
    </div>`;
}

function Title({ service }: { service: ServiceStatus }): VNode {
  const { name, application, state, ready, completed, desired, queue, owner } = service;
  const counts = [
    (ready > 0 || !completed) && `${formatNumber(ready)} ready`,
    completed && `${formatNumber(completed)} completed`,
    `${formatNumber(desired)} desired`,
  ];
  const [icon, label] = serviceStates[state];
  return html`<div>
    <div class="task-title">
      <h2>${name}</h2>
      <p><${StatusIcon} kind=${icon} /> <span role="status">${label}</span></p>
      ${ready + desired > 0 && html`<p>${counts.filter(Boolean).join(', ')}</p>`}
    </div>
    <p class="task-properties">
      ${application && html`<span>application <a href=${buildHref('services', '', { q: application })}>${application}</a></span>`}
      <span>role <a href=${buildHref('roles', '', { role: queue })}>${queue}</a></span>
      <span>owner <a href=${buildHref('services', '', { q: owner })}>${owner}</a></span>
      <${ChartLink} label="Statecharts" of=${[`service.${name}`, `deployment.${name}`]} />
    </p>
  </div>`;
}

function Warnings({ warnings }: Pick<ServiceStatus, 'warnings'>): VNode {
  return html`<${Panel} title="Warnings">
    <ul class="pad service-details">
      ${warnings.map((text) => html`<li><${StatusIcon} kind="warn" /> ${toSentence(replaceIds(text, []))}</li>`)}
    </ul>
  <//>`;
}

function Notes({ notes }: { notes: readonly string[] }): VNode {
  return html`<${Panel} title="Notes">
    <ul class="pad service-details">${notes.map((text) => html`<li>${toSentence(text)}</li>`)}</ul>
  <//>`;
}

function Image({ service: { image, imageCheck } }: { service: ServiceStatus }): VNode {
  const [id, digest] = image?.reference.split('@') ?? [];
  return html`<${Panel} title="Image">
    <dl class="properties">
      ${image && html`<dt>Name</dt><dd>${image.name}</dd><dt>${digest ? 'Digest' : 'Local id'}</dt><dd><code>${digest ?? id}</code></dd>`}
      ${imageCheck && html`<dt>Last apply</dt><dd>${imageCheck.message ?? 'the tag is being resolved'}</dd>`}
    </dl>
  <//>`;
}

function Usage({ used, allocated }: NonNullable<ServiceStatus['usage']>): VNode {
  return html`<${Panel} title="Usage" note="of what the running instances are allocated">
    <dl class="properties">
      <dt>CPU</dt><dd>${formatPart('cpus', used.cpus, allocated.cpus)}</dd>
      <dt>Memory</dt><dd>${formatPart('mem', used.mem, allocated.mem)}</dd>
    </dl>
  <//>`;
}

/** Lost volumes and the fullest ones come first. */
function Volumes({ volumes }: { volumes: readonly VolumeView[] }): VNode {
  const rank = ({ state, usedMiB = 0, sizeMiB }: VolumeView) =>
    state === 'lost' ? Number.MAX_VALUE : sizeMiB === UNLIMITED_SIZE ? 0 : usedMiB / sizeMiB;
  const shown = volumes.toSorted((a, b) => rank(b) - rank(a)).slice(0, VOLUMES_MAX);
  const rest = volumes.length - shown.length;
  return html`<${Panel} title="Volumes">
    <ul class="pad service-details">
      ${shown.map((one) => html`<li key=${one.id}><p><a href=${buildHref('volumes', '', { q: one.name })}>${one.name}</a>: ${one.state === 'lost' ? 'lost' : formatVolumeUsage(one)}, on ${getAgentName(one.agentId)}${one.state === 'away' && ', which is unreachable'}</p></li>`)}
      ${rest > 0 && html`<li>and ${formatNumber(rest)} more</li>`}
    </ul>
  <//>`;
}

function Settings({ service }: { service: ServiceStatus }): VNode {
  const { name, update, ports } = service;
  const proxied = listProxiedPorts(service).map(
    (port) => `${port.listen} (${port.protocol})${port.name ? ` to ${port.name}` : ''}`,
  );
  return html`<${Panel} title="Settings">
    <dl class="properties">
      <dt>DNS name</dt><dd>${name}.service.mesozoo</dd>
      ${ports && html`<dt>Ports</dt><dd>${ports.map((port) => port.name).join(', ')}</dd>`}
      <dt>Proxy port</dt><dd>${proxied.length === 0 ? 'none' : `${proxied.join(', ')}, on every agent`}</dd>
      <dt>Updates</dt><dd>at most ${formatNumber(update.maxSurge)} extra and ${formatNumber(update.maxUnavailable)} unavailable${update.canary > 0 && `, after ${pluralize(update.canary, 'canary', 'canaries')}`}</dd>
      <dt>Available</dt><dd>once ready for ${formatNumber(update.minReadySeconds)} s</dd>
      <dt>Deadline</dt><dd>${formatNumber(update.deadlineSeconds)} s without progress</dd>
      <dt>Rollback</dt><dd>${update.autoRollback ? 'automatic' : 'manual'}</dd>
    </dl>
  <//>`;
}
