/** The Overview's entries for the leader's problems. Each links to its evidence. */

import { parseQualifiedName, qualifyName } from '../../../protocol/auth/owned-names.ts';
import type { Overview } from '../../../protocol/cluster/overview-api.ts';
import { groupByCause, type Problem } from '../../../protocol/cluster/problems.ts';
import { formatDuration } from '../../../protocol/core/format.ts';
import type { SearchReply, TaskRow } from '../../../protocol/tasks/task-search.ts';
import { replaceIds } from '../../../protocol/tasks/text/abbreviate.ts';
import { session } from '../api/connection.ts';
import { buildHref } from '../navigation/route.ts';
import { toSentence } from '../tasks/explanation.ts';

export interface Alert {
  readonly severity: 'fail' | 'warn';
  readonly title: string;
  readonly text: string;
  /** A problem's code and object, and its mute. */
  readonly note?: string;
  readonly problem?: Problem;
  readonly sinceMs?: number | undefined;
  readonly action?: readonly [label: string, href: string] | undefined;
}

export function getProblemAlerts({ problems }: Overview, nowMs: number): readonly Alert[] {
  return groupByCause(problems).map((problem) => {
    const { code, object, affected, mutedUntilMs } = problem;
    const effects = affected.length === 0 ? '' : ` Affected services: ${affected.join(', ')}.`;
    const mute = mutedUntilMs ? `, muted for another ${formatDuration(mutedUntilMs - nowMs)}` : '';
    return {
      severity: problem.severity === 'warning' || mute ? 'warn' : 'fail',
      title: toSentence(replaceIds(problem.message, [])).slice(0, -1),
      text: toSentence(problem.remedy) + effects,
      note: `${code} ${object}${mute}`,
      sinceMs: problem.sinceMs,
      problem,
      action: findAction(problem),
    };
  });
}

function findAction({ code, object, tasks = [], agentId }: Problem): Alert['action'] {
  const [kind, name = '', ownName = ''] = object.split('/');
  if (kind === 'workflow') {
    // The workflow is named as the owner of the runs would write it.
    const named = parseQualifiedName(ownName, name);
    const workflow = qualifyName(named.name, named.owner, session.value?.owner);
    return ['View runs', buildHref('workflows', workflow, { status: 'stopped' })];
  }
  if (kind === 'schedule' && tasks[0]) return ['View the run', buildHref('task', tasks[0])];
  if (tasks[0]) return ['View tasks', buildHref('tasks', '', { q: `id:${tasks.join()}` })];
  if (agentId) return ['View agent', buildHref('agents', agentId)];
  if (code === 'TASK_UNSCHEDULABLE' && kind === 'cluster')
    return ['View agents', buildHref('agents')];
  if (code.startsWith('INGRESS_')) return ['View domains', buildHref('domains')];
  if (kind === 'service') return ['View service', buildHref('services', name)];
  if (kind === 'task') return ['View task', buildHref('task', name)];
  if (kind === 'framework') return ['Details', buildHref('frameworks', name)];
  if (kind === 'host') return ['View agents', buildHref('agents', '', { q: name })];
  if (kind === 'schedule')
    return ['View schedule', buildHref('schedules', '', { q: `${ownName} ${name}` })];
  if (kind === 'volume') return ['View volume', buildHref('volumes', '', { q: name })];
  if (kind === 'domain') return ['View domain', buildHref('domains', '', { q: name })];
  return kind === 'coords' || kind === 'masters' ? ['View quorum', buildHref('quorum')] : undefined;
}

/** Leaves out the tasks that were pruned from the history after the master had listed them. */
export function getTaskRows(reply: SearchReply | undefined): readonly TaskRow[] {
  return reply?.rows.filter((row): row is TaskRow => !('pruned' in row)) ?? [];
}
