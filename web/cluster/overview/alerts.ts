/**
 * The entries of two panels of the Overview: the leader's problems, and the tasks that have failed
 * recently. Each links to the view where the user can act on it.
 */

import type { Overview } from '../../../protocol/cluster/overview-api.ts';
import { groupByCause } from '../../../protocol/cluster/problems.ts';
import { formatDuration } from '../../../protocol/core/format.ts';
import type { SearchReply, TaskRow } from '../../../protocol/tasks/task-search.ts';
import { replaceIds } from '../../../protocol/tasks/text/abbreviate.ts';
import { formatTaskLabel } from '../../../protocol/tasks/text/task-label.ts';
import { pluralize } from '../components/format.ts';
import { buildHref } from '../navigation/route.ts';
import { toSentence } from '../tasks/explanation.ts';

export interface Alert {
  readonly severity: 'fail' | 'warn';
  readonly title: string;
  readonly text: string;
  /** A problem's code and object, and its mute. */
  readonly note?: string;
  readonly sinceMs?: number | undefined;
  readonly action?: readonly [label: string, href: string] | undefined;
}

export const RECENT_FAILURES_QUERY = 'state:failed since:1h';
const FAILED_NAMES_MAX = 3;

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
      action: findAction(object),
    };
  });
}

function findAction(object: string): Alert['action'] {
  const [kind, name = '', ownName = ''] = object.split('/');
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

/** Groups failed tasks by name. */
export function getFailureAlerts(
  reply: SearchReply,
  mentionedTasks: readonly TaskRow[],
): readonly Alert[] {
  const groups = [...Map.groupBy(getTaskRows(reply), ({ name }) => name).values()]
    .map((all) => ({
      last: all[0]!,
      failed: all.reduce((sum, { array }) => sum + (array?.found ?? 1), 0),
    }))
    .sort((a, b) => b.failed - a.failed)
    .slice(0, FAILED_NAMES_MAX);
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
