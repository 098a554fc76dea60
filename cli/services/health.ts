/** How the ends of instances, and the services that need attention, appear in text output. */
import { getAgentName } from '#protocol/agents/agent-ids.ts';
import { formatDuration } from '#protocol/core/format.ts';
import {
  type AssessedService,
  attachIncidents,
  formatAffected,
  formatEnd,
  formatIncident,
  type Incident,
  listIncidents,
  listServices,
  selectEnds,
} from '#protocol/services/service-alerts.ts';
import type {
  InstanceEnd,
  ServiceStatus,
  ServiceSummary,
} from '#protocol/services/service-views.ts';
import { replaceIds } from '#protocol/tasks/text/abbreviate.ts';
import { formatTable } from '../format/table.ts';

const ALERTS_MAX = 10;
export const FORCED_KILL_REMEDY =
  'if a script starts the server, start it with "exec"; otherwise raise killGraceSeconds, or set the killSignal that its program expects';

/** Returns a table with its heading, or an empty text if no task has ended. */
export function formatLastEnds({ name, lastEnds = [] }: ServiceStatus, nowMs: number): string {
  if (lastEnds.length === 0) return '';
  const shown = selectEnds(lastEnds);
  const table = formatTable<InstanceEnd>(
    [
      { title: 'INDEX', value: ({ index }) => index },
      { title: 'VERSION', value: ({ version }) => version },
      { title: 'ENDED', value: ({ atMs }) => `${formatDuration(Math.max(0, nowMs - atMs))} ago` },
      { title: 'AGENT', value: ({ agentId }) => agentId && getAgentName(agentId) },
      { title: 'TASK', value: ({ taskId }) => taskId },
      { title: 'CAUSE', value: (end) => replaceIds(formatEnd(end), []) },
    ],
    shown,
  );
  const part = shown.length < lastEnds.length ? `, ${shown.length} of ${lastEnds.length}` : '';
  const wasKilled = lastEnds.some(({ killedAfterSeconds }) => killedAfterSeconds !== undefined);
  const hint = wasKilled
    ? `An instance did not exit within its grace period: ${FORCED_KILL_REMEDY}\n`
    : '';
  return `\nLast ends${part} (their output: mesozoo service logs --previous ${name})\n${table}${hint}`;
}

/** A problem of the cluster, which may be the cause of services' problems. */
export interface ClusterAlert {
  readonly message: string;
  readonly covers?: (incident: Incident) => boolean;
}

/** Returns one line for each cause: the cluster's, and then the services', the most severe first. */
export function listAlerts(
  alerts: readonly ClusterAlert[],
  services: readonly ServiceSummary[],
  nowMs: number,
): string[] {
  const { attached, remaining } = attachIncidents(alerts, listIncidents(services, nowMs));
  const formatEffects = (affected: readonly AssessedService[]) =>
    affected.length === 0 ? '' : `; affected services: ${formatAffected(affected)}`;
  const lines = attached.map(({ message, affected }) => message + formatEffects(affected));
  for (const incident of remaining.slice(0, ALERTS_MAX)) {
    const { service, affected } = incident;
    const counts = service ? ` (${service.ready} of ${service.desired} ready)` : '';
    const hint = `see: mesozoo service status ${(service ?? affected[0]!).name}`;
    const cause = replaceIds(formatIncident(incident), []);
    lines.push(`the ${cause}${counts}${formatEffects(affected)}; ${hint}`);
  }
  const rest = remaining.slice(ALERTS_MAX).flatMap(listServices).length;
  if (rest > 0) lines.push(`${rest} more services need attention; see: mesozoo service ls`);
  return lines;
}
