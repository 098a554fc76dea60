/** The smaller panels of a task: its tries, what it asked for and used, what it depends on, its elements, its request. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { agentNameOf } from '../../../../protocol/agents/agent-ids.ts';
import type { AttemptView, TaskReplies, TaskView } from '../../../../protocol/tasks/task-api.ts';
import { groupOfState, stateGroups } from '../../../../protocol/tasks/task-groups.ts';
import type { SearchReply, TaskLine } from '../../../../protocol/tasks/task-search.ts';
import { isFinal, type TaskState } from '../../../../protocol/tasks/task-states.ts';
import { endInWords } from '../../../../protocol/tasks/text/end-words.ts';
import { type Content, html } from '../../../view/html.ts';
import { hrefOf } from '../../frame/address.ts';
import { session } from '../../link/link.ts';
import { useAsked } from '../../link/use-asked.ts';
import { Command } from '../../parts/command.ts';
import { Mark } from '../../parts/mark.ts';
import { Panel } from '../../parts/panel.ts';
import { Clock, nowMs, Since } from '../../parts/time.ts';
import { amount, count, duration, partOf, plural } from '../../parts/words.ts';
import { commandOf, natsRequestOf, rulesOf, shortened } from '../same-as.ts';
import {
  Doing,
  markOfGroup,
  ProgressBar,
  ProgressWords,
  StateMark,
  titleOf,
  Verb,
} from '../states.ts';
import { Switches } from '../switches.ts';

type Props = { readonly task: TaskView };

const LINES_SHOWN = 12;
/** Of a shorter try the start of its processes would be told as its use. */
const MEASURED_MS = 1_000;
/** The first of them; a search names no more. */
const DEPENDENCIES_SHOWN = 100;

export function Tries({ task }: Props): VNode {
  const { attempts, attempt, earlierAttempts = [], request } = task;
  const rows = [...earlierAttempts, attempt!].reverse().map((one, back) => {
    const { agentId, stagedAtMs, startedAtMs = stagedAtMs, endedAtMs } = one;
    const { state, words } = outcomeOf(task, one);
    const number = attempts - back;
    return html`<tr key=${number}>
      <th scope="row"><${StateMark} state=${state} />
        <a class="link" href=${hrefOf('task', task.taskId, { try: String(number) })}>Try ${number}</a></th>
      <td><a class="link" href=${hrefOf('agents', agentId)}>${agentNameOf(agentId)}</a></td>
      <td class="right"><${Clock} atMs=${startedAtMs} /></td>
      <td class="right">${endedAtMs === undefined ? html`<${Since} atMs=${startedAtMs} />` : duration(endedAtMs - startedAtMs)}</td>
      <td class="outcome"><${Verb} state=${state} />${words && `: ${words}`}</td>
    </tr>`;
  });
  return html`<${Panel} title="Tries" note=${request.retry && `${request.retry.attempts} at most`} class="tries">
    <table>
      <thead class="unseen"><tr><th>Try</th><th>Agent</th><th>Started</th><th>Took</th><th>Outcome</th></tr></thead>
      <tbody>${rows}</tbody>
    </table>
  <//>`;
}

/** Of a try that was followed by another, the history tells why, as long as it reaches back. */
function outcomeOf(task: TaskView, attempt: AttemptView): { state: TaskState; words?: string } {
  const isLast = attempt === task.attempt && groupOfState[task.state] !== 'waiting';
  if (isLast && (!isFinal(task.state) || task.state === 'TASK_FINISHED'))
    return { state: task.state };
  const entry = task.history.findLast(({ attemptId }) => attemptId === attempt.attemptId);
  const end = isLast ? task : { ...entry, exitCode: attempt.exitCode, signal: attempt.signal };
  const wasEnded = end.reason === 'REASON_REQUEUED' || end.reason === 'REASON_CONTAINER_PREEMPTED';
  const state = isLast ? task.state : wasEnded ? 'TASK_KILLED' : 'TASK_FAILED';
  return { state, words: (wasEnded ? end.message : undefined) ?? endInWords(end) ?? end.message };
}

export function Use({ task }: Props): VNode {
  const { taskId, request, attempt, array, state } = task;
  const isRunning = state === 'TASK_RUNNING' && array === undefined;
  const { value: stats } = useAsked<TaskReplies['stats']>(
    'task.stats',
    isRunning ? { taskId } : undefined,
  );
  const looks = isRunning ? (stats?.tasks.flatMap(({ used }) => used ?? []) ?? []) : [];
  const { startedAtMs, endedAtMs, used, resources: booked } = attempt ?? {};
  const wallMs = startedAtMs && (endedAtMs ?? nowMs.value) - startedAtMs;
  const sum = (field: 'cpus' | 'memMiB') =>
    looks.length === 0 ? undefined : looks.reduce((all, look) => all + (look[field] ?? 0), 0);
  const { cpus, mem, ...others } = request.resources;
  const meanCpus =
    used && wallMs && wallMs >= MEASURED_MS ? used.cpuSeconds / (wallMs / 1000) : undefined;
  const row = (
    title: string,
    name: string,
    asked: number | undefined,
    taken: number | undefined,
  ) => {
    const words =
      asked && taken !== undefined
        ? partOf(name, taken, asked)
        : asked
          ? amount(name, asked)
          : 'its part of the machine, and no limit';
    return html`<dt>${title}</dt><dd>${asked !== undefined && asked > 0 && taken !== undefined && html`<${Meter} ratio=${taken / asked} />`}${words}</dd>`;
  };
  const limitMs = request.timeoutSeconds && request.timeoutSeconds * 1000;
  const rest = Object.entries(others).filter(([, number]) => number > 0);
  const rules = request.constraints.flatMap(rulesOf);
  const note = isRunning ? 'now' : used && `mean of cpus and most memory, in try ${task.attempts}`;
  return html`<${Panel} title=${attempt ? 'Asked for and used' : 'Asks for'} note=${array ? 'each element' : note} class="use">
    <dl class="facts pad">
      ${row('Cpus', 'cpus', booked?.cpus ?? cpus ?? 1, sum('cpus') ?? meanCpus)}
      ${row('Memory', 'mem', booked?.mem || mem, sum('memMiB') ?? (array?.used ?? used)?.memMiB)}
      ${
        limitMs !== undefined &&
        html`<dt>Time</dt><dd>${
          wallMs === undefined
            ? `${duration(limitMs)} at most`
            : html`<${Meter} ratio=${wallMs / limitMs} />${duration(wallMs)} of ${duration(limitMs)}`
        }</dd>`
      }
      ${rest.length > 0 && html`<dt>And</dt><dd>${rest.map(([name, number]) => amount(name, number)).join(', ')}</dd>`}
      ${request.gang && html`<dt>Parts</dt><dd>${request.gang.parts}, which start together</dd>`}
      ${rules.length > 0 && html`<dt>Where</dt><dd><code>${rules.join('  ')}</code></dd>`}
    </dl>
  <//>`;
}

function Meter({ ratio }: { ratio: number }): VNode {
  return html`<span class="share" aria-hidden="true" style=${{ '--has': Math.min(100, ratio * 100) }}></span>`;
}

function ShortLines({
  lines,
  note,
}: {
  lines: SearchReply['lines'];
  note?: (line: TaskLine) => Content;
}): VNode {
  return html`<ul class="short-lines">${lines.map(
    (line) =>
      !('forgotten' in line) &&
      html`<li key=${line.taskId}>
        <span class="name"><${StateMark} state=${line.state} />
          <a class="link" href=${hrefOf('task', line.taskId)}>${titleOf(line)}</a>${note?.(line)}</span>
        <span class="what"><${Doing} line=${line} /></span>
      </li>`,
  )}</ul>`;
}

export function Dependencies({ task }: Props): VNode {
  const all = task.request.dependsOn.map((one) =>
    typeof one === 'string' ? { taskId: one, when: 'finished', elements: undefined } : one,
  );
  const named = all.slice(0, DEPENDENCIES_SHOWN);
  const search = `id:${named.map(({ taskId }) => taskId).join()}`;
  const asked = useAsked<SearchReply>(
    'task.search',
    { search, sort: 'state', limit: LINES_SHOWN },
    { everyMs: isFinal(task.state) ? 0 : 3_000 },
  );
  const { lines = [], lineCount = 0 } = asked.value ?? {};
  const note = ({ taskId }: TaskLine) => {
    const { when, elements } = named.find((one) => one.taskId === taskId) ?? {};
    const end = when === 'failed' ? 'to fail' : when === 'ended' ? 'to end' : '';
    const which = elements === 'same' ? 'element by element' : elements && `elements ${elements}`;
    return (end || which) && html`<small>${[which, end].filter(Boolean).join(', ')}</small>`;
  };
  const link = html`<a class="link" href=${hrefOf('tasks', '', { q: search })}>As a list</a>`;
  return html`<${Panel} title="Depends on" note=${plural(all.length, 'task')} asked=${asked} side=${lineCount > LINES_SHOWN && link}>
    <${ShortLines} lines=${lines} note=${note} />
    ${asked.value && lineCount === 0 && html`<p class="pad small">They are no longer kept.</p>`}
  <//>`;
}

export function Elements({ task }: Props): VNode {
  const { taskId, array, request } = task;
  const atOnce = array!.waiting > 0 ? request.array!.atOnce : undefined;
  const search = `id:${taskId}`;
  const asked = useAsked<SearchReply>(
    'task.search',
    { search, open: [taskId], offset: 1, limit: LINES_SHOWN },
    { everyMs: 3_000 },
  );
  const { lines = [], counts } = asked.value ?? {};
  const hrefFor = (words: string) => hrefOf('tasks', '', { q: words, open: taskId });
  const side = html`<a class="link" href=${hrefFor(search)}>All as a list</a>`;
  return html`<${Panel} title="Elements" note=${count(array!.elements)} side=${side} asked=${asked} class="elements">
    <div class="pad">
      <${ProgressBar} array=${array} />
      <p class="cause"><${ProgressWords} array=${array} />.</p>
      ${atOnce !== undefined && html`<p>It runs ${count(atOnce)} at a time.</p>`}
      <p class="by-state">${stateGroups
        .filter((group) => counts?.[group])
        .map(
          (group) => html`<a href=${hrefFor(`state:${group} ${search}`)}>
            <${Mark} kind=${markOfGroup[group]} /> ${count(counts![group])} ${group}</a>`,
        )}</p>
    </div>
    <${ShortLines} lines=${lines} />
    <footer>Each element has its own output, tries and files.</footer>
  <//>`;
}

export function SameAs({ task }: Props): VNode {
  const [form, setForm] = useState('command');
  const request = shortened(task.request);
  const { text, leftOut } = commandOf(request);
  const { variables = [], secrets = [], files = [] } = task.brought ?? {};
  const brought = Object.entries({ variable: variables, secret: secrets, file: files })
    .filter(([, all]) => all.length > 0)
    .map(([noun, all]) => plural(all.length, noun));
  const choices = [
    ['command', 'Command'],
    ['nats', 'NATS'],
  ];
  const side = html`<${Switches} label="Form" choices=${choices} value=${form} choose=${setForm} />`;
  return html`<${Panel} title="Same as" side=${side} class="same-as">
    <div class="pad"><${Command} text=${form === 'nats' ? natsRequestOf(request, session.value!) : text} /></div>
    <footer>
      ${form === 'command' && leftOut.length > 0 && html`<span>Only the NATS request has ${leftOut.join(', ')}.</span>`}
      ${brought.length > 0 && html`<span>It also brought ${brought.join(', ')}, sealed: only Try again has them.</span>`}
      <a class="link" href=${hrefOf('submit', '', { from: task.taskId })}>Submit one like it</a>
    </footer>
  <//>`;
}
