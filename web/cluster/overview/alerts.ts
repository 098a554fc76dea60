/**
 * Derives the Overview's alerts from the cluster state, most severe first. Each links to the view
 * where the user can act on it.
 */

import { getAgentName } from '../../../protocol/agents/agent-ids.ts';
import type { Overview } from '../../../protocol/cluster/overview-api.ts';
import {
  formatCondition,
  groupByCondition,
  serviceConditions,
} from '../../../protocol/services/service-alerts.ts';
import type { ServiceSummary } from '../../../protocol/services/service-views.ts';
import type { SearchReply, TaskRow } from '../../../protocol/tasks/task-search.ts';
import { formatTaskLabel } from '../../../protocol/tasks/text/task-label.ts';
import { formatStateDetails } from '../agents/agent.ts';
import { formatNumber, formatPart, formatResources, pluralize } from '../components/format.ts';
import { formatTime } from '../components/time.ts';
import { buildHref } from '../navigation/route.ts';
import { formatFailureTolerance, type Members } from '../quorum/members.ts';
import { findShortfall, type RolesState } from '../roles/shares.ts';

export interface Alert {
  readonly severity: 'fail' | 'warn';
  readonly title: string;
  readonly text: string;
  readonly sinceMs?: number | undefined;
  readonly action?: readonly [label: string, href: string];
}

/** A missing source does not suppress the alerts of the others. */
export interface AlertSources {
  readonly overview?: Overview | undefined;
  readonly members?: Members | undefined;
  readonly roles?: RolesState | undefined;
  readonly services?: readonly ServiceSummary[] | undefined;
  /** The reply to `RECENT_FAILURES_QUERY`. */
  readonly failed?: SearchReply | undefined;
  /** Rows of unschedulable tasks and failed array elements. */
  readonly mentionedTasks: readonly TaskRow[];
  readonly nowMs: number;
}

export const RECENT_FAILURES_QUERY = 'state:failed since:1h';
const HOUR_MS = 3_600_000;
/** Maximum number of alerts of one kind. */
const ALERTS_PER_KIND_MAX = 3;

export function deriveAlerts({
  overview,
  members,
  roles,
  services,
  failed,
  mentionedTasks,
  nowMs,
}: AlertSources): readonly Alert[] {
  const all = [
    ...(members ? getCoordAlerts(members) : []),
    ...(overview ? getAgentAlerts(overview, nowMs) : []),
    ...(services ? getServiceAlerts(services, nowMs) : []),
    ...(failed ? getFailureAlerts(failed, mentionedTasks) : []),
    ...(roles ? getRoleAlerts(roles) : []),
    ...(overview ? getSchedulingAlerts(overview, mentionedTasks) : []),
  ];
  return [
    ...all.filter(({ severity }) => severity === 'fail'),
    ...all.filter(({ severity }) => severity === 'warn'),
  ];
}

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
  { agents, unavailableAgents, faultyAgents = [], removedAgents, warnings }: Overview,
  nowMs: number,
): readonly Alert[] {
  const alerts: Alert[] = [];
  const { unreachable = 0, active = 0, registering = 0 } = agents;
  if (active + registering === 0)
    alerts.push({
      severity: 'fail',
      title: 'No active agents',
      text: 'Tasks stay queued until an agent starts, reconnects, recovers or is undrained.',
      action: ['View agents', buildHref('agents')],
    });
  if (unreachable > ALERTS_PER_KIND_MAX)
    alerts.push({
      severity: 'fail',
      title: `${formatNumber(unreachable)} agents are unreachable`,
      text: 'This may be a network problem.',
      action: ['View agents', buildHref('agents', '', { state: 'unreachable' })],
    });
  for (const row of unavailableAgents) {
    const isUnreachable = row.state === 'unreachable';
    if (isUnreachable && unreachable > ALERTS_PER_KIND_MAX) continue;
    alerts.push({
      severity: isUnreachable ? 'fail' : 'warn',
      title: `${getAgentName(row.agentId)} ${isUnreachable ? 'is unreachable' : 'is draining'}`,
      text: `${row.hostname ? `On ${row.hostname}` : 'Not registered with this leader'}${formatStateDetails(row)}`,
      sinceMs: (isUnreachable ? row.unreachable : row.drain)?.sinceMs,
      action: ['View agent', buildHref('agents', row.agentId)],
    });
  }
  for (const { agentId, hostname, fault } of faultyAgents)
    alerts.push({
      severity: fault!.scope === 'host' ? 'fail' : 'warn',
      title: `${getAgentName(agentId)} ${fault!.scope === 'host' ? 'is unhealthy' : 'has a GPU fault'}`,
      text: `On ${hostname}: ${fault!.reason}`,
      sinceMs: fault!.sinceMs,
      action: ['View agent', buildHref('agents', agentId)],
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
    });
  for (const text of warnings)
    alerts.push({ severity: 'warn', title: 'Warning from the leading master', text });
  return alerts;
}

function getServiceAlerts(services: readonly ServiceSummary[], nowMs: number): readonly Alert[] {
  return groupByCondition(services, nowMs).flatMap(([condition, found]): Alert | Alert[] => {
    const { severity, text } = serviceConditions[condition];
    if (found.length > ALERTS_PER_KIND_MAX)
      return {
        severity,
        title: `${formatNumber(found.length)} services ${formatCondition(condition, found.length)}`,
        text: '',
        action: ['View services', buildHref('services', '', { q: text })],
      };
    return found.map(({ name, owner, ready, desired }) => ({
      severity,
      title: `Service ${name} ${formatCondition(condition)}`,
      text: `Owner ${owner}: ${pluralize(ready, 'instance')} ready, ${formatNumber(desired)} desired.`,
      action: ['View service', buildHref('services', name)],
    }));
  });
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

function getRoleAlerts({ roles, policy }: RolesState): readonly Alert[] {
  const underGuarantee = roles
    .filter((role) => findShortfall(role, policy))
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

function getSchedulingAlerts(
  { unschedulable, disconnectedFrameworks }: Overview,
  mentionedTasks: readonly TaskRow[],
): readonly Alert[] {
  const formatTask = (id: string) => {
    const task = mentionedTasks.find(({ taskId }) => taskId === id || id.startsWith(`${taskId}_`));
    return task === undefined ? id : formatTaskLabel(task);
  };
  return [
    ...unschedulable.map(
      ({ taskId, frameworkId, count: similar, ...one }): Alert => ({
        severity: 'warn',
        title: `${taskId ? `Task ${formatTask(taskId)}` : `A request of ${frameworkId}`}${similar > 1 ? ` and ${formatNumber(similar - 1)} similar` : ''} cannot be scheduled`,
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
