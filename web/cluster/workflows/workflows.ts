/** The Workflows view: the workflows and plain functions that the user may call, or one workflow. */
import type { VNode } from 'preact';
import { qualifyName } from '../../../protocol/auth/owned-names.ts';
import type { FunctionView } from '../../../protocol/tasks/calls/call-api.ts';
import { type Content, html } from '../../ui/html.ts';
import { sendRequest, session } from '../api/connection.ts';
import { usePolling, useRequest } from '../api/use-request.ts';
import { formatNumber } from '../components/format.ts';
import { Panel } from '../components/panel.ts';
import { matchesSearch, SearchField } from '../components/search.ts';
import { readAll } from '../lists/list-page.ts';
import { rowKeys, useKeys } from '../navigation/keys.ts';
import { buildHref, route } from '../navigation/route.ts';
import { ServiceLink, Workflow } from './workflow.ts';

/** Each row of a workflow polls its own counts. */
const WORKFLOWS_SHOWN = 20;
const FUNCTIONS_SHOWN = 200;
const POLL_MS = 3_000;

export function Workflows(): VNode {
  const { id } = route.value;
  return id === '' ? html`<${Lists} />` : html`<${Workflow} name=${id} />`;
}

const listFunctions = () =>
  readAll<FunctionView & { id: string }>(async (after) => {
    const { functions, more } = await sendRequest('task.functions', { after });
    return [functions.map((one) => ({ ...one, id: `${one.name}@${one.owner}` })), more];
  });

function Lists(): VNode {
  const result = usePolling('functions', listFunctions, { everyMs: POLL_MS });
  useKeys(rowKeys);
  const { q = '' } = route.value.query;
  const found = (result.value ?? []).filter(({ name, owner, service }) =>
    matchesSearch(q, [name, owner, service]),
  );
  const workflows = found.filter(({ isWorkflow }) => isWorkflow);
  const functions = found.filter(({ isWorkflow }) => !isWorkflow);
  const renderTable = (
    views: readonly FunctionView[],
    shown: number,
    Row: (props: { view: FunctionView }) => VNode,
    headers: Content,
    empty: Content,
  ) =>
    views.length === 0
      ? result.value && html`<p class="empty">${q === '' ? empty : 'Nothing matches.'}</p>`
      : html`<table>
          <thead><tr><th>Name</th>${headers}<th>Workers</th><th class="optional">Service</th><th class="optional">Owner</th></tr></thead>
          <tbody>${views.slice(0, shown).map((view) => html`<${Row} key=${getName(view)} view=${view} />`)}</tbody>
        </table>
        ${views.length > shown && html`<footer>These are the first ${shown}. Search for the others.</footer>`}`;
  return html`<${Panel} title="Workflows" note=${formatNumber(workflows.length)} result=${result} class="list-page declared"
      side=${html`<${SearchField} label="Name, service or owner" />`}>
      ${renderTable(
        workflows,
        WORKFLOWS_SHOWN,
        WorkflowRow,
        html`<th>Active runs</th><th>Stopped runs</th>`,
        html`There are no workflows yet. Export a <code>defineWorkflow(machine)</code> from a file in the <code>functions</code> of a service.`,
      )}
    <//>
    <${Panel} title="Functions" note=${formatNumber(functions.length)} result=${result} class="list-page declared">
      ${renderTable(
        functions,
        FUNCTIONS_SHOWN,
        FunctionRow,
        html`<th>Queued calls</th><th>Attempts</th>`,
        html`There are no functions yet. Export a <code>defineFunction(…)</code> from a file in the <code>functions</code> of a service.`,
      )}
    <//>`;
}

const getName = ({ name, owner }: FunctionView) => qualifyName(name, owner, session.value?.owner);

function WorkflowRow({ view }: { view: FunctionView }): VNode {
  const workflow = getName(view);
  const runs = useRequest('workflow.describe', { workflow }, { everyMs: POLL_MS }).value?.runs;
  const renderCount = (status: 'active' | 'stopped') =>
    runs &&
    (runs[status]
      ? html`<a class=${status === 'stopped' ? 'failed' : 'link'} href=${buildHref('workflows', workflow, { status })}>${formatNumber(runs[status])}</a>`
      : '0');
  return html`<tr>
    <td><a class="link" data-row href=${buildHref('workflows', workflow)}><b>${workflow}</b></a></td>
    <td data-label="Active runs">${renderCount('active')}</td>
    <td data-label="Stopped runs">${renderCount('stopped')}</td>
    ${renderWorkerCells(view)}
  </tr>`;
}

function FunctionRow({ view }: { view: FunctionView }): VNode {
  const { name, queued, retry } = view;
  const buildCallsHref = (terms: string) =>
    buildHref('tasks', '', { q: `${terms}function:${name}` });
  return html`<tr>
    <td><a class="link" data-row href=${buildCallsHref('')}><b>${getName(view)}</b></a></td>
    <td data-label="Queued calls">${queued === 0 ? '0' : html`<a class="link" href=${buildCallsHref('state:waiting ')}>${formatNumber(queued)}</a>`}</td>
    <td data-label="Attempts">${retry?.attempts ?? 1}</td>
    ${renderWorkerCells(view)}
  </tr>`;
}

function renderWorkerCells({ workers, service, owner }: FunctionView): Content {
  return html`<td data-label="Workers">${workers === 0 ? html`<span class="warning">none</span>` : formatNumber(workers)}</td>
    <td class="optional"><${ServiceLink} service=${service} owner=${owner} /></td>
    <td class="optional">${owner}</td>`;
}
