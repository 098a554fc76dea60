/** The figures at the top of Now, and how well it goes. */
import type { VNode } from 'preact';
import type { AgentState } from '../../../protocol/agents/agent-api.ts';
import type { Metrics, Ratios } from '../../../protocol/cluster/cluster-api.ts';
import type { Minute, Overview } from '../../../protocol/cluster/overview-api.ts';
import type { SearchReply } from '../../../protocol/tasks/task-search.ts';
import { type Content, html } from '../../view/html.ts';
import { agentsThat } from '../agents/words.ts';
import { hrefOf } from '../frame/address.ts';
import { useAsked } from '../link/use-asked.ts';
import { Panel } from '../parts/panel.ts';
import { Spark } from '../parts/spark.ts';
import { nowMs } from '../parts/time.ts';
import { count, duration, percent, plural } from '../parts/words.ts';

export interface FiguresProps {
  readonly overview: Overview | undefined;
  /** Of the tasks that wait, the oldest first; and of the last hour. */
  readonly waiting: SearchReply | undefined;
  readonly hour: SearchReply | undefined;
}

/** Rates are of the last whole minutes, and the one that has begun. */
const RATE_MINUTES = 5;
const seconds = (value: number | null | undefined) =>
  typeof value === 'number' ? duration(value * 1000) : '–';

export function Figures({ overview, waiting, hour }: FiguresProps): VNode {
  const { minutes = [], agents = {}, fill } = overview ?? {};
  const figure = (
    number: number | undefined,
    words: string,
    href: string,
    note: Content,
    spark?: VNode,
  ) =>
    html`<a href=${href}><b>${number === undefined ? '–' : count(number)}</b><span>${words}</span>${overview && spark}<small>${note || '\u00a0'}</small></a>`;
  const tasks = (q: string) => hrefOf('tasks', '', { q });
  const spark = (
    label: string,
    of: (minute: Minute) => number | null,
    words: (value: number) => string,
    top?: number,
  ) => html`<${Spark} label=${label} values=${minutes.map(of)} words=${words} top=${top} />`;
  const rate = (outcome: 'failed' | 'finished') => {
    const last = minutes.slice(-RATE_MINUTES);
    const sum = last.reduce((all, minute) => all + minute[outcome], 0);
    if (sum === 0) return overview && 'none lately';
    const perMinute = sum / Math.max(1, (nowMs.peek() - last[0]!.atMs) / 60_000);
    return `${count(Number(perMinute.toFixed(perMinute < 10 ? 1 : 0)))} a minute, lately`;
  };
  const oldest = waiting?.lines[0];
  const all = Object.values(agents).reduce((sum, number) => sum + number, 0);
  const others = Object.entries(agents).filter(([state]) => state !== 'active');
  return html`<section class="panel figures" aria-label="Tasks and agents, with the last hour">
    ${figure(
      waiting?.counts.running,
      'run',
      tasks('state:running'),
      fill?.total.cpus &&
        `${percent((fill.held.cpus ?? 0) / fill.total.cpus)} of the cpus are given out`,
      spark('Cpus given out', (minute) => minute.resourceAllocationRatio.cpus, percent, 1),
    )}
    ${figure(
      waiting?.counts.waiting,
      'wait',
      tasks('state:waiting'),
      oldest &&
        'submittedAtMs' in oldest &&
        `the longest for ${duration(nowMs.value - oldest.submittedAtMs)}`,
      spark('Wait before the start', (minute) => minute.taskSchedulingDelay.secondsMean, seconds),
    )}
    ${figure(
      hour?.counts.failed,
      'failed this hour',
      tasks('state:failed since:1h'),
      rate('failed'),
      spark('Failed in a minute', (minute) => minute.failed, count),
    )}
    ${figure(
      hour?.counts.finished,
      'finished this hour',
      tasks('state:finished since:1h'),
      rate('finished'),
      spark('Finished in a minute', (minute) => minute.finished, count),
    )}
    ${figure(
      overview && (agents.active ?? 0),
      overview === undefined
        ? 'agents serve'
        : `of ${plural(all, 'agent')} ${agents.active === 1 ? 'serves' : 'serve'}`,
      hrefOf('agents'),
      others.map(([state, number]) => agentsThat(state as AgentState, number)).join(', '),
    )}
  </section>`;
}

type Measure = readonly [
  meaning: string,
  short: string,
  of: (ratios: Ratios) => number | null,
  isTime?: true,
];
const measures: readonly Measure[] = [
  ['Cpus given out', 'RAR', (ratios) => ratios.resourceAllocationRatio.cpus],
  ['Memory given out', 'RAR', (ratios) => ratios.resourceAllocationRatio.mem],
  ['Cpus used', 'RU', (ratios) => ratios.resourceUtilization.cpus],
  ['Memory used', 'RU', (ratios) => ratios.resourceUtilization.mem],
  ['Wait before the start', 'TSD', (ratios) => ratios.taskSchedulingDelay.secondsMean, true],
  ['Time spent running', 'TSD', (ratios) => ratios.taskSchedulingDelay.ratio],
  ['Succeeded', 'TSR', (ratios) => ratios.taskSuccessRate],
];

export function HowWell({ minutes }: { minutes: readonly Minute[] | undefined }): VNode {
  const asked = useAsked<Metrics>('metrics.get', {}, { everyMs: 5_000 });
  const row = ([meaning, short, of, isTime]: Measure) => {
    const words = isTime ? seconds : percent;
    return html`<tr>
      <th scope="row" class="wraps">${meaning} <small>${short}</small></th>
      <td class="curve">${minutes && html`<${Spark} label=${meaning} values=${minutes.map(of)} words=${words} top=${isTime ? undefined : 1} />`}</td>
      <td class="right">${words(of(asked.value!.lastMinute))}</td>
      <td class="right">${words(of(asked.value!.lastHour))}</td>
    </tr>`;
  };
  return html`<${Panel} title="How well it goes" note="on average" asked=${asked}>
    ${
      asked.value &&
      html`<table>
        <thead><tr><th><span class="unseen">What</span></th><th>The last hour</th><th class="right">Minute</th><th class="right">Hour</th></tr></thead>
        <tbody>${measures.map(row)}</tbody>
      </table>`
    }
  <//>`;
}
