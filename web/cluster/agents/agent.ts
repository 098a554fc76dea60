/** The detail view of one agent: state, resources, running tasks and drain controls. */

import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { getAgentName } from '../../../protocol/agents/agent-ids.ts';
import type { AgentRow } from '../../../protocol/cluster/overview-api.ts';
import type { VolumeView } from '../../../protocol/cluster/volume-api.ts';
import { formatList, formatMebibytes } from '../../../protocol/core/format.ts';
import { type Content, html } from '../../ui/html.ts';
import { sendRequest } from '../api/connection.ts';
import { denyUnlessOperator, hasPermission } from '../api/permissions.ts';
import { usePolling, useRequest } from '../api/use-request.ts';
import { Action } from '../components/action.ts';
import { ChartLink } from '../components/chart-link.ts';
import { Command } from '../components/command.ts';
import {
  formatAmount,
  formatGpuUsage,
  formatNumber,
  formatResourceName,
  formatResources,
  pluralize,
} from '../components/format.ts';
import { Panel } from '../components/panel.ts';
import { StatusIcon } from '../components/status-icon.ts';
import { formatTime } from '../components/time.ts';
import { Prose } from '../lists/prose.ts';
import { listVolumes } from '../lists/volumes.ts';
import { rowKeys, useKeys } from '../navigation/keys.ts';
import { buildHref } from '../navigation/route.ts';
import { BulkButton } from '../tasks/list/bulk-button.ts';
import { AllocationBar, formatAllocation } from './allocation.ts';
import { GoneButton } from './gone-button.ts';
import { agentStates } from './states.ts';

const TASKS_SHOWN = 200;
const VOLUMES_NAMED = 5;
const drainDeadlines = [
  ['', 'No deadline'],
  ['3600', 'Deadline: 1 hour'],
  ['600', 'Deadline: 10 minutes'],
  ['0', 'Deadline: now'],
] as const;

/** `id` may be the agent's name. */
export function Agent({ id }: { id: string }): VNode {
  const result = useRequest('cluster.search', { agentId: id });
  const volumes = usePolling('volumes', listVolumes, { everyMs: 10_000 }).value ?? [];
  const { agents = [] } = result.value ?? {};
  const agent = agents.find(({ state }) => state === 'active') ?? agents[0];
  const [outcome, setOutcome] = useState<string>();
  useKeys(rowKeys);
  if (agent === undefined)
    return html`<${Panel} title=${id} result=${result}>
      ${result.value && html`<p class="empty">This agent is not registered: it has shut down or was removed. <a href="#/agents">All agents</a></p>`}
    <//>`;
  const { agentId, hostname, state, total, attributes, lending, reserved = [] } = agent;
  const ownVolumes = volumes.filter((one) => one.agentId === agentId && one.state !== 'lost');
  const reasons = [
    agent.drain?.reason,
    agent.fault?.reason,
    ...(agent.launchProblems ?? []),
    agent.drain && ownVolumes.length > 0 && explainVolumes(agent, ownVolumes),
  ];
  return html`<div class="columns">
    <div class="column">
      <${Panel} title=${getAgentName(agentId)} note=${`on ${hostname}`} side=${html`<${ChartLink} of=${[`agent.${agentId}`]} />`}>
        <p class="pad status-summary"><${StatusIcon} kind=${agentStates[state].icon} /><span>${agentStates[state].label}${formatStateDetails(agent)}</span></p>
        ${reasons.map((reason) => reason && html`<div class="pad status-summary"><${StatusIcon} kind="warn" /><${Prose} text=${reason} /></div>`)}
        <div role="status">${outcome && html`<p class="pad"><b>${outcome}</b></p>`}</div>
        ${state !== 'gone' && html`<${Controls} agent=${agent} report=${setOutcome} />`}
      <//>
      <${RunningTasks} agentId=${agentId} />
    </div>
    <div class="column">
      <${Panel} title="Resources">
        <dl class="properties">
          ${Object.keys(total).map(
            (name) =>
              html`<dt>${formatResourceName(name)}</dt><dd><${AllocationBar} summary=${agent} name=${name} />${formatAllocation(agent, name)}</dd>`,
          )}
          ${lending && html`<dt>lendable</dt><dd>${formatAmount('cpus', lending.lendableCpus)}, allocated and unused by their tasks</dd>`}
          ${ownVolumes.length > 0 && html`<dt>volumes</dt><dd><a class="link" href=${buildHref('volumes', '', { q: agentId })}>${pluralize(ownVolumes.length, 'volume')}</a></dd>`}
          ${reserved.map((one) => html`<dt>reserved</dt><dd>${formatResources(one.resources)} for ${one.role}</dd>`)}
        </dl>
      <//>
      <${Panel} title="Attributes" note="for use in constraints">
        <dl class="properties">
          ${Object.entries({ agentId, hostname, ...attributes }).map(([name, value]) => html`<dt>${name}</dt><dd>${value}</dd>`)}
        </dl>
      <//>
    </div>
  </div>`;
}

function explainVolumes({ state }: AgentRow, volumes: readonly VolumeView[]): string {
  const names = volumes.map(({ name }) => name);
  const effect = state === 'draining' ? 'cannot move, and stops only at a deadline' : 'cannot run';
  return `it has the ${volumes.length > 1 ? 'volumes' : 'volume'} ${formatList(names, VOLUMES_NAMED)}. An instance with a volume here ${effect}: undrain the agent, or use "mesozoo volume move"`;
}

/** Returns the rest of a sentence that begins with the agent's state or host name. */
function formatStateDetails({ state, attempts, drain, unreachable, ...agent }: AgentRow): string {
  const since = (atMs?: number) => (atMs === undefined ? '' : ` since ${formatTime(atMs)}`);
  const tasks = pluralize(attempts, 'task');
  if (state === 'gone') return `${since(agent.goneSinceMs)}: permanently removed.`;
  if (state === 'unhealthy')
    return `${since(agent.fault!.sinceMs)}: accepts no new tasks until its health check passes.`;
  if (state === 'drained')
    return `${since(drain!.sinceMs)}: no tasks are running, and none will be scheduled.`;
  if (state === 'draining')
    return drain!.untilMs === undefined
      ? `${since(drain!.sinceMs)}: accepts no new tasks; waiting for ${tasks} to end.`
      : `${since(drain!.sinceMs)}: any of its ${tasks} still running at ${formatTime(drain!.untilMs)} will be requeued.${drain!.acceptsTasks ? ' Tasks whose time limit ends earlier may still start.' : ''}`;
  if (state !== 'unreachable') return `${since(agent.activeSinceMs ?? agent.registeredAtMs)}.`;
  // There is no deadline if a task waits without a limit, or this leader has never seen the agent.
  if (unreachable?.untilMs === undefined) return `${since(unreachable?.sinceMs)}.`;
  // The agent of a known host is not removed when the wait ends. Only its tasks are given up.
  if (agent.host && attempts === 0) return `${since(unreachable.sinceMs)}.`;
  const affected = attempts === 0 ? '' : `, with ${tasks}`;
  if (agent.host)
    return `${since(unreachable.sinceMs)}: its ${tasks} will be given up at ${formatTime(unreachable.untilMs, true)}.`;
  return `${since(unreachable.sinceMs)}: unless it reconnects, it will be removed at ${formatTime(unreachable.untilMs, true)}${affected}.`;
}

function Controls({
  agent,
  report,
}: {
  agent: AgentRow;
  report: (outcome: string) => void;
}): VNode {
  const { agentId, state, drain, attempts, launchProblems } = agent;
  const [within, setWithin] = useState('');
  const isDrained = drain !== undefined;
  const withinSeconds = within === '' ? undefined : Number(within);
  const run = (name: 'drain' | 'undrain', more?: { withinSeconds?: number }) => async () => {
    await sendRequest(`cluster.${name}`, { agentId, ...more });
  };
  const evictsTasks = withinSeconds !== undefined && attempts > 0;
  const hasTasks = attempts > 0;
  const option = evictsTasks ? ` --within ${within}s` : '';
  const command = isDrained && option === '' ? `undrain ${agentId}` : `drain ${agentId}${option}`;
  return html`<div class="buttons pad">
      ${(isDrained || launchProblems) && html`<${Action} key="undrain" label="Undrain" run=${run('undrain')} denied=${denyUnlessOperator()} />`}
      ${
        hasTasks &&
        hasPermission('operate') &&
        html`<select class="field" aria-label="Drain deadline" value=${within} onChange=${({ target }: Event) => setWithin((target as HTMLSelectElement).value)}>
          ${drainDeadlines.map(([value, label]) => html`<option value=${value}>${label}</option>`)}
        </select>`
      }
      ${
        (!isDrained || evictsTasks) &&
        html`<${Action}
          key="drain" label=${isDrained ? 'Set deadline' : 'Drain'} run=${run('drain', evictsTasks ? { withinSeconds } : {})} denied=${denyUnlessOperator()}
          subject=${within} confirm=${evictsTasks ? `Up to ${pluralize(attempts, 'task')} will be killed and requeued.` : undefined}
        />`
      }
      ${
        state === 'unreachable' &&
        html`<${BulkButton} request=${{ do: 'requeue', search: `state:unreachable agent:${agentId}` }} report=${report} />
          <${GoneButton} agentId=${agentId} report=${report} />`
      }
    </div>
    <div class="pad"><${Command} text=${`mesozoo agent ${command}`} /></div>`;
}

function RunningTasks({ agentId }: { agentId: string }): Content {
  const result = useRequest('task.stats', { agentId, limit: TASKS_SHOWN });
  const { tasks = [], more } = result.value ?? {};
  // A task has no `used` before its first sample, and while its agent is unreachable.
  const hasGpus = tasks.some(({ used }) => used && formatGpuUsage(used));
  const all = html`<a class="link" href=${buildHref('tasks', '', { q: `state:failed agent:${agentId}` })}>Failed tasks</a>
    <a class="link" href=${buildHref('tasks', '', { q: `agent:${agentId}` })}>All tasks</a>`;
  return html`<${Panel} title="Running tasks" note=${more ? `first ${TASKS_SHOWN}` : undefined} side=${all} result=${result}>
    ${result.value && tasks.length === 0 && html`<p class="empty">No running tasks.</p>`}
    ${
      tasks.length > 0 &&
      html`<table>
        <thead><tr><th>Task</th><th class="right">CPUs used</th><th class="right">Memory used</th>${hasGpus && html`<th class="right">GPUs used</th>`}<th class="wide-only"><span class="visually-hidden">More</span></th></tr></thead>
        <tbody>
          ${tasks.map(
            ({
              taskId,
              attemptId,
              frameworkId,
              name,
              instance,
              booked,
              used,
              revocable,
            }) => html`<tr key=${attemptId}>
              <td class="name"><a data-row href=${frameworkId === 'tasks' ? buildHref('task', taskId) : buildHref('frameworks', frameworkId)}>${name}${instance !== undefined && `[${instance}]`}${frameworkId === 'tasks' && /_\d+$/.exec(taskId)?.[0]}</a>${revocable && html` <small>revocable</small>`}</td>
              <td class="right">${used?.cpus === undefined ? '–' : formatNumber(used.cpus)} <small>of ${formatNumber(booked.cpus)}</small></td>
              <td class="right">${used ? formatMebibytes(used.memMiB) : '–'} <small>of ${formatMebibytes(booked.memMiB)}</small></td>
              ${hasGpus && html`<td class="right">${(used && formatGpuUsage(used)) || '–'}</td>`}
              <td class="right wide-only"><${ChartLink} of=${[`attempt.${attemptId}`]} /></td>
            </tr>`,
          )}
        </tbody>
      </table>`
    }
  <//>`;
}
