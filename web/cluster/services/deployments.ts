/** The panels of a service's latest deployment, with its progress, and of its history. */
import type { VNode } from 'preact';
import { listProxiedPorts } from '../../../protocol/services/ports.ts';
import type {
  DeploymentView,
  FieldChange,
  InstanceFailure,
  ServiceStatus,
} from '../../../protocol/services/service-views.ts';
import { replaceIds } from '../../../protocol/tasks/text/abbreviate.ts';
import { html } from '../../ui/html.ts';
import { sendRequest } from '../api/connection.ts';
import { usePolling } from '../api/use-request.ts';
import { formatNumber, formatPercent, pluralize } from '../components/format.ts';
import { Panel } from '../components/panel.ts';
import { StatusIcon } from '../components/status-icon.ts';
import { Clock, Since } from '../components/time.ts';
import { buildHref } from '../navigation/route.ts';
import { toSentence } from '../tasks/explanation.ts';
import { Rollback, ServiceAction } from './actions.ts';
import { deploymentStates, instanceStates, State } from './states.ts';

const causes: Readonly<Record<DeploymentView['cause'], string>> = {
  apply: 'applied',
  scale: 'scaled',
  restart: 'restarted',
  rollback: 'rolled back',
  config: 'configuration changed',
};

export function Rollout({ service }: { service: ServiceStatus }): VNode {
  const { deployment, stableVersion, canary, desired } = service;
  const { number, state, version, message, failure, startedAtMs, endedAtMs } = deployment;
  // The table of instances cuts a long reason off.
  const unplaced = service.instances.find(
    (one) => one.state === 'starting' && !one.agentId && one.message,
  );
  const hasCanaries = state === 'canary' || state === 'awaitingPromotion';
  // Instances run a version that has not succeeded yet, and there is a stable one to return to.
  const isOnTrial =
    (hasCanaries || state === 'rolling' || state === 'failed') &&
    version !== (stableVersion ?? version);
  const time =
    endedAtMs === undefined
      ? html`<small>for <${Since} atMs=${startedAtMs} /></small>`
      : html`<small>ended <${Clock} atMs=${endedAtMs} seconds /></small>`;
  // The key discards a confirmation that was asked for an earlier deployment.
  return html`<${Panel} key=${number} title=${`Deployment ${number}`} note=${formatCause(deployment)} side=${time} class="rollout">
    <div class="pad service-details">
      <p class="status-summary"><${StatusIcon} kind=${deploymentStates[state][0]} /><span>${summarize(service)}</span></p>
      ${message && html`<p>${toSentence(message)}</p>`}
      ${service.waitingFor && html`<p>${toSentence(service.waitingFor)}</p>`}
      ${unplaced && !failure && html`<p>${toSentence(replaceIds(`instance ${unplaced.index} waits: ${unplaced.message}`, []))}</p>`}
      ${failure && html`<${Failure} ...${failure} />`}
      <${Versions} service=${service} />
      ${canary && listProxiedPorts(service).length > 0 && html`<p>${formatCanaryShare(service)}</p>`}
      ${
        isOnTrial &&
        html`<div class="buttons">
          ${
            hasCanaries &&
            html`<${ServiceAction}
              service=${service} endpoint="promote" body=${{ ifVersion: version }} label="Promote" kind="main" disabled=${state === 'canary'}
              confirm=${`${pluralize(desired, 'instance')} will run version ${version}.`}
            />`
          }
          <${Rollback} service=${service} version=${stableVersion} />
        </div>`
      }
    </div>
  <//>`;
}

function summarize({ deployment, stableVersion, updated, desired, update }: ServiceStatus): string {
  const { state, version } = deployment;
  const formatProgress = (total: number) =>
    `${formatNumber(Math.min(updated, total))} of ${formatNumber(total)} available`;
  return {
    waiting: `Version ${version} waits for its image or its dependencies.`,
    preparing: `Running beforeDeploy for version ${version}.`,
    canary: `Starting the canaries of version ${version}: ${formatProgress(Math.min(update.canary, desired))}.`,
    awaitingPromotion: `Version ${version} is awaiting promotion.`,
    rolling: `Rolling out version ${version}: ${formatProgress(desired)}.`,
    rollingBack: `Version ${version} failed. Rolling back to version ${stableVersion}: ${formatProgress(desired)}.`,
    succeeded: `Version ${version} was deployed.`,
    rolledBack: `Version ${version} failed, and was rolled back to version ${stableVersion}.`,
    failed: `The deployment of version ${version} failed.`,
    superseded: `The deployment of version ${version} was superseded.`,
    cancelled: `The deployment of version ${version} was cancelled.`,
  }[state];
}

function formatCause({ cause, author }: DeploymentView): string {
  return `${causes[cause]} by ${author}`;
}

function formatCanaryShare(service: ServiceStatus): string {
  const { canary, version } = service;
  const { requests, totalRequests } = canary!;
  const isHttp = listProxiedPorts(service).some(({ protocol }) => protocol === 'http');
  const unit = isHttp ? 'request' : 'connection';
  return totalRequests === 0
    ? `The proxies have forwarded no ${unit}s during this deployment.`
    : `Version ${version} has received ${formatNumber(requests)} of ${pluralize(totalRequests, unit)} (${formatPercent(requests / totalRequests)}).`;
}

function Failure({ index, isBeforeDeploy, isImage, message, taskId }: InstanceFailure): VNode {
  if (isImage) return html`<p>${toSentence(message)}</p>`;
  const subject = isBeforeDeploy ? 'the task of beforeDeploy' : `instance ${index}`;
  return html`<p>${toSentence(`${subject}: ${message}`)} ${taskId && html`<a href=${buildHref('task', taskId)}>View its output</a>`}</p>`;
}

/** One bar for each version that has instances or should have them, divided by instance state. */
function Versions({ service: { instances, desired, version } }: { service: ServiceStatus }): VNode {
  const groups = Map.groupBy(instances, (instance) => instance.version);
  if (desired > 0 && !groups.has(version)) groups.set(version, []);
  const total = Math.max(desired, ...[...groups.values()].map(({ length }) => length));
  const rows = [...groups]
    .sort(([a], [b]) => b - a)
    .map(([number, group]) => {
      const parts = Object.entries(instanceStates)
        .map(([state, [icon, label]]) => ({
          icon,
          label,
          count: group.filter((one) => one.state === state).length,
        }))
        .filter(({ count }) => count > 0);
      return html`<li key=${number}>
      <span>Version ${number}</span>
      <span class="version-bar">${parts.map(({ icon, count }) => html`<i class=${icon} style=${{ width: `${(100 * count) / total}%` }}></i>`)}</span>
      <small>${parts.map(({ label, count }) => `${formatNumber(count)} ${label.toLowerCase()}`).join(', ') || 'no instances'}</small>
    </li>`;
    });
  return html`<ul class="versions">${rows}</ul>`;
}

export function History({ service }: { service: ServiceStatus }): VNode {
  const { name, deployment: latest } = service;
  // The key reloads the history as soon as it changes, so polling only has to repeat a failed request.
  const result = usePolling(
    JSON.stringify(latest),
    () => sendRequest('service.history', { name }),
    { everyMs: 10_000 },
  );
  const { deployments = [] } = result.value ?? {};
  const findLastSuccess = (version: number) =>
    deployments.find((one) => one.version === version && one.state === 'succeeded');
  const entries = deployments.map((deployment) => {
    const { number, version, state, changes, message, failure } = deployment;
    const isEarlier = version !== service.version && version !== service.stableVersion;
    return html`<li key=${number} class="service-details">
      <div>
        <div class="buttons"><h3>Deployment ${number}</h3><span class="space">version ${version}</span><${State} of=${deploymentStates[state]} /></div>
        <small>${formatCause(deployment)}, <${Clock} atMs=${deployment.startedAtMs} /></small>
      </div>
      ${changes.length > 0 && html`<ul class="field-changes">${changes.map((change) => html`<${Change} ...${change} />`)}</ul>`}
      ${number !== latest.number && [message && html`<p>${toSentence(message)}</p>`, failure && html`<${Failure} ...${failure} />`]}
      ${isEarlier && findLastSuccess(version) === deployment && html`<${Rollback} service=${service} version=${version} />`}
    </li>`;
  });
  return html`<${Panel} title="History" note=${entries.length > 1 && 'newest first'} result=${result} class="service-history"><ol>${entries}</ol><//>`;
}

/** A change has no values if they are secret, or the user may not see them. */
function Change({ field, from, to }: FieldChange): VNode {
  const values = (from ?? to) === undefined ? 'changed' : `${from ?? 'unset'} → ${to ?? 'unset'}`;
  return html`<li><code><b>${field}</b> ${values}</code></li>`;
}
