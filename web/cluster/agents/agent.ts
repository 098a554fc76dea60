/** One agent: how it is, what runs there, and taking it out of use. */

import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { agentNameOf } from '../../../protocol/agents/agent-ids.ts';
import type { AgentLine, OverviewReplies } from '../../../protocol/cluster/overview-api.ts';
import type { TaskReplies } from '../../../protocol/tasks/task-api.ts';
import { type Content, html } from '../../view/html.ts';
import { hrefOf } from '../frame/address.ts';
import { rowKeys, useKeys } from '../frame/keys.ts';
import { ask } from '../link/link.ts';
import { onlyOperators } from '../link/rights.ts';
import { useAsked } from '../link/use-asked.ts';
import { Action } from '../parts/action.ts';
import { ChartLink } from '../parts/chart-link.ts';
import { Command } from '../parts/command.ts';
import { Mark } from '../parts/mark.ts';
import { Panel } from '../parts/panel.ts';
import { clock } from '../parts/time.ts';
import { count, mebibytes, plural, resourceName, resources } from '../parts/words.ts';
import { FillBar, fillWords } from './fill.ts';
import { agentStates } from './words.ts';

const TASKS_SHOWN = 200;
const patiences = [
  ['', 'let its tasks end'],
  ['3600', 'move its tasks in 1 h'],
  ['600', 'move its tasks in 10 m'],
  ['0', 'move its tasks now'],
] as const;

export function Agent({ agentId }: { agentId: string }): VNode {
  const asked = useAsked<OverviewReplies['search']>('cluster.search', { agentId });
  const line = asked.value?.agents[0];
  useKeys(rowKeys);
  if (line === undefined)
    return html`<${Panel} title=${agentId} asked=${asked}>
      ${asked.value && html`<p class="empty">The leading master knows no such agent: it has left, or was given up. <a href="#/agents">See all</a></p>`}
    <//>`;
  const { hostname, state, total, attributes, reserved = [] } = line;
  return html`<div class="columns">
    <div class="column">
      <${Panel} title=${agentNameOf(agentId)} note=${`on ${hostname}`} side=${html`<${ChartLink} of=${[`agent.${agentId}`]} />`}>
        <p class="pad verdict"><${Mark} kind=${agentStates[state][0]} /><span>It ${agentStates[state][1]}${stateWords(line)}</span></p>
        ${state !== 'gone' && html`<${Drain} line=${line} />`}
      <//>
      <${Running} agentId=${agentId} />
    </div>
    <div class="column">
      <${Panel} title="What it has">
        <dl class="facts">
          ${Object.keys(total).map(
            (name) =>
              html`<dt>${resourceName(name)}</dt><dd><${FillBar} fill=${line} name=${name} />${fillWords(line, name)}</dd>`,
          )}
          ${reserved.map((one) => html`<dt>reserved</dt><dd>${resources(one.resources)} for ${one.role}</dd>`)}
        </dl>
      <//>
      <${Panel} title="Attributes" note="what constraints can ask for">
        <dl class="facts">
          ${Object.entries({ id: agentId, hostname, ...attributes }).map(([name, value]) => html`<dt>${name}</dt><dd>${value}</dd>`)}
        </dl>
      <//>
    </div>
  </div>`;
}

/** What follows "It serves". */
export function stateWords({ state, attempts, drain, silence, ...line }: AgentLine): string {
  const since = (atMs?: number) => (atMs === undefined ? '' : ` since ${clock(atMs)}`);
  const tasks = plural(attempts, 'task');
  if (state === 'gone') return ` for good${since(line.goneSinceMs)}.`;
  if (state === 'drained') return `${since(drain!.sinceMs)}: nothing runs there, and nothing will.`;
  if (state === 'draining')
    return drain!.untilMs === undefined
      ? `${since(drain!.sinceMs)}: it gets nothing new, and waits for the end of ${tasks}.`
      : `${since(drain!.sinceMs)}: what is left of ${tasks} is moved at ${clock(drain!.untilMs)}.`;
  if (state !== 'unreachable') return `${since(line.registeredAtMs)}.`;
  if (silence?.untilMs === undefined) return `${since(silence?.sinceMs)}.`;
  const loss = attempts === 0 ? '' : `, with ${tasks}`;
  return `${since(silence.sinceMs)}: unless it comes back, it is given up at ${clock(silence.untilMs, true)}${loss}.`;
}

function Drain({ line: { agentId, drain, attempts } }: { line: AgentLine }): VNode {
  const [within, setWithin] = useState('');
  const isDrained = drain !== undefined;
  const withinSeconds = within === '' ? undefined : Number(within);
  const run = (name: string, more?: object) => async () => {
    await ask(`cluster.${name}`, { agentId, ...more });
  };
  const isHarmful = withinSeconds !== undefined && attempts > 0;
  const hasChoice = attempts > 0;
  const option = isHarmful ? ` --within ${within}s` : '';
  const command = isDrained && option === '' ? `undrain ${agentId}` : `drain ${agentId}${option}`;
  return html`<div class="buttons pad">
      ${isDrained && html`<${Action} key="undrain" label="Undrain" run=${run('undrain')} denied=${onlyOperators()} />`}
      ${
        hasChoice &&
        html`<select class="field" aria-label="What becomes of its tasks" value=${within} onChange=${({ target }: Event) => setWithin((target as HTMLSelectElement).value)}>
          ${patiences.map(([value, words]) => html`<option value=${value}>${words}</option>`)}
        </select>`
      }
      ${
        (!isDrained || isHarmful) &&
        html`<${Action}
          key="drain" label=${isDrained ? 'Move them' : 'Drain'} run=${run('drain', isHarmful ? { withinSeconds } : {})} denied=${onlyOperators()}
          confirm=${isHarmful ? `Up to ${plural(attempts, 'task')} will be ended, and wait again.` : undefined}
        />`
      }
    </div>
    <div class="pad"><${Command} text=${`mesozoo agent ${command}`} /></div>`;
}

function Running({ agentId }: { agentId: string }): Content {
  const asked = useAsked<TaskReplies['stats']>('task.stats', { agentId, limit: TASKS_SHOWN });
  const { tasks = [], more } = asked.value ?? {};
  const all = html`<a class="link" href=${hrefOf('tasks', '', { q: `agent:${agentId}` })}>All its tasks</a>`;
  return html`<${Panel} title="Runs there" note=${more ? `the first ${TASKS_SHOWN}` : undefined} side=${all} asked=${asked}>
    ${asked.value && tasks.length === 0 && html`<p class="empty">Nothing.</p>`}
    ${
      tasks.length > 0 &&
      html`<table>
        <thead><tr><th>Task</th><th class="right">Cpus used</th><th class="right">Memory used</th><th class="wide"><span class="unseen">More</span></th></tr></thead>
        <tbody>
          ${tasks.map(
            ({ taskId, attemptId, frameworkId, name, booked, used }) => html`<tr key=${attemptId}>
              <td class="name"><a data-row href=${frameworkId === 'tasks' ? hrefOf('task', taskId) : hrefOf('frameworks', frameworkId)}>${name}${frameworkId === 'tasks' && /_\d+$/.exec(taskId)?.[0]}</a></td>
              <td class="right">${used?.cpus === undefined ? '–' : count(used.cpus)} <small>of ${count(booked.cpus)}</small></td>
              <td class="right">${used ? mebibytes(used.memMiB) : '–'} <small>of ${mebibytes(booked.memMiB)}</small></td>
              <td class="right wide"><${ChartLink} of=${[`attempt.${attemptId}`]} /></td>
            </tr>`,
          )}
        </tbody>
      </table>`
    }
  <//>`;
}
