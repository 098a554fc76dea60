/** The view of one task: why it is where it is, what it writes, and what can be done with it. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { agentNameOf } from '../../../../protocol/agents/agent-ids.ts';
import type { ExplainReply, TaskView } from '../../../../protocol/tasks/task-api.ts';
import { groupOfState } from '../../../../protocol/tasks/task-groups.ts';
import { isFinal } from '../../../../protocol/tasks/task-states.ts';
import { howItEnded } from '../../../../protocol/tasks/text/end-words.ts';
import { type Content, html } from '../../../view/html.ts';
import { address, hrefOf } from '../../frame/address.ts';
import { ask } from '../../link/link.ts';
import type { Refusal } from '../../link/refusal.ts';
import { useLoaded } from '../../link/use-asked.ts';
import { Panel } from '../../parts/panel.ts';
import { Clock, Since } from '../../parts/time.ts';
import { asSentence, Why } from '../explanation.ts';
import { StateMark, titleOf, Verb } from '../states.ts';
import { Change } from './change.ts';
import { Deeds } from './deeds.ts';
import { Files, ShownFile, useDirectory } from './files.ts';
import { numberIn, Output } from './output.ts';
import { Dependencies, Elements, SameAs, Tries, Use } from './panels.ts';

interface Known {
  readonly task: TaskView;
  /** Of one that waits, or of which nothing is heard. */
  readonly explanation?: ExplainReply;
}

async function load(taskId: string): Promise<Known> {
  const task = await ask<TaskView>('task.get', { taskId });
  const { state, array } = task;
  const waits = groupOfState[state] === 'waiting' || (array?.waiting ?? 0) > 0;
  if (isFinal(state) || !(waits || state === 'TASK_UNREACHABLE')) return { task };
  const explanation = await ask<ExplainReply>('task.explain', { taskId });
  // Of an array that only waits for its own elements, their panel says all.
  return explanation.waitingFor === 'end' ? { task } : { task, explanation };
}

export function Task(): VNode {
  const { id } = address.value;
  const [isOver, setOver] = useState(false);
  const { value, error } = useLoaded(id, () => load(id), { everyMs: isOver ? 0 : 1_000 });
  useEffect(() => setOver(value !== undefined && isFinal(value.task.state)), [value]);
  return value === undefined
    ? html`<${Unknown} id=${id} error=${error} />`
    : html`<${Found} ...${value} />`;
}

function Unknown({ id, error }: { id: string; error: Refusal | undefined }): VNode {
  return html`<section class="panel">${
    error === undefined
      ? html`<p class="empty loading">Loading …</p>`
      : html`<p class="empty">${error.code === 'BAD_REQUEST' ? `There is no task ${id}.` : asSentence(error.message)}${' '}
            <a href=${hrefOf('tasks', '', { q: id })}>Search for it</a></p>`
  }</section>`;
}

function Found({ task, explanation }: Known): VNode {
  const { array, attempt, request, owner } = task;
  const { query } = address.value;
  const rank = numberIn(query.rank, 0, (request.gang?.parts ?? 1) - 1) ?? 0;
  const directory = useDirectory(task, rank);
  const denied =
    task.withheld && `Only its owner ${owner}, managers of ${request.queue} and operators`;
  const hasRun = array === undefined && attempt !== undefined;
  const isOpen = hasRun && denied === undefined;
  const isHeld = array?.held === true || task.held === true;
  const why = task.state === 'TASK_UNREACHABLE' ? 'What is wrong' : 'Why it waits';
  return html`<header class="task-head">
      <${Title} task=${task} />
      <${Deeds} task=${task} isHeld=${isHeld} denied=${denied} />
    </header>
    <div class="columns task">
      <div class="column">
        ${
          explanation &&
          html`<${Panel} title=${why}>
          <${Why} reply=${explanation} />
          ${task.state !== 'TASK_UNREACHABLE' && !denied && html`<${Change} task=${task} />`}
        <//>`
        }
        <${End} task=${task} />
        ${array && html`<${Elements} task=${task} />`}
        ${isOpen && query.file && html`<${ShownFile} key=${query.file} directory=${directory} path=${query.file} />`}
        ${isOpen && html`<${Output} task=${task} rank=${rank} />`}
        ${
          !isOpen &&
          (denied || !array) &&
          html`<${Panel} title="Output"><p class="empty">${
            denied
              ? `${denied} see its command, output and files.`
              : isFinal(task.state)
                ? 'It never started, and has written nothing.'
                : 'It is shown here as soon as the task starts.'
          }</p><//>`
        }
      </div>
      <div class="column">
        ${hasRun && html`<${Tries} task=${task} />`}
        <${Use} task=${task} />
        ${request.dependsOn.length > 0 && html`<${Dependencies} task=${task} />`}
        ${isOpen && html`<${Files} task=${task} directory=${directory} />`}
        ${denied === undefined && html`<${SameAs} task=${task} />`}
      </div>
    </div>`;
}

function Title({ task }: { task: TaskView }): VNode {
  const { taskId, name, state, owner, number, request, attempt, history, endedAtMs } = task;
  const arrayId = task.array === undefined ? /^(.+)_\d+$/.exec(taskId)?.[1] : undefined;
  const retryOf = request.labels?.retryOf;
  const link = (view: string, id: string, words: string, query = {}) =>
    html`<a href=${hrefOf(view, id, query)}>${words}</a>`;
  const facts = [
    html`role ${link('roles', '', request.queue, { role: request.queue })}`,
    html`owner ${link('tasks', '', owner, { q: `owner:${owner}` })}`,
    html`submitted <${Clock} atMs=${task.submittedAtMs} />`,
    `number ${number}`,
    html`<code>${taskId}</code>`,
    arrayId && link('task', arrayId, 'its array'),
    retryOf && link('task', retryOf, 'the task that it repeats'),
  ];
  return html`<div>
    <div class="task-title">
      <h2>${titleOf({ name, taskId, arrayId })}</h2>
      <p><${StateMark} state=${state} /> <span role="status"><${Verb} state=${state} /></span>
        ${groupOfState[state] === 'running' && attempt && html` on ${link('agents', attempt.agentId, agentNameOf(attempt.agentId))}`}
        ${
          endedAtMs === undefined
            ? html`, <b><${Since} atMs=${history.at(-1)?.atMs ?? task.submittedAtMs} /></b> so far`
            : html` at <b><${Clock} atMs=${endedAtMs} /></b>`
        }
      </p>
    </div>
    <p class="task-facts">${facts.filter(Boolean).map((fact) => html`<span>${fact}</span>`)}</p>
  </div>`;
}

function End({ task }: { task: TaskView }): Content {
  const words = howItEnded(task);
  const { message } = task;
  return (
    words !== '' &&
    html`<${Panel} title="How it ended"><div class="pad why">
      <p class="cause">${asSentence(words)}</p>
      ${message && message !== words && html`<p>${asSentence(message)}</p>`}
    </div><//>`
  );
}
