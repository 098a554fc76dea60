/** The page of one workflow: its machine with the number of runs in each state, and those runs. */
import type { VNode } from 'preact';
import { useMemo } from 'preact/hooks';
import { parseQualifiedName, qualifyName } from '../../../protocol/auth/owned-names.ts';
import { quoteShellWordIfNeeded } from '../../../protocol/core/shell-quote.ts';
import {
  type RunSummary,
  runStatuses,
  type WorkflowView,
} from '../../../protocol/workflows/run-views.ts';
import type { Geometry } from '../../chart/geometry.ts';
import { classes, html } from '../../ui/html.ts';
import { session } from '../api/connection.ts';
import { useRequest } from '../api/use-request.ts';
import { ButtonGroup } from '../components/button-group.ts';
import { Command } from '../components/command.ts';
import { formatNumber, pluralize } from '../components/format.ts';
import { Panel } from '../components/panel.ts';
import { StatusIcon } from '../components/status-icon.ts';
import { Since } from '../components/time.ts';
import { rowKeys, useKeys } from '../navigation/keys.ts';
import { buildHref, route, setQuery } from '../navigation/route.ts';
import { toSentence } from '../tasks/explanation.ts';
import { parseInteger } from '../tasks/task/output.ts';
import { MachineChart } from './machine-chart.ts';
import { formatRunName, formatStates, runAppearances } from './statuses.ts';

const RUNS_PER_PAGE = 50;

export function Workflow({ name }: { name: string }): VNode {
  const result = useRequest('workflow.describe', { workflow: name });
  const { value, error } = result;
  if (error?.isAnswer)
    return html`<p class="panel empty">${toSentence(error.message)} <a href=${buildHref('workflows')}>View all workflows</a></p>`;
  if (value === undefined) return html`<${Panel} title=${`Workflow ${name}`} result=${result} />`;
  const { service, owner, runs } = value;
  const total = Object.values(runs).reduce((sum, count) => sum + count, 0);
  return html`<header class="task-head"><div>
      <div class="task-title"><h2>${name}</h2><p>${pluralize(total, 'unfinished run')}</p></div>
      <p class="task-properties">
        <span>service <${ServiceLink} service=${service} owner=${owner} /></span><span>owner ${owner}</span>
      </p>
    </div></header>
    <div class="columns">
      <${Machine} view=${value} />
      <${Runs} view=${value} />
    </div>`;
}

export function ServiceLink({ service, owner }: { service: string; owner: string }): VNode {
  const { name } = parseQualifiedName(service);
  return html`<a class="link" href=${buildHref('services', qualifyName(name, owner, session.value?.owner))}>${name}</a>`;
}

function Machine({ view: { workflow, definition, states } }: { view: WorkflowView }): VNode {
  const counts = new Map(Object.entries(states).filter(([path]) => path !== ''));
  const paths = [...counts.keys()].sort();
  const active = useMemo(() => new Set(paths), [paths.join('\n')]);
  const selected = route.value.query.state;
  const buildStateHref = (state: string) => buildHref('workflows', workflow, { state });
  const renderCounts = ({ nodes }: Geometry) =>
    nodes
      .filter(({ node }) => counts.has(node.path))
      .map(({ node: { path }, x, y, width }) => {
        const text = formatNumber(counts.get(path)!);
        const size = Math.max(24, 12 + 7.5 * text.length);
        return html`<a key=${path} href=${buildStateHref(path)} class=${classes({ 'run-count': true, 'is-selected': path === selected })}
          data-state=${path} aria-label=${`${pluralize(counts.get(path)!, 'run')} in ${path}`}>
          <g transform=${`translate(${x + width + 10 - size} ${y - 14})`}>
            <rect width=${size} height="24" rx="12" /><text x=${size / 2} y="16.5" text-anchor="middle">${text}</text>
          </g>
        </a>`;
      });
  // A large chart shows only a part, and one that cannot be drawn still has runs.
  const links = paths.map(
    (path) =>
      html`<a class="link" href=${buildStateHref(path)}><b>${formatNumber(counts.get(path)!)}</b> in ${path}</a>`,
  );
  return html`<${Panel} title="Machine" note="with the number of unfinished runs in each state" class="machine-panel">
    <${MachineChart} definition=${definition} label=${`Statechart of ${workflow}`} active=${active} renderLinks=${renderCounts} />
    ${links.length > 0 && html`<footer>${links}</footer>`}
  <//>`;
}

function Runs({ view: { workflow, runs: counts } }: { view: WorkflowView }): VNode {
  const { query } = route.value;
  const { state } = query;
  const status = runStatuses.find((one) => one === query.status);
  const before = parseInteger(query.before, 1, Number.MAX_SAFE_INTEGER);
  const request = { workflow, status, state, before, limit: RUNS_PER_PAGE };
  const result = useRequest('workflow.list', request);
  useKeys(rowKeys);
  const { runs = [], more = false } = result.value ?? {};
  const choices = [
    ['', 'unfinished'],
    ...runStatuses
      .filter((one) => one === status || (one !== 'active' && (one !== 'held' || counts.held)))
      .map((one) => [
        one,
        html`${one}${counts[one] && html`<small>${formatNumber(counts[one])}</small>`}`,
      ]),
  ];
  const choose = (one: string) => setQuery({ status: one, state: undefined, before: undefined });
  const buildPageHref = (number?: number) =>
    buildHref('workflows', workflow, { ...query, before: number?.toString() });
  const side =
    state &&
    html`<a class="link" href=${buildHref('workflows', workflow, { status })}>All states</a>`;
  return html`<${Panel} title=${state ? `Runs in ${state}` : 'Runs'} side=${side} result=${result} class="runs">
    <div class="pad"><${ButtonGroup} label="Status" choices=${choices} value=${status ?? ''} choose=${choose} /></div>
    ${
      runs.length > 0
        ? html`<table aria-busy=${result.isStale}>
            <thead><tr><th>Run</th><th>State</th><th class="right">For</th></tr></thead>
            <tbody>${runs.map(renderRun)}</tbody>
          </table>`
        : result.value &&
          (
            status || state || before
              ? html`<p class="empty">No run matches.</p>`
              : html`<p class="empty">There are no unfinished runs. To start one:</p>
                <div class="pad"><${Command} text=${`mesozoo workflow start ${quoteShellWordIfNeeded(workflow)} ID`} /></div>`
          )
    }
    ${
      (more || before) &&
      html`<footer>
        ${before && html`<a class="link" href=${buildPageHref()}>Newest runs</a>`}
        ${more && html`<a class="link" href=${buildPageHref(runs.at(-1)!.number)}>Older runs</a>`}
      </footer>`
    }
  <//>`;
}

function renderRun(run: RunSummary): VNode {
  const [icon, label] = runAppearances[run.status];
  return html`<tr key=${run.taskId}>
    <td class="name"><span class="status-label"><${StatusIcon} kind=${icon} label=${label} />
      <a class="link" data-row href=${buildHref('run', run.taskId)}>${formatRunName(run)}</a>
      ${run.owner !== session.value?.owner && html`<small>${run.owner}</small>`}</span></td>
    <td class="wraps">${formatStates(run.states)}</td>
    <td class="right"><${Since} atMs=${run.changedAtMs} /></td>
  </tr>`;
}
