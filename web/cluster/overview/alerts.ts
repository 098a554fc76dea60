/**
 * Derives the Overview's alerts from the cluster state, most severe first. Each links to the view
 * where the user can act on it.
 */

import { getAgentName } from '../../../protocol/agents/agent-ids.ts';
import { listAgentProblems } from '../../../protocol/cluster/health.ts';
import type { Overview } from '../../../protocol/cluster/overview-api.ts';
import {
  type AssessedService,
  attachIncidents,
  formatAffected,
  formatCondition,
  formatIncident,
  type Incident,
  isCausedBy,
  listIncidents,
  serviceConditions,
} from '../../../protocol/services/service-alerts.ts';
import type { ServiceSummary } from '../../../protocol/services/service-views.ts';
import type { SearchReply, TaskRow } from '../../../protocol/tasks/task-search.ts';
import { replaceIds } from '../../../protocol/tasks/text/abbreviate.ts';
import { formatTaskLabel } from '../../../protocol/tasks/text/task-label.ts';
import { formatStateDetails } from '../agents/agent.ts';
import { formatNumber, formatPart, formatResources, pluralize } from '../components/format.ts';
import { formatTime } from '../components/time.ts';
import { buildHref } from '../navigation/route.ts';
import { formatFailureTolerance, type Members } from '../quorum/members.ts';
import { findShortfall, type RolesState } from '../roles/shares.ts';
import { toSentence } from '../tasks/explanation.ts';

export interface Alert {
  readonly severity: 'fail' | 'warn';
  readonly title: string;
  readonly text: string;
  readonly sinceMs?: number | undefined;
  readonly action?: readonly [label: string, href: string];
  /** Whether this alert reports the cause, so that the services need none of their own. */
  readonly covers?: (incident: Incident) => boolean;
}

/** A missing source does not suppress the alerts of the others. */
export interface AlertSources {
  readonly overview?: Overview | undefined;
  readonly members?: Members | undefined;
  readonly roles?: RolesState | undefined;
  readonly services?: readonly ServiceSummary[] | undefined;
  /** The reply to `RECENT_FAILURES_QUERY`, without the tasks of services. */
  readonly failed?: SearchReply | undefined;
  /** Rows of failed array elements. */
  readonly mentionedTasks: readonly TaskRow[];
  readonly nowMs: number;
}

export const RECENT_FAILURES_QUERY = 'state:failed since:1h';
const HOUR_MS = 3_600_000;
/** Maximum number of alerts of one kind. */
const ALERTS_PER_KIND_MAX = 3;
const FAULT_TITLES = { host: 'is unhealthy', gpus: 'has a GPU fault' };

export function deriveAlerts({
  overview,
  members,
  roles,
  services = [],
  failed,
  mentionedTasks,
  nowMs,
}: AlertSources): readonly Alert[] {
  const { attached, remaining } = attachIncidents(
    overview ? [...getAgentAlerts(overview, nowMs), ...getWarningAlerts(overview)] : [],
    listIncidents(services, nowMs),
  );
  const all = [
    ...(members ? getCoordAlerts(members) : []),
    ...attached.map((alert) => withAffected(alert, alert.affected)),
    ...getServiceAlerts(remaining),
    ...(failed ? getFailureAlerts(failed, mentionedTasks) : []),
    ...(roles ? getRoleAlerts(roles, overview, services) : []),
    ...(overview ? getSchedulingAlerts(overview) : []),
  ];
  return [
    ...all.filter(({ severity }) => severity === 'fail'),
    ...all.filter(({ severity }) => severity === 'warn'),
  ];
}

/** Leaves out the tasks that were pruned from the history after the master had listed them. */
export function getTaskRows(reply: SearchReply | undefined): readonly TaskRow[] {
  return reply?.rows.filter((row): row is TaskRow => !('pruned' in row)) ?? [];
}

function getCoordAlerts(members: Members): readonly Alert[] {
  const unreachableCoords = members.members
    .filter(({ status }) => !status)
    .map(({ id }) => `coord-${id}`);
  if (unreachableCoords.length === 0) return [];
  const title = `${unreachableCoords.join(', ')} ${unreachableCoords.length === 1 ? 'is' : 'are'} unreachable`;
  const severity = members.failureTolerance > 0 ? 'warn' : 'fail';
  return [
    {
      severity,
      title,
      text: formatFailureTolerance(members),
      action: ['View quorum', buildHref('quorum')],
    },
  ];
}

function getAgentAlerts(
  { agents, unavailableAgents, faultyAgents = [], downHosts = [], removedAgents }: Overview,
  nowMs: number,
): readonly Alert[] {
  const alerts = downHosts.map(
    ({ agents: agentIds, outage }): Alert => ({
      severity: 'fail',
      title: capitalize(outage!.summary),
      text: `Tasks that need it wait. ${toSentence(outage!.remedy)}`,
      sinceMs: outage!.sinceMs,
      action: ['View agents', buildHref('agents', '', { state: 'unreachable' })],
      covers: isCausedBy('agent', ...agentIds),
    }),
  );
  // An unreachable agent of a known host gets no alert of its own. If its silence is a fault, its
  // host is in `downHosts` above.
  const others = unavailableAgents.filter(({ host, state }) => !host || state !== 'unreachable');
  const { unreachable = 0, active = 0, registering = 0 } = agents;
  const reachableIds: string[] = [...unavailableAgents, ...faultyAgents]
    .filter(({ state }) => state !== 'unreachable')
    .map(({ agentId }) => agentId);
  // Many unreachable agents probably have one cause, so one alert replaces theirs. The count
  // includes the agents of known hosts, so it decides only if none of those was left out above.
  const areMany = unreachable > ALERTS_PER_KIND_MAX && others.length === unavailableAgents.length;
  if (areMany || downHosts.length > ALERTS_PER_KIND_MAX)
    alerts.push({
      severity: 'fail',
      title: `${formatNumber(unreachable)} agents are unreachable`,
      text: 'This may be a network problem.',
      action: ['View agents', buildHref('agents', '', { state: 'unreachable' })],
      covers: ({ cause }) => cause.kind === 'agent' && !reachableIds.includes(cause.name),
    });
  for (const row of others) {
    const isUnreachable = row.state === 'unreachable';
    if (isUnreachable && areMany) continue;
    alerts.push({
      severity: isUnreachable ? 'fail' : 'warn',
      title: `${getAgentName(row.agentId)} ${isUnreachable ? 'is unreachable' : 'is draining'}`,
      text: `${row.hostname ? `On ${row.hostname}` : 'Not registered with this leader'}${formatStateDetails(row)}`,
      sinceMs: (isUnreachable ? row.unreachable : row.drain)?.sinceMs,
      action: ['View agent', buildHref('agents', row.agentId)],
      covers: isCausedBy('agent', row.agentId),
    });
  }
  for (const { agentId, hostname, fault, launchProblems } of faultyAgents.filter(
    ({ state }) => state !== 'unreachable',
  ))
    alerts.push({
      severity: fault?.scope === 'host' ? 'fail' : 'warn',
      title: `${getAgentName(agentId)} ${fault ? FAULT_TITLES[fault.scope] : 'cannot start some tasks'}`,
      text: `On ${hostname}: ${listAgentProblems({ fault, launchProblems }).join('; ')}`,
      sinceMs: fault?.sinceMs,
      action: ['View agent', buildHref('agents', agentId)],
      covers: isCausedBy('agent', agentId),
    });
  for (const { agentId, hostname, lastHeartbeatMs } of removedAgents
    .filter((one) => nowMs - one.lastHeartbeatMs < HOUR_MS)
    .slice(-ALERTS_PER_KIND_MAX))
    alerts.push({
      severity: 'warn',
      title: `${getAgentName(agentId)} was removed`,
      sinceMs: lastHeartbeatMs,
      text: `No heartbeat from ${hostname} since ${formatTime(lastHeartbeatMs)}. The agent registers again when it reconnects.`,
      action: ['View tasks', buildHref('tasks', '', { q: `agent:${agentId}` })],
      covers: isCausedBy('agent', agentId),
    });
  return active + registering === 0 ? withoutActiveAgents(alerts) : alerts;
}

/** The lack of agents needs its own alert only if no other one explains it. */
function withoutActiveAgents([first, ...others]: readonly Alert[]): readonly Alert[] {
  const effect = 'Tasks stay queued until an agent starts, reconnects, recovers or is undrained.';
  const alert: Alert = {
    title: 'No active agents',
    action: ['View agents', buildHref('agents')],
    ...first,
    severity: 'fail',
    text: first ? `${toSentence(first.text)} No agent is active. ${effect}` : effect,
    covers: (incident) =>
      (incident.cause.kind === 'agent' || incident.service?.isUnschedulable === true) &&
      !others.some(({ covers }) => covers?.(incident)),
  };
  return [alert, ...others];
}

function getWarningAlerts({ warnings, volumeAlerts = [] }: Overview): readonly Alert[] {
  return warnings.map((text): Alert => {
    const volume = volumeAlerts.find(({ message }) => message === text);
    if (volume === undefined)
      return { severity: 'warn', title: 'Warning from the leading master', text };
    return {
      severity: volume.isLost ? 'fail' : 'warn',
      title: `Volume ${volume.name} ${volume.isLost ? 'is lost' : 'needs more space'}`,
      text: toSentence(replaceIds(text, [])),
      covers: isCausedBy('volume', volume.name),
    };
  });
}

/** An alert is as severe as its worst effect. */
function withAffected(alert: Alert, affected: readonly AssessedService[]): Alert {
  if (affected.length === 0) return alert;
  const isSevere = affected.some(
    ({ condition }) => serviceConditions[condition].severity === 'fail',
  );
  return {
    action: ['View service', buildHref('services', affected[0]!.name)],
    ...alert,
    severity: isSevere ? 'fail' : alert.severity,
    text: `${alert.text && `${toSentence(alert.text)} `}Affected services: ${formatAffected(affected)}.`,
  };
}

function getServiceAlerts(incidents: readonly Incident[]): readonly Alert[] {
  const groups = Map.groupBy(incidents, ({ service }) => service?.condition);
  return [...groups].flatMap(([condition, found]) => {
    if (condition === undefined || found.length <= ALERTS_PER_KIND_MAX)
      return found.map((one) => withAffected(toIncidentAlert(one), one.affected));
    const { severity, text } = serviceConditions[condition];
    const alert: Alert = {
      severity,
      title: `${formatNumber(found.length)} services ${formatCondition(condition, found.length)}`,
      text: '',
      action: ['View services', buildHref('services', '', { q: text })],
    };
    return withAffected(
      alert,
      found.flatMap(({ affected }) => affected),
    );
  });
}

function capitalize(text: string): string {
  return text.replace(/^./, (letter) => letter.toUpperCase());
}

function toIncidentAlert(incident: Incident): Alert {
  const title = capitalize(replaceIds(formatIncident(incident), []));
  // The cause is not a service that needs attention itself, but for example an agent or a volume.
  if (incident.service === undefined) return { severity: 'warn', title, text: '' };
  const { name, owner, ready, desired, condition } = incident.service;
  return {
    severity: serviceConditions[condition].severity,
    title,
    text: `Owner ${owner}: ${pluralize(ready, 'instance')} ready, ${formatNumber(desired)} desired.`,
    action: ['View service', buildHref('services', name)],
  };
}

/** Groups failed tasks by name. */
function getFailureAlerts(
  reply: SearchReply,
  mentionedTasks: readonly TaskRow[],
): readonly Alert[] {
  const groups = [...Map.groupBy(getTaskRows(reply), ({ name }) => name).values()]
    .map((all) => ({
      last: all[0]!,
      failed: all.reduce((sum, { array }) => sum + (array?.found ?? 1), 0),
    }))
    .sort((a, b) => b.failed - a.failed)
    .slice(0, ALERTS_PER_KIND_MAX);
  const rest = reply.found - groups.reduce((sum, { failed }) => sum + failed, 0);
  const alerts = groups.map(({ last, failed }): Alert => {
    const isOne = failed === 1 && last.array === undefined;
    const one = last.array ? mentionedTasks.find(({ arrayId }) => arrayId === last.taskId) : last;
    const query = `${RECENT_FAILURES_QUERY} ${last.array ? `id:${last.taskId}` : last.name}`;
    return {
      severity: failed === 1 ? 'warn' : 'fail',
      title: isOne
        ? `Task ${formatTaskLabel(last)} failed`
        : `${last.name}: ${pluralize(failed, 'task')} failed in the last hour`,
      text: `Owner ${last.owner}, role ${last.role}${one?.statusText ? `${isOne ? '' : '. Last failure'}: ${one.statusText}` : ''}.`,
      sinceMs: one?.endedAtMs,
      action: isOne
        ? ['View task', buildHref('task', last.taskId)]
        : ['View tasks', buildHref('tasks', '', { q: query })],
    };
  });
  if (rest <= 0) return alerts;
  const action = ['View all', buildHref('tasks', '', { q: RECENT_FAILURES_QUERY })] as const;
  return [
    ...alerts,
    {
      severity: 'warn',
      title: `${pluralize(rest, 'more task')} failed in the last hour`,
      text: '',
      action,
    },
  ];
}

/** A role lacks nothing if all its requests wait for a reason that another alert gives. */
function getRoleAlerts(
  { roles, policy }: RolesState,
  overview: Overview | undefined,
  services: readonly ServiceSummary[],
): readonly Alert[] {
  if (overview !== undefined && !overview.agents.active) return [];
  const explained = services
    .filter(
      ({ state, blockedBy, isUnschedulable }) =>
        state === 'crashLoop' || blockedBy || isUnschedulable,
    )
    .map(({ queue, desired, ready }) => ({ role: queue, count: desired - ready }))
    .concat(overview?.unschedulable ?? []);
  const countExplained = (parent: string) =>
    explained
      .filter(({ role }) => `${role}/`.startsWith(`${parent}/`))
      .reduce((sum, { count }) => sum + count, 0);
  const underGuarantee = roles
    .filter((view) => findShortfall(view, policy) && view.waiting > countExplained(view.role))
    .slice(0, ALERTS_PER_KIND_MAX);
  return underGuarantee.map((view) => {
    const { role, allocated, guaranteed } = view;
    const waiting = view.tasksWaiting ?? view.waiting;
    const name = findShortfall(view, policy)!;
    return {
      severity: 'warn',
      title: `Role ${role} is below its guarantee`,
      text: `${formatPart(name, allocated[name] ?? 0, guaranteed[name]!)} allocated, with ${pluralize(waiting, 'task')} waiting.`,
      action: ['View role', buildHref('roles', '', { role })],
    };
  });
}

function getSchedulingAlerts({
  unschedulable,
  disconnectedFrameworks,
}: Overview): readonly Alert[] {
  return [
    ...unschedulable.map(
      ({ taskId, name, number, frameworkId, count: similar, ...one }): Alert => ({
        severity: 'warn',
        title: `${taskId ? `Task ${name ? formatTaskLabel({ taskId, name, number }) : taskId}` : `A request of ${frameworkId}`}${similar > 1 ? ` and ${formatNumber(similar - 1)} similar` : ''} cannot be scheduled`,
        text: `No active agent could run it, even when idle. Requested: ${formatResources(one.resources)}.`,
        action: taskId
          ? ['View task', buildHref('task', taskId)]
          : ['Details', buildHref('frameworks', frameworkId)],
      }),
    ),
    ...disconnectedFrameworks.map(
      ({ frameworkId, name, tasks }): Alert => ({
        severity: 'warn',
        title: `Framework ${name} is disconnected`,
        text: `No scheduler is managing its ${pluralize(tasks, 'task')}.`,
        action: ['Details', buildHref('frameworks', frameworkId)],
      }),
    ),
  ];
}
