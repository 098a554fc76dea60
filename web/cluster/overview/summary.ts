/** The summary counters at the top of the Overview, and its panel of scheduling metrics. */

import type { VNode } from 'preact';
import type { AgentState } from '../../../protocol/cluster/agent-api.ts';
import type { Ratios } from '../../../protocol/cluster/cluster-api.ts';
import type { Minute, Overview } from '../../../protocol/cluster/overview-api.ts';
import { formatDuration } from '../../../protocol/core/format.ts';
import type { SearchReply } from '../../../protocol/tasks/task-search.ts';
import { type Content, html } from '../../ui/html.ts';
import { formatAgentCount } from '../agents/states.ts';
import { useRequest } from '../api/use-request.ts';
import { formatNumber, formatPercent, pluralize } from '../components/format.ts';
import { Panel } from '../components/panel.ts';
import { Sparkline } from '../components/sparkline.ts';
import { nowMs } from '../components/time.ts';
import { buildHref } from '../navigation/route.ts';

export interface SummaryProps {
  readonly overview: Overview | undefined;
  /** Search results: waiting tasks, oldest first; and tasks of the last hour. */
  readonly waiting: SearchReply | undefined;
  readonly hour: SearchReply | undefined;
}

/** Rates are averaged over this many minutes, including the current one. */
const RATE_MINUTES = 5;
const formatSeconds = (value: number | null | undefined) =>
  typeof value === 'number' ? formatDuration(value * 1000) : '–';

export function Summary({ overview, waiting, hour }: SummaryProps): VNode {
  const { minutes = [], agents = {}, resources } = overview ?? {};
  const counter = (
    number: number | undefined,
    caption: string,
    href: string,
    note: Content,
    spark?: VNode,
  ) =>
    html`<a href=${href}><b>${number === undefined ? '–' : formatNumber(number)}</b><span>${caption}</span>${overview && spark}<small>${note || '\u00a0'}</small></a>`;
  const tasks = (q: string) => buildHref('tasks', '', { q });
  const spark = (
    label: string,
    of: (minute: Minute) => number | null,
    format: (value: number) => string,
    top?: number,
  ) => html`<${Sparkline} label=${label} values=${minutes.map(of)} format=${format} top=${top} />`;
  const rate = (outcome: 'failed' | 'finished') => {
    const last = minutes.slice(-RATE_MINUTES);
    const sum = last.reduce((all, minute) => all + minute[outcome], 0);
    if (sum === 0) return overview && 'none recently';
    const perMinute = sum / Math.max(1, (nowMs.peek() - last[0]!.atMs) / 60_000);
    return `${formatNumber(Number(perMinute.toFixed(perMinute < 10 ? 1 : 0)))} per minute`;
  };
  const lentCpus = resources?.lending?.lent.cpus ?? 0;
  const oldest = waiting?.rows[0];
  const all = Object.values(agents).reduce((sum, number) => sum + number, 0);
  const others = Object.entries(agents).filter(([state]) => state !== 'active');
  return html`<section class="panel summary" aria-label="Summary of tasks and agents">
    ${counter(
      waiting?.counts.running,
      'running',
      tasks('state:running'),
      resources?.total.cpus &&
        `${formatPercent((resources.allocated.cpus ?? 0) / resources.total.cpus)} of CPUs allocated${lentCpus > 0 ? `, ${formatPercent(lentCpus / resources.total.cpus)} lent` : ''}`,
      spark('CPUs allocated', (minute) => minute.resourceAllocationRatio.cpus, formatPercent, 1),
    )}
    ${counter(
      waiting?.counts.waiting,
      'waiting',
      tasks('state:waiting'),
      oldest &&
        'submittedAtMs' in oldest &&
        `longest wait ${formatDuration(nowMs.value - oldest.submittedAtMs)}`,
      spark('Scheduling delay', (minute) => minute.taskSchedulingDelay.secondsMean, formatSeconds),
    )}
    ${counter(
      hour?.counts.failed,
      'failed, last hour',
      tasks('state:failed since:1h'),
      rate('failed'),
      spark('Failed per minute', (minute) => minute.failed, formatNumber),
    )}
    ${counter(
      hour?.counts.finished,
      'finished, last hour',
      tasks('state:finished since:1h'),
      rate('finished'),
      spark('Finished per minute', (minute) => minute.finished, formatNumber),
    )}
    ${counter(
      overview && (agents.active ?? 0),
      overview === undefined ? 'agents active' : `of ${pluralize(all, 'agent')} active`,
      buildHref('agents'),
      others.map(([state, number]) => formatAgentCount(state as AgentState, number)).join(', '),
    )}
  </section>`;
}

type Metric = readonly [
  label: string,
  abbreviation: string,
  of: (ratios: Ratios) => number | null,
  /** By default, the value is a share. */
  format?: (value: number | null) => string,
];
/** These two are shown only if cpus were lent in the last hour. */
const cpusLent: Metric = [
  'CPUs lent',
  'beside RAR',
  (ratios) => ratios.resourceLentRatio?.cpus ?? null,
];
const cpusUsedRevocably: Metric = [
  'Lent CPUs used',
  'in RU',
  (ratios) => ratios.revocableUtilization?.cpus ?? null,
];
/** Shown only if there were any in the last hour. */
const neverStarted: Metric = [
  'Never started',
  'not in TSR',
  (ratios) => ratios.tasksNeverStarted ?? null,
  (count) => formatNumber(count ?? 0),
];
const metrics: readonly Metric[] = [
  ['CPUs allocated', 'RAR', (ratios) => ratios.resourceAllocationRatio.cpus],
  cpusLent,
  ['Memory allocated', 'RAR', (ratios) => ratios.resourceAllocationRatio.mem],
  ['CPUs used', 'RU', (ratios) => ratios.resourceUtilization.cpus],
  cpusUsedRevocably,
  ['Memory used', 'RU', (ratios) => ratios.resourceUtilization.mem],
  ['Scheduling delay', 'TSD', (ratios) => ratios.taskSchedulingDelay.secondsMean, formatSeconds],
  ['Share of time running', 'TSD', (ratios) => ratios.taskSchedulingDelay.ratio],
  ['Success rate', 'TSR', (ratios) => ratios.taskSuccessRate],
  neverStarted,
];

export function MetricsPanel({ minutes }: { minutes: readonly Minute[] | undefined }): VNode {
  const result = useRequest('metrics.get', {}, { everyMs: 5_000 });
  const row = ([label, abbreviation, of, format = formatPercent]: Metric) => {
    return html`<tr>
      <th scope="row" class="wraps">${label} <small>${abbreviation}</small></th>
      <td class="curve">${minutes && html`<${Sparkline} label=${label} values=${minutes.map(of)} format=${format} top=${format === formatPercent ? 1 : undefined} />`}</td>
      <td class="right">${format(of(result.value!.lastMinute))}</td>
      <td class="right">${format(of(result.value!.lastHour))}</td>
    </tr>`;
  };
  const hasLent = [result.value, result.value?.lastHour].some(
    (one) => one?.resourceLentRatio?.cpus,
  );
  const shown = metrics
    .filter((one) => hasLent || (one !== cpusLent && one !== cpusUsedRevocably))
    .filter((one) => one !== neverStarted || result.value?.lastHour.tasksNeverStarted);
  return html`<${Panel} title="Metrics" note="averages" result=${result}>
    ${
      result.value &&
      html`<table>
        <thead><tr><th><span class="visually-hidden">Metric</span></th><th>Last hour</th><th class="right">1 min</th><th class="right">1 h</th></tr></thead>
        <tbody>${shown.map(row)}</tbody>
      </table>`
    }
  <//>`;
}
