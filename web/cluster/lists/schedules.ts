/** The list of schedules, with those that applications declare. */
import type { VNode } from 'preact';
import { limits } from '../../../protocol/core/limits.ts';
import type { ScheduleView } from '../../../protocol/tasks/cron-api.ts';
import { html } from '../../ui/html.ts';
import { clusterNowMs, sendRequest } from '../api/connection.ts';
import { usePolling } from '../api/use-request.ts';
import { Command } from '../components/command.ts';
import { Clock } from '../components/time.ts';
import { buildHref } from '../navigation/route.ts';
import { type Appearance, State } from '../services/states.ts';
import { StateLabel } from '../tasks/states.ts';
import { ListPage, type ListRow, readAll } from './list-page.ts';

const listSchedules = () =>
  readAll<ScheduleView>(async (after) => {
    const { schedules, more } = await sendRequest('cron.list', { after, limit: limits.listPage });
    return [schedules, more];
  });

export function Schedules(): VNode {
  const result = usePolling('schedules', listSchedules, { everyMs: 3_000 });
  const headers = html`<th>Name</th><th>State</th><th>Last run</th><th>Last success</th>
    <th>Next run</th><th class="optional">Timetable</th><th class="optional">Service</th><th class="optional">Owner</th>`;
  return html`<${ListPage} title="Schedules" result=${result} searchLabel="Name, state, service or owner" headers=${headers} rows=${(result.value ?? []).map(toRow)}>
    <p class="empty">There are no schedules yet. List them under <code>schedules</code> in an application's file, or add one:</p>
    <div class="pad"><${Command} text="mesozoo cron add '30 2 * * *' -- ./backup.sh" /></div>
  <//>`;
}

function assess({ paused, failure, overdueAtMs = Infinity }: ScheduleView): Appearance {
  if (paused) return ['ended', 'Paused'];
  if (failure !== undefined) return ['fail', 'Failing'];
  return overdueAtMs < clusterNowMs() ? ['warn', 'Overdue'] : ['done', 'Active'];
}

/** `schedule:` reads the record of each task that the other terms match, so these narrow it. */
function toRunsQuery({ name, owner, task, job }: ScheduleView): string {
  const terms = `schedule:${name} owner:${owner}`;
  return job === undefined ? `${terms} name:${task.name}` : terms;
}

function toRow(view: ScheduleView): ListRow {
  const { id, name, owner, service, schedule, timeZone, lastRun, lastSkipped, nextAtMs } = view;
  const state = assess(view);
  const showTime = (atMs: number | undefined) =>
    atMs === undefined ? '–' : html`<${Clock} atMs=${atMs} offset />`;
  const run =
    lastRun &&
    html`<a data-row href=${buildHref('task', lastRun.taskId)}><${StateLabel} state=${lastRun.state} />, ${showTime(lastRun.dueAtMs)}</a>`;
  const failed = view.failure?.task;
  const wasSkipped = lastSkipped !== undefined && lastSkipped.dueAtMs > (lastRun?.dueAtMs ?? 0);
  return {
    key: id,
    words: [name, state[1], service, owner],
    message: wasSkipped ? `the last run was skipped: ${lastSkipped.reason}` : undefined,
    cells: html`<td><b>${name}</b></td>
      <td><${State} of=${state} />${failed && html`<a class="link" href=${buildHref('task', String(failed))}>View the failed run</a>`}</td>
      <td data-label="Last run">${run ?? '–'}${run && html` · <a class="link" href=${buildHref('tasks', '', { q: toRunsQuery(view) })} aria-label=${`All runs of ${name}`}>All runs</a>`}</td>
      <td data-label="Last success">${showTime(view.lastSuccess?.atMs)}</td>
      <td data-label="Next run">${showTime(nextAtMs)}</td>
      <td class="optional"><code>${schedule}</code> <small>${timeZone}</small></td>
      <td class="optional">${service ? html`<a href=${buildHref('services', service)}>${service}</a>` : '–'}</td>
      <td class="optional">${owner}</td>`,
  };
}
