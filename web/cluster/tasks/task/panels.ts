/**
 * The smaller panels of the task view: attempts, resources, dependencies, array elements and the
 * equivalent command.
 */

import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { getAgentName } from '../../../../protocol/agents/agent-ids.ts';
import { formatDuration } from '../../../../protocol/core/format.ts';
import { groupOfState, stateGroups } from '../../../../protocol/tasks/task-groups.ts';
import type { SearchReply, TaskRow } from '../../../../protocol/tasks/task-search.ts';
import {
  agentLossReasons,
  isFinal,
  type TaskState,
} from '../../../../protocol/tasks/task-states.ts';
import type { AttemptView, TaskView } from '../../../../protocol/tasks/task-views.ts';
import { replaceIds } from '../../../../protocol/tasks/text/abbreviate.ts';
import { formatExit, formatRequeue } from '../../../../protocol/tasks/text/format-result.ts';
import { type Content, html } from '../../../ui/html.ts';
import { session } from '../../api/connection.ts';
import { useRequest } from '../../api/use-request.ts';
import { ButtonGroup } from '../../components/button-group.ts';
import { Command } from '../../components/command.ts';
import {
  formatAmount,
  formatGpuUsage,
  formatNumber,
  formatPart,
  pluralize,
} from '../../components/format.ts';
import { Panel } from '../../components/panel.ts';
import { StatusIcon } from '../../components/status-icon.ts';
import { Clock, nowMs, Since } from '../../components/time.ts';
import { buildHref } from '../../navigation/route.ts';
import {
  describeConstraint,
  formatCallCommand,
  formatNatsRequest,
  formatSubmitCommand,
  stripDefaults,
} from '../copy-as-command.ts';
import {
  formatTaskName,
  iconsByGroup,
  ProgressBar,
  ProgressText,
  StateIcon,
  StateLabel,
  TaskNumber,
  TaskStatus,
} from '../states.ts';

type Props = { readonly task: TaskView };

const ROWS_SHOWN = 12;
/** In a shorter attempt, process startup would dominate the mean CPU usage. */
const MEASURED_MS = 1_000;
/** A search accepts only a limited number of ids. */
const DEPENDENCIES_SHOWN = 100;

export function Attempts({ task }: Props): VNode {
  const { attempts, attempt, earlierAttempts = [], request } = task;
  const rows = [...earlierAttempts, attempt!].reverse().map((one, age) => {
    const { agentId, stagedAtMs, startedAtMs = stagedAtMs, endedAtMs } = one;
    const { state, text } = getOutcome(task, one);
    const number = attempts - age;
    return html`<tr key=${number}>
      <th scope="row"><${StateIcon} state=${state} />
        <a class="link" href=${buildHref('task', task.taskId, { try: String(number) })}>Attempt ${number}</a></th>
      <td><a class="link" href=${buildHref('agents', agentId)}>${getAgentName(agentId)}</a></td>
      <td class="right"><${Clock} atMs=${startedAtMs} /></td>
      <td class="right">${endedAtMs === undefined ? html`<${Since} atMs=${startedAtMs} />` : formatDuration(endedAtMs - startedAtMs)}</td>
      <td class="outcome"><${StateLabel} state=${state} />${text && `: ${replaceIds(text, [])}`}${formatLoan(one)}</td>
    </tr>`;
  });
  return html`<${Panel} title="Attempts" note=${(request.retry?.attempts ?? 1) > 1 && `at most ${request.retry!.attempts}`} class="attempts">
    <table>
      <thead class="visually-hidden"><tr><th>Attempt</th><th>Agent</th><th>Started</th><th>Duration</th><th>Outcome</th></tr></thead>
      <tbody>${rows}</tbody>
    </table>
  <//>`;
}

function formatLoan({ revocable, promotedAtMs }: AttemptView): Content {
  if (promotedAtMs === undefined) return revocable && html` <small>revocable</small>`;
  return html` <small>revocable until <${Clock} atMs=${promotedAtMs} /></small>`;
}

/**
 * The outcome of an earlier attempt comes from the task's status history, as far as that is
 * retained.
 */
function getOutcome(task: TaskView, attempt: AttemptView): { state: TaskState; text?: string } {
  // A task that waits for its retry still has its last attempt, but no longer that one's state.
  const isLast = attempt === task.attempt && groupOfState[task.state] !== 'waiting';
  if (isLast && (!isFinal(task.state) || task.state === 'TASK_FINISHED'))
    return { state: task.state };
  const { requeue } = attempt;
  if (requeue !== undefined) {
    const state = agentLossReasons.includes(requeue.reason!) ? 'TASK_LOST' : 'TASK_KILLED';
    return { state, text: `requeued, ${formatRequeue(requeue)}` };
  }
  const entry = task.history.findLast(({ attemptId }) => attemptId === attempt.attemptId);
  const end = isLast ? task : { ...entry, exitCode: attempt.exitCode, signal: attempt.signal };
  const wasEnded = end.reason === 'REASON_REQUEUED' || end.reason === 'REASON_CONTAINER_PREEMPTED';
  const state = isLast ? task.state : wasEnded ? 'TASK_KILLED' : 'TASK_FAILED';
  return { state, text: (wasEnded ? end.message : undefined) ?? formatExit(end) ?? end.message };
}

export function ResourceUsage({ task }: Props): VNode {
  const { taskId, request, attempt, array, state } = task;
  const isRunning = state === 'TASK_RUNNING' && array === undefined;
  const { value: stats } = useRequest('task.stats', isRunning ? { taskId } : undefined);
  // A rank has no `used` before its first sample, and while its agent is unreachable.
  const samples = isRunning ? (stats?.tasks.flatMap(({ used }) => used ?? []) ?? []) : [];
  const { startedAtMs, endedAtMs, used, resources: allocated } = attempt ?? {};
  const wallMs = startedAtMs && (endedAtMs ?? nowMs.value) - startedAtMs;
  const sum = (field: 'cpus' | 'memMiB') =>
    samples.length === 0
      ? undefined
      : samples.reduce((all, sample) => all + (sample[field] ?? 0), 0);
  const { cpus, mem, ...others } = request.resources;
  const meanCpus =
    used && wallMs && wallMs >= MEASURED_MS ? used.cpuSeconds / (wallMs / 1000) : undefined;
  const renderResource = (
    title: string,
    name: string,
    requested: number | undefined,
    usage: number | undefined,
  ) => {
    const text =
      requested && usage !== undefined
        ? formatPart(name, usage, requested)
        : requested
          ? `${formatAmount(name, requested)}${attempt ? ' allocated; usage not measured' : ''}`
          : 'default share of the host, no limit';
    return html`<dt>${title}</dt><dd>${requested !== undefined && requested > 0 && usage !== undefined && html`<${Meter} ratio=${usage / requested} />`}${text}</dd>`;
  };
  const gpuUsage = samples.map(formatGpuUsage).filter(Boolean).join('; ');
  const limitMs = request.timeoutSeconds && request.timeoutSeconds * 1000;
  const rest = Object.entries(others).filter(([, number]) => number > 0);
  const rules = request.constraints.map(describeConstraint).filter(Boolean);
  const note = isRunning ? 'now' : used && `mean CPU and peak memory of attempt ${task.attempts}`;
  return html`<${Panel} title=${attempt ? 'Resource usage' : 'Requested resources'} note=${array ? 'per element' : note} class="usage">
    <dl class="properties pad">
      ${renderResource('CPUs', 'cpus', allocated?.cpus ?? cpus ?? 1, sum('cpus') ?? meanCpus)}
      ${renderResource('Memory', 'mem', allocated?.mem || mem, sum('memMiB') ?? (array?.used ?? used)?.memMiB)}
      ${gpuUsage && html`<dt>GPUs</dt><dd>${gpuUsage}</dd>`}
      ${
        limitMs !== undefined &&
        html`<dt>Time</dt><dd>${
          wallMs === undefined
            ? `${formatDuration(limitMs)} at most`
            : html`<${Meter} ratio=${wallMs / limitMs} />${formatDuration(wallMs)} of ${formatDuration(limitMs)}`
        }</dd>`
      }
      ${rest.length > 0 && html`<dt>Other</dt><dd>${rest.map(([name, number]) => formatAmount(name, number)).join(', ')}</dd>`}
      ${request.gang && html`<dt>Ranks</dt><dd>${request.gang.ranks}, started together</dd>`}
      ${rules.length > 0 && html`<dt>Constraints</dt><dd><code>${rules.join('  ')}</code></dd>`}
    </dl>
  <//>`;
}

function Meter({ ratio }: { ratio: number }): VNode {
  return html`<span class="share" aria-hidden="true" style=${{ '--share': Math.min(100, ratio * 100) }}></span>`;
}

function TaskSummaries({
  rows,
  note,
}: {
  rows: SearchReply['rows'];
  note?: (row: TaskRow) => Content;
}): VNode {
  return html`<ul class="task-summaries">${rows.map(
    (row) =>
      !('pruned' in row) &&
      html`<li key=${row.taskId}>
        <span class="name"><${StateIcon} state=${row.state} />
          <a class="link" href=${buildHref('task', row.taskId)}><${TaskNumber} task=${row} />${formatTaskName(row)}</a>${note?.(row)}</span>
        <span class="status"><${TaskStatus} row=${row} /></span>
      </li>`,
  )}</ul>`;
}

export function Dependencies({ task }: Props): VNode {
  const all = task.request.dependsOn.map((one) =>
    typeof one === 'string' ? { taskId: one, when: 'finished', elements: undefined } : one,
  );
  const named = all.slice(0, DEPENDENCIES_SHOWN);
  const search = `id:${named.map(({ taskId }) => taskId).join()}`;
  const result = useRequest(
    'task.search',
    { search, sort: 'state', limit: ROWS_SHOWN },
    { everyMs: isFinal(task.state) ? 0 : 3_000 },
  );
  const { rows = [], rowCount = 0 } = result.value ?? {};
  const note = ({ taskId }: TaskRow) => {
    const { when, elements } = named.find((one) => one.taskId === taskId) ?? {};
    const end = when === 'failed' ? 'to fail' : when === 'ended' ? 'to end' : '';
    const which = elements === 'same' ? 'element by element' : elements && `elements ${elements}`;
    return (end || which) && html`<small>${[which, end].filter(Boolean).join(', ')}</small>`;
  };
  const link = html`<a class="link" href=${buildHref('tasks', '', { q: search })}>View all</a>`;
  return html`<${Panel} title="Depends on" note=${pluralize(all.length, 'task')} result=${result} side=${rowCount > ROWS_SHOWN && link}>
    <${TaskSummaries} rows=${rows} note=${note} />
    ${result.value && rowCount === 0 && html`<p class="pad small">These tasks have been pruned from the history.</p>`}
  <//>`;
}

export function Elements({ task }: Props): VNode {
  const { taskId, array, request } = task;
  const atOnce = array!.waiting > 0 ? request.array!.atOnce : undefined;
  const maxFails = array!.waiting + array!.running > 0 ? request.array!.maxFails : undefined;
  const search = `id:${taskId}`;
  const result = useRequest(
    'task.search',
    { search, open: [taskId], offset: 1, limit: ROWS_SHOWN },
    { everyMs: 3_000 },
  );
  const { rows = [], counts } = result.value ?? {};
  const buildListHref = (text: string) => buildHref('tasks', '', { q: text, open: taskId });
  const side = html`<a class="link" href=${buildListHref(search)}>View all</a>`;
  return html`<${Panel} title="Elements" note=${formatNumber(array!.elements)} side=${side} result=${result} class="elements">
    <div class="pad">
      <${ProgressBar} array=${array} />
      <p class="cause"><${ProgressText} array=${array} />.</p>
      ${atOnce !== undefined && html`<p>At most ${formatNumber(atOnce)} run at a time.</p>`}
      ${maxFails !== undefined && html`<p>The array stops when more than ${formatNumber(maxFails)} have failed.</p>`}
      <p class="by-state">${stateGroups
        .filter((group) => counts?.[group])
        .map(
          (group) => html`<a href=${buildListHref(`state:${group} ${search}`)}>
            <${StatusIcon} kind=${iconsByGroup[group]} /> ${formatNumber(counts![group])} ${group}</a>`,
        )}</p>
    </div>
    <${TaskSummaries} rows=${rows} />
    <footer>Each element has its own output, attempts and files.</footer>
  <//>`;
}

export function CopyAsCommand({ task }: Props): VNode {
  const [form, setForm] = useState('command');
  const request = stripDefaults(task.request);
  const isCall = request.function !== undefined;
  const { text, omitted } = isCall ? formatCallCommand(request) : formatSubmitCommand(request);
  const { variables = [], secrets = [], files = [] } = task.payload ?? {};
  const payloadCounts = Object.entries({ variable: variables, secret: secrets, file: files })
    .filter(([, all]) => all.length > 0)
    .map(([noun, all]) => pluralize(all.length, noun));
  const choices = [
    ['command', 'Command'],
    ['nats', 'NATS'],
  ];
  const side = html`<${ButtonGroup} label="Format" choices=${choices} value=${form} choose=${setForm} />`;
  return html`<${Panel} title="Copy as command" side=${side} class="copy-as">
    <div class="pad"><${Command} text=${form === 'nats' ? formatNatsRequest(request, session.value!) : text} /></div>
    <footer>
      ${form === 'command' && omitted.length > 0 && html`<span>Only the NATS request has ${omitted.join(', ')}.</span>`}
      ${payloadCounts.length > 0 && html`<span>Not included: ${payloadCounts.join(', ')}, stored encrypted. Only Retry reuses them.</span>`}
      ${!isCall && html`<a class="link" href=${buildHref('submit', '', { from: task.taskId })}>Submit a copy</a>`}
    </footer>
  <//>`;
}
