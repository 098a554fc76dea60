/** The Overview's entries for the tasks that have failed recently. Each links to just what it counts. */
import type { SearchReply, TaskRow } from '../../../protocol/tasks/task-search.ts';
import { formatTaskLabel } from '../../../protocol/tasks/text/task-label.ts';
import { onlyCommands } from '../api/calls.ts';
import { sendRequest } from '../api/connection.ts';
import { pluralize } from '../components/format.ts';
import { buildHref } from '../navigation/route.ts';
import { type Alert, getTaskRows } from './alerts.ts';

export const RECENT_FAILURES_QUERY = 'state:failed since:1h';
const NAMES_MAX = 3;

/** Groups the latest failures by owner and name. `lists` has the master's list for each, to replace it. */
export async function loadFailureAlerts(
  latest: SearchReply,
  lists: Map<string, string | undefined>,
): Promise<readonly Alert[]> {
  const count = (rows: readonly TaskRow[]) =>
    rows.reduce((sum, { array }) => sum + (array?.found ?? 1), 0);
  const groups = [
    ...Map.groupBy(getTaskRows(latest), ({ owner, name }) => `${owner} ${name}`).values(),
  ]
    .sort((a, b) => count(b) - count(a))
    .slice(0, NAMES_MAX);
  const named = await Promise.all(groups.map((rows) => describeGroup(rows, lists)));
  const alerts = named.map(({ alert }) => alert);
  if (named.reduce((sum, { found }) => sum + found, 0) >= latest.found) return alerts;
  const title = `In all, ${pluralize(latest.counts.failed, 'task')} failed in the last hour`;
  const action = ['View all', buildHref('tasks', '', { q: RECENT_FAILURES_QUERY })] as const;
  return [...alerts, { severity: 'warn', title, text: '', action }];
}

async function describeGroup(rows: readonly TaskRow[], lists: Map<string, string | undefined>) {
  const { name, owner } = rows[0]!;
  const q = `${RECENT_FAILURES_QUERY} owner:${owner} name:${name}`;
  const open = rows.filter(({ array }) => array).map(({ taskId }) => taskId);
  const request = { search: onlyCommands(q), open, sort: 'ended', limit: 2, renew: true } as const;
  const reply = await sendRequest('task.search', { ...request, listId: lists.get(q) });
  lists.set(q, reply.listId);
  const { found } = reply;
  // An array's row is followed by that of an element.
  const last = getTaskRows(reply).find(({ array }) => !array) ?? rows[0]!;
  const isOne = found === 1;
  const status = last.statusText && `${isOne ? '' : '. One of them'}: ${last.statusText}`;
  const alert: Alert = {
    severity: isOne ? 'warn' : 'fail',
    title: isOne
      ? `Task ${formatTaskLabel(last)} failed`
      : `${name}: ${pluralize(found, 'task')} failed in the last hour`,
    text: `Owner ${owner}${isOne ? `, role ${last.role}` : ''}${status}.`,
    sinceMs: last.endedAtMs,
    action: isOne
      ? ['View task', buildHref('task', last.taskId)]
      : ['View tasks', buildHref('tasks', '', { q, open: open.join() })],
  };
  return { found, alert };
}
