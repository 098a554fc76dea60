/** How services, deployments and plans appear in text output. */

import { getAgentName } from '#protocol/agents/agent-ids.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { formatDuration } from '#protocol/core/format.ts';
import { formatProxiedPorts, listProxiedPorts } from '#protocol/services/ports.ts';
import type {
  DeploymentState,
  DeploymentView,
  FieldChange,
  InstanceFailure,
  InstanceState,
  InstanceView,
  ScheduleChange,
  ServicePlan,
  ServiceState,
  ServiceStatus,
  ServiceSummary,
} from '#protocol/services/service-views.ts';
import { replaceIds } from '#protocol/tasks/text/abbreviate.ts';
import { applyStyle, sanitize } from '../format/sanitize.ts';
import { type Column, formatPairs, formatPercent, formatTable } from '../format/table.ts';
import { formatLocalTime } from '../format/times.ts';
import { formatVolumesTable } from '../format/volumes.ts';
import { abbreviateSourceId } from '../sources/fields.ts';
import { formatLastEnds } from './health.ts';

type State = ServiceState | DeploymentState | InstanceState;

const stateColours: Partial<Record<State, Parameters<typeof applyStyle>[0]>> = {
  healthy: 'green',
  available: 'green',
  succeeded: 'green',
  completed: 'green',
  degraded: 'yellow',
  unready: 'yellow',
  unreachable: 'yellow',
  awaitingPromotion: 'yellow',
  backoff: 'red',
  crashLoop: 'red',
  failed: 'red',
  rollingBack: 'red',
  rolledBack: 'red',
  stopped: 'dim',
};

/** `crashLoop` becomes `crash-loop`, which is still one field for awk. */
export function formatState(state: State): string {
  return state.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

export function paintState(text: string, state: State, coloured: boolean): string {
  const colour = stateColours[state];
  return coloured && colour ? applyStyle(colour, text) : text;
}

/** Makes a master's message safe to print, with agent names instead of ids. */
export function formatMessage(message: string): string {
  return sanitize(replaceIds(message, []));
}

/** `0-2,5` */
export function formatIndexes(indexes: readonly number[]): string {
  const all = new Set(indexes.toSorted((a, b) => a - b));
  const ends = [...all].filter((index) => !all.has(index + 1));
  return [...all]
    .filter((index) => !all.has(index - 1))
    .map((first, at) => (first === ends[at] ? first : `${first}-${ends[at]}`))
    .join(',');
}

export function formatChange({ field, ...change }: FieldChange): string {
  const [from, to] = [change.from, change.to].map((json) =>
    json && field === 'source' ? abbreviateSourceId(json.slice(1)) : json,
  );
  // The master lists a change of an encrypted field without its values.
  const values = (from ?? to) === undefined ? 'changed' : `${from ?? 'unset'} → ${to ?? 'unset'}`;
  return sanitize(`${field}: ${values}`);
}

export function formatReadiness({ ready, completed, desired }: ServiceSummary): string {
  if (completed && ready === 0) return `${completed} of ${desired} instances completed`;
  return `${ready} of ${desired} instances ready${completed ? `, ${completed} completed` : ''}`;
}

export function formatFailure({
  index,
  isBeforeDeploy,
  isImage,
  taskId,
  message,
}: InstanceFailure): string {
  if (isImage) return formatMessage(message);
  const subject = isBeforeDeploy ? 'beforeDeploy' : `instance ${index}`;
  return `${subject}${taskId ? ` (task ${taskId})` : ''}: ${formatMessage(message)}`;
}

export function formatPromotionHint({ name, deployment }: ServiceStatus): string {
  return `The canaries of ${name} are available, and the deployment waits for one of:
  mesozoo service promote ${name} --if-version ${deployment.version}
  mesozoo service rollback ${name}`;
}

export function formatServices(
  services: readonly ServiceSummary[],
  coloured: boolean,
  application?: string,
): string {
  const scope = application === undefined ? '' : ` in ${sanitize(application)}`;
  if (services.length === 0)
    return `There are no services${scope}. Create one with: mesozoo service apply FILE\n`;
  const hasUsers = services.some(({ owner }) => owner !== LOCAL_USER);
  const hasApplications = services.some((one) => one.application);
  return formatTable<ServiceSummary>(
    [
      { title: 'NAME', value: ({ name }) => name },
      ...(hasUsers ? [{ title: 'USER', value: ({ owner }: ServiceSummary) => owner }] : []),
      createStateColumn('STATE', ({ state }) => state, coloured),
      { title: 'READY', value: ({ ready, desired }) => `${ready}/${desired}` },
      { title: 'VERSION', value: ({ version }) => version },
      { title: 'LISTEN', value: formatProxiedPorts },
      createStateColumn('DEPLOYMENT', ({ deploymentState }) => deploymentState, coloured),
      ...(hasApplications
        ? [{ title: 'APPLICATION', value: (one: ServiceSummary) => one.application }]
        : []),
    ],
    services,
  );
}

export function formatStatus(status: ServiceStatus, nowMs: number, coloured: boolean): string {
  const { name, version, stableVersion, deployment, canary, instances } = status;
  const listen = formatProxiedPorts(status);
  const { number, state, message, failure } = deployment;
  const perAgent = status.count === 'per-agent' ? ', one per agent' : '';
  const lastGood = stableVersion === version ? '' : ` (last good: ${stableVersion ?? 'none'})`;
  const rows: [string, string][] = [
    ['service', `${name} (user ${status.owner}, role ${status.queue})`],
    ['state', `${formatState(status.state)}; ${formatReadiness(status)}${perAgent}`],
    ['version', `${version}${lastGood}`],
  ];
  if (status.image) rows.push(['image', `${status.image.name} (${status.image.reference})`]);
  if (status.imageCheck?.message)
    rows.push(['last apply', formatMessage(status.imageCheck.message)]);
  if (status.application) rows.push(['application', status.application]);
  if (listen !== undefined) rows.push(['listen', listen]);
  rows.push(['deployment', `${number} of version ${deployment.version}: ${formatState(state)}`]);
  if (status.dependsOn?.length) rows.push(['depends on', status.dependsOn.join(', ')]);
  if (status.waitingFor) rows.push(['waiting', formatMessage(status.waitingFor)]);
  if (message) rows.push(['reason', formatMessage(message)]);
  if (failure) rows.push(['failure', formatFailure(failure)]);
  if (canary && listen !== undefined) {
    const { requests, totalRequests } = canary;
    const share = totalRequests > 0 ? ` (${formatPercent(requests / totalRequests)})` : '';
    const unit = listProxiedPorts(status).some(({ protocol }) => protocol === 'http')
      ? 'requests'
      : 'connections';
    rows.push(['canaries', `${requests} of ${totalRequests} ${unit}${share}`]);
  }
  const explained = Map.groupBy(
    instances.filter((one) => one.message),
    (one) => one.message!,
  );
  const notes = [
    ...Array.from(
      explained,
      ([text, group]) => `${name}[${formatIndexes(group.map(({ index }) => index))}]: ${text}`,
    ),
    ...(status.notes ?? []).map((note) => `note: ${note}`),
    ...status.warnings.map((warning) => `warning: ${warning}`),
  ].map(formatMessage);
  if (status.state === 'crashLoop')
    notes.push(`Instances keep crashing; see: mesozoo service logs --previous ${name}`);
  if (state === 'awaitingPromotion') notes.push(formatPromotionHint(status));
  const table = instances.length > 0 ? `\n${formatInstances(instances, nowMs, coloured)}` : '';
  const volumes = status.volumes?.length ? `\n${formatVolumesTable(status.volumes)}` : '';
  return `${formatPairs(rows)}${table}${volumes}${formatLastEnds(status, nowMs)}${notes.length > 0 ? `\n${notes.join('\n')}\n` : ''}`;
}

function formatInstances(instances: readonly InstanceView[], nowMs: number, coloured: boolean) {
  return formatTable<InstanceView>(
    [
      { title: 'INDEX', value: ({ index }) => index },
      { title: 'VERSION', value: ({ version }) => version },
      createStateColumn('STATE', ({ state }) => state, coloured),
      { title: 'FOR', align: 'right', value: ({ sinceMs }) => formatDuration(nowMs - sinceMs) },
      { title: 'RESTARTS', align: 'right', value: ({ restarts }) => restarts },
      {
        title: 'AGENT',
        value: ({ agentId, reservedOn }) =>
          reservedOn ? `${getAgentName(reservedOn)} (reserved)` : agentId && getAgentName(agentId),
      },
      { title: 'ADDRESS', value: formatAddress },
      { title: 'TASK', value: ({ taskId }) => taskId },
    ],
    instances,
  );
}

function formatAddress({ address, ports = [] }: InstanceView): string | undefined {
  if (address === undefined || ports.length === 0) return address;
  return `${address.includes(':') ? `[${address}]` : address}:${ports}`;
}

export function formatHistory(deployments: readonly DeploymentView[], coloured: boolean): string {
  return formatTable<DeploymentView>(
    [
      { title: 'DEPLOYMENT', value: ({ number }) => number },
      { title: 'VERSION', value: ({ version }) => version },
      createStateColumn('STATE', ({ state }) => state, coloured),
      ...(deployments.some(({ image }) => image) ? [{ title: 'IMAGE', value: formatImage }] : []),
      { title: 'CAUSE', value: ({ cause }) => cause },
      { title: 'USER', value: ({ author }) => author },
      { title: 'STARTED', value: ({ startedAtMs }) => formatLocalTime(startedAtMs) },
      {
        title: 'TIME',
        align: 'right',
        value: ({ startedAtMs, endedAtMs }) => endedAtMs && formatDuration(endedAtMs - startedAtMs),
      },
      {
        title: 'CHANGES',
        value: ({ changes }) => changes.map(({ field }) => field).join(', ') || undefined,
      },
    ],
    deployments,
  );
}

/** Abbreviates the hash as Docker does. */
function formatImage({ image }: DeploymentView): string | undefined {
  return image && `${image.name.split('@')[0]}@${image.reference.split(':').at(-1)!.slice(0, 12)}`;
}

export function formatScheduleChange(
  { name, action, cron, timeZone }: ScheduleChange,
  verb: 'is' | 'would be',
): string {
  const outcome = { create: 'created', update: 'updated', remove: 'removed', none: 'unchanged' };
  return sanitize(`the schedule ${name} (${cron}, ${timeZone}) ${verb} ${outcome[action]}`);
}

export function formatPlan(plan: ServicePlan): string {
  const { name, action, changes, instances, capacity, auto = [] } = plan;
  const outcome = { create: 'be created', update: 'be updated', none: 'not change' }[action];
  const steps = Object.entries(instances)
    .filter(([, indexes]) => indexes.length > 0)
    .map(([step, indexes]) => [step, `${name}[${formatIndexes(indexes)}]`] as const);
  return [
    `${name} would ${outcome}\n`,
    ...changes.map((change) => `  ${formatChange(change)}\n`),
    formatPairs([
      ...steps,
      ['capacity', formatMessage(capacity)],
      ...(auto.length > 0 ? [['auto', auto.join(', ')] as const] : []),
    ]),
  ].join('');
}

function createStateColumn<Row>(
  title: string,
  getState: (row: Row) => State,
  coloured: boolean,
): Column<Row> {
  return {
    title,
    value: (row) => formatState(getState(row)),
    paint: (text, row) => paintState(text, getState(row), coloured),
  };
}
