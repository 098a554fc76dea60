/** How the ends of instances appear in text output. */
import { getAgentName } from '#protocol/agents/agent-ids.ts';
import { formatDuration } from '#protocol/core/format.ts';
import { formatEnd, selectEnds } from '#protocol/services/service-alerts.ts';
import type { InstanceEnd, ServiceStatus } from '#protocol/services/service-views.ts';
import { replaceIds } from '#protocol/tasks/text/abbreviate.ts';
import { formatTable } from '../format/table.ts';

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
