/** The detail view of one task: status, scheduling explanation, output, files and actions. */

import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { getAgentName } from '../../../../protocol/agents/agent-ids.ts';
import { groupOfState } from '../../../../protocol/tasks/task-groups.ts';
import { isFinal } from '../../../../protocol/tasks/task-states.ts';
import type { ExplainReply, TaskView } from '../../../../protocol/tasks/task-views.ts';
import {
  listTaskIds,
  replaceIdsInExplanation,
} from '../../../../protocol/tasks/text/abbreviate.ts';
import { formatFailure } from '../../../../protocol/tasks/text/format-result.ts';
import { type Content, html } from '../../../ui/html.ts';
import { sendRequest } from '../../api/connection.ts';
import { usePolling } from '../../api/use-request.ts';
import { Panel } from '../../components/panel.ts';
import { Clock, Since } from '../../components/time.ts';
import { buildHref, route } from '../../navigation/route.ts';
import { renderApplicationLinks } from '../application.ts';
import { SchedulingExplanation, toSentence } from '../explanation.ts';
import { formatTaskName, isHeldArray, StateIcon, StateLabel, TaskNumber } from '../states.ts';
import { TaskActions } from './actions.ts';
import { CallData, CallSettings, RunLink } from './call.ts';
import { Change } from './change.ts';
import { Files, FileViewer, useDirectory } from './files.ts';
import { Output, parseInteger } from './output.ts';
import { Attempts, CopyAsCommand, Dependencies, Elements, ResourceUsage } from './panels.ts';

interface TaskDetails {
  readonly task: TaskView;
  /** Present for a waiting or unreachable task. */
  readonly explanation?: ExplainReply;
  readonly retriedAs?: string | undefined;
  readonly alreadyRetried?: number | undefined;
}

async function load(taskId: string): Promise<TaskDetails> {
  const task = await sendRequest('task.get', { taskId });
  const { state, array } = task;
  const waits = groupOfState[state] === 'waiting' || (array?.waiting ?? 0) > 0;
  if (!(isFinal(state) || waits || state === 'TASK_UNREACHABLE')) return { task };
  const explanation = await sendRequest('task.explain', { taskId });
  const { retriedAs, alreadyRetried } = explanation;
  if (isFinal(state)) return { task, retriedAs, alreadyRetried };
  // If an array only waits for its own elements, the Elements panel is explanation enough.
  if (explanation.waitingFor === 'end') return { task };
  const { summary, before, agents } = explanation;
  // We look up the tasks that the explanation mentions, to show their names. If that fails, for
  // example for a task that has been pruned, the text keeps its id.
  const named = await Promise.all(
    listTaskIds(JSON.stringify([summary, before, agents])).map((id) =>
      sendRequest('task.get', { taskId: id }).catch(() => undefined),
    ),
  );
  return { task, explanation: replaceIdsInExplanation(explanation, named) };
}

export function Task(): VNode {
  const { id } = route.value;
  const [hasEnded, setEnded] = useState(false);
  const result = usePolling(id, () => load(id), { everyMs: hasEnded ? 0 : 1_000 });
  const { value, error } = result;
  useEffect(() => setEnded(value !== undefined && isFinal(value.task.state)), [value]);
  if (value !== undefined) return html`<${LoadedTask} ...${value} />`;
  if (error === undefined || error.isTransient)
    return html`<${Panel} title=${`Task ${id}`} result=${result} />`;
  return html`<p class="panel empty">
    ${error.code === 'BAD_REQUEST' ? `Task ${id} does not exist.` : toSentence(error.message)}${' '}
    <a href=${buildHref('tasks', '', { q: id })}>Search for it</a>
  </p>`;
}

function LoadedTask({ task, explanation, retriedAs, alreadyRetried }: TaskDetails): VNode {
  const { array, attempt, request, owner } = task;
  const { query } = route.value;
  const rank = parseInteger(query.rank, 0, (request.gang?.ranks ?? 1) - 1) ?? 0;
  const directory = useDirectory(task, rank);
  const isCall = request.function !== undefined;
  // The master redacts another user's task, unless we are an operator or manage its role.
  const denied =
    task.redacted && `Only its owner ${owner}, managers of ${request.queue} and operators`;
  const hasRun = array === undefined && attempt !== undefined;
  const isOpen = hasRun && denied === undefined;
  const isHeld = array?.held === true || task.held === true;
  const explanationTitle = task.state === 'TASK_UNREACHABLE' ? 'Unreachable' : 'Scheduling';
  return html`<header class="task-head">
      <${Title} task=${task} />
      <${TaskActions} task=${task} isHeld=${isHeld} retriedAs=${retriedAs} alreadyRetried=${alreadyRetried} denied=${denied} />
    </header>
    ${isCall && html`<${RunLink} task=${task} />`}
    <div class="columns task">
      <div class="column">
        ${
          explanation &&
          html`<${Panel} title=${explanationTitle}>
          <${SchedulingExplanation} reply=${explanation} />
          ${task.state !== 'TASK_UNREACHABLE' && !denied && !isCall && html`<${Change} task=${task} />`}
        <//>`
        }
        ${!(isCall && attempt?.error && task.state === 'TASK_FAILED') && html`<${Result} task=${task} />`}
        ${isCall && html`<${CallData} task=${task} />`}
        ${array && html`<${Elements} task=${task} />`}
        ${isOpen && !isCall && query.file && html`<${FileViewer} key=${`${rank} ${query.file}`} task=${task} directory=${directory} path=${query.file} />`}
        ${isOpen && html`<${Output} task=${task} rank=${rank} />`}
        ${
          !isOpen &&
          (denied || !array) &&
          html`<${Panel} title="Output"><p class="empty">${
            denied
              ? `${denied} can see its ${isCall ? 'input, result and output' : 'command, output and files'}.`
              : isFinal(task.state)
                ? 'The task never started, so it has no output.'
                : 'Output appears here when the task starts.'
          }</p><//>`
        }
      </div>
      <div class="column">
        ${hasRun && html`<${Attempts} task=${task} />`}
        <${isCall ? CallSettings : ResourceUsage} task=${task} />
        ${request.dependsOn.length > 0 && html`<${Dependencies} task=${task} />`}
        ${isOpen && !isCall && html`<${Files} task=${task} directory=${directory} />`}
        ${denied === undefined && html`<${CopyAsCommand} task=${task} />`}
      </div>
    </div>`;
}

function Title({ task }: { task: TaskView }): VNode {
  const { taskId, name, state, owner, request, attempt, history, endedAtMs } = task;
  const arrayId = task.array === undefined ? /^(.+)_\d+$/.exec(taskId)?.[1] : undefined;
  const isHeld = isHeldArray(task);
  const { retryOf, service, instance } = request.labels ?? {};
  const link = (view: string, id: string, text: string, query = {}) =>
    html`<a href=${buildHref(view, id, query)}>${text}</a>`;
  const properties = [
    html`role ${link('roles', '', request.queue, { role: request.queue })}`,
    html`owner ${link('tasks', '', owner, { q: `owner:${owner}` })}`,
    groupOfState[state] === 'running' &&
      attempt?.revocable &&
      'revocable: runs at idle priority on lent CPUs',
    html`submitted <${Clock} atMs=${task.submittedAtMs} />`,

    html`<code>${taskId}</code>`,
    service &&
      instance &&
      html`instance ${instance} of service ${link('services', service, service)}`,
    ...renderApplicationLinks(task),
    request.lease?.taskId && link('task', request.lease.taskId, 'holder of its lease'),
    arrayId && link('task', arrayId, 'parent array'),
    retryOf && link('task', retryOf, 'retry of an earlier task'),
  ];
  return html`<div>
    <div class="task-title">
      <h2><${TaskNumber} task=${task} />${formatTaskName({ name, taskId, arrayId })}</h2>
      <p><${StateIcon} state=${isHeld ? 'TASK_BLOCKED' : state} /> <span role="status">${isHeld ? 'held' : html`<${StateLabel} state=${state} />`}</span>
        ${groupOfState[state] === 'running' && attempt && html` on ${link('agents', attempt.agentId, getAgentName(attempt.agentId))}`}
        ${
          endedAtMs === undefined
            ? !isHeld &&
              html` for <b><${Since} atMs=${history.at(-1)?.atMs ?? task.submittedAtMs} /></b>`
            : html` at <b><${Clock} atMs=${endedAtMs} /></b>`
        }
      </p>
    </div>
    <p class="task-properties">${properties.filter(Boolean).map((property) => html`<span>${property}</span>`)}</p>
  </div>`;
}

function Result({ task }: { task: TaskView }): Content {
  const text = formatFailure(task);
  const { message } = task;
  return (
    text !== '' &&
    html`<${Panel} title="Result"><div class="pad explanation">
      <p class="cause">${toSentence(text)}</p>
      ${message && !text.includes(message) && html`<p>${toSentence(message)}</p>`}
    </div><//>`
  );
}
