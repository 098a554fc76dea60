/** The Overview: summary counters, problems, the user's tasks, role shares, agents and metrics. */

import type { VNode } from 'preact';
import { useRef, useState } from 'preact/hooks';
import type { Amounts, RoleView } from '../../../protocol/cluster/role-api.ts';
import type { SearchReply } from '../../../protocol/tasks/task-search.ts';
import { html } from '../../ui/html.ts';
import { AllocationColumns, AllocationLegend } from '../agents/allocation.ts';
import { onlyCommands } from '../api/calls.ts';
import { clusterNowMs, sendRequest } from '../api/connection.ts';
import { type RequestState, usePolling, useRequest } from '../api/use-request.ts';
import { Command } from '../components/command.ts';
import { formatNumber } from '../components/format.ts';
import { Panel } from '../components/panel.ts';
import { StatusIcon } from '../components/status-icon.ts';
import { Clock, Since } from '../components/time.ts';
import { Prose } from '../lists/prose.ts';
import { rowKeys, useKeys } from '../navigation/keys.ts';
import { buildHref } from '../navigation/route.ts';
import {
  Counts,
  getDominantResource,
  policyLabels,
  type RolesState,
  Share,
  shareLegend,
  useRoles,
} from '../roles/shares.ts';
import { isHeldArray, StateIcon, TaskNumber, TaskStatus } from '../tasks/states.ts';
import { type Alert, getProblemAlerts, getTaskRows } from './alerts.ts';
import { loadFailureAlerts, RECENT_FAILURES_QUERY } from './failures.ts';
import { Remedies } from './remedies.ts';
import { ServicesPanel } from './services.ts';
import { MetricsPanel, Summary } from './summary.ts';

const ROLES_SHOWN = 10;
const MY_TASKS_SHOWN = 6;

export function OverviewPage(): VNode {
  const overview = useRequest('cluster.overview', {});
  const roles = useRoles();
  const waiting = useSearch({ search: onlyCommands('state:waiting'), reverse: true, limit: 1 });
  const failed = useSearch({
    search: onlyCommands(RECENT_FAILURES_QUERY),
    sort: 'ended',
    limit: 50,
    withoutServices: true,
  });
  const { current: lists } = useRef(new Map<string, string | undefined>());
  const { value: failures = [] } = usePolling(
    failed.value && `${failed.value.found} ${failed.value.rows[0]?.taskId}`,
    () => loadFailureAlerts(failed.value!, lists),
    { everyMs: 10_000 },
  );
  useKeys(rowKeys);
  const problems = overview.value ? getProblemAlerts(overview.value, clusterNowMs()) : [];
  const columns = Object.values(overview.value?.columns ?? {})[0];
  return html`<${Summary} overview=${overview.value} waiting=${waiting.value} hour=${failed.value} />
    <div class="columns">
      <div class="column">
        <${Alerts} title="Problems" name="problems" alerts=${problems} result=${overview} />
        ${failures.length > 0 && html`<${Alerts} title="Recent failures" name="failures" alerts=${failures} result=${failed} />`}
        <${MyTasks} />
        <${Shares} result=${roles} total=${overview.value?.resources.total ?? {}} />
      </div>
      <div class="column">
        <${ServicesPanel} />
        <${Panel} title="Agents" result=${overview} side=${html`<a class="link" href="#/agents">All agents</a>`}
          note=${columns && (columns.some((column) => column?.agentId) ? 'one column per agent' : 'most allocated first')}>
          ${columns ? html`<${AllocationColumns} overview=${overview.value} /><${AllocationLegend} isLending=${!!overview.value?.resources.lending?.lent.cpus} />` : overview.value && html`<p class="empty">No agents are registered.</p>`}
        <//>
        <${MetricsPanel} minutes=${overview.value?.minutes} />
      </div>
    </div>`;
}

/**
 * Polls a search. Each request replaces the previous list on the master, which caches only a
 * limited number.
 */
function useSearch(body: object | undefined): RequestState<SearchReply> {
  const listId = useRef<string | undefined>(undefined);
  const load = async () => {
    const request = { ...body, listId: listId.current, renew: true };
    const reply = await sendRequest('task.search', request);
    listId.current = reply.listId;
    return reply;
  };
  return usePolling(body && JSON.stringify(body), load, { everyMs: 3_000 });
}

interface AlertsProps {
  readonly title: string;
  /** The panel's class. */
  readonly name: string;
  readonly alerts: readonly Alert[];
  readonly result: RequestState<unknown>;
}

function Alerts({ title, name, alerts, result }: AlertsProps): VNode {
  const [outcome, setOutcome] = useState<string>();
  return html`<${Panel} title=${title} class=${`alerts ${name}`} result=${result}>
    <div role="status">${outcome && html`<p class="pad"><b>${outcome}</b></p>`}</div>
    ${alerts.length === 0 && result.value && html`<p class="pad status-summary"><${StatusIcon} kind="done" /><span>No problems.</span></p>`}
    <ol>
      ${alerts.map(
        ({
          severity,
          title,
          text,
          note,
          sinceMs,
          problem,
          action,
        }) => html`<li key=${problem ? [problem.code, problem.object, problem.agentId, problem.owner].join() : action?.[1]}>
          <${StatusIcon} kind=${severity} label=${severity === 'fail' ? 'Critical' : 'Warning'} />
          <div><h3>${title}</h3>${text && html`<${Prose} text=${text} />`}${note && html`<small>${note}</small>`}</div>
          <small>${sinceMs && html`<${Since} atMs=${sinceMs} />`}</small>
          <div class="buttons">
            ${problem && html`<${Remedies} problem=${problem} report=${setOutcome} />`}
            ${action && html`<a class="button" data-row href=${action[1]}>${action[0]}</a>`}
          </div>
        </li>`,
      )}
    </ol>
  <//>`;
}

function MyTasks(): VNode {
  const result = useSearch({ search: onlyCommands('owner:me'), limit: MY_TASKS_SHOWN });
  const rows = getTaskRows(result.value);
  const all =
    rows.length > 0 &&
    html`<a class="link" href=${buildHref('tasks', '', { q: 'owner:me' })}>All ${formatNumber(result.value!.found)}${result.value!.omittedBeforeMs && '+'}</a>`;
  return html`<${Panel} title="My tasks" note=${rows.length > 1 && 'newest first'} side=${all} class="my-tasks" result=${result}>
    ${
      result.value &&
      rows.length === 0 &&
      html`<p class="empty">You have no tasks yet. <a href="#/submit">Submit one</a> here, or in a terminal:</p>
        <div class="pad"><${Command} text="mesozoo submit -- echo hello" /></div>`
    }
    <ol>
      ${rows.map(
        (row) => html`<li key=${row.taskId}>
          <${StateIcon} state=${isHeldArray(row) ? 'TASK_BLOCKED' : row.state} />
          <a data-row href=${buildHref('task', row.taskId)}><${TaskNumber} task=${row} />${row.name}</a>
          <${TaskStatus} row=${row} />
          ${row.endedAtMs ? html`<${Clock} atMs=${row.endedAtMs} />` : html`<${Since} atMs=${row.startedAtMs ?? row.submittedAtMs} />`}
        </li>`,
      )}
    </ol>
  <//>`;
}

function Shares({ result, total }: { result: RequestState<RolesState>; total: Amounts }): VNode {
  const { roles = [], policy } = result.value ?? {};
  const getActivity = ({ allocated, waiting }: RoleView) =>
    getDominantResource(allocated, total).part + Math.sign(waiting);
  // Select the busiest roles, but show them in tree order so that rows do not move under the
  // pointer.
  const busiest = new Set(
    roles.toSorted((a, b) => getActivity(b) - getActivity(a)).slice(0, ROLES_SHOWN),
  );
  const note =
    roles.length > ROLES_SHOWN && `busiest ${ROLES_SHOWN} of ${formatNumber(roles.length)}`;
  return html`<${Panel} title="Roles" note=${note} result=${result} side=${html`<a class="link" href="#/roles">All roles</a>`}>
    ${policy && roles.length === 0 && html`<p class="empty">No roles are configured or in use.</p>`}
    ${
      roles.length > 0 &&
      html`<table>
        <thead><tr><th>Role</th><th colspan="2">Allocated share</th><th class="right wide-only">Running</th><th class="right">Waiting</th></tr></thead>
        <tbody>
          ${roles
            .filter((role) => busiest.has(role))
            .map(
              (role) => html`<tr key=${role.role}>
              <td class="wraps role"><a href=${buildHref('roles', '', { role: role.role })}>${role.role}</a></td>
              <${Share} role=${role} total=${total} policy=${policy} /><${Counts} role=${role} />
            </tr>`,
            )}
        </tbody>
      </table>`
    }
    ${policy && html`<footer>${roles.length > 0 && shareLegend}<span>Policy: ${policyLabels[policy.policy][0]} ${policyLabels[policy.policy][1]}</span></footer>`}
  <//>`;
}
