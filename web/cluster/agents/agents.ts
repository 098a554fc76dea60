/**
 * The agent list. The master filters and sorts it; only the visible rows are fetched and rendered.
 */

import type { VNode } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { getAgentName } from '../../../protocol/agents/agent-ids.ts';
import type { AgentState } from '../../../protocol/cluster/agent-api.ts';
import type { AgentRow } from '../../../protocol/cluster/overview-api.ts';
import { html } from '../../ui/html.ts';
import { useVisibleRange } from '../../ui/virtual-list.ts';
import { sendRequest } from '../api/connection.ts';
import { usePolling } from '../api/use-request.ts';
import { Command } from '../components/command.ts';
import { formatNumber, formatPart, pluralize } from '../components/format.ts';
import { Panel } from '../components/panel.ts';
import { SearchField } from '../components/search.ts';
import { StatusIcon } from '../components/status-icon.ts';
import { rowKeys, useKeys } from '../navigation/keys.ts';
import { buildHref, route, setQuery } from '../navigation/route.ts';
import { Agent } from './agent.ts';
import { AllocationBar, AllocationLegend } from './allocation.ts';
import { agentStates, formatAgentCount } from './states.ts';

/** Must match styles/views-agents.css. */
const ROW_PX = 36;
/** Rows are fetched in blocks of this size, so that most scroll events need no request. */
const FETCH_ROWS = 50;
const sorts = {
  name: 'Agent',
  state: 'State',
  cpus: 'CPUs',
  mem: 'Memory',
  gpus: 'GPUs',
  tasks: 'Tasks',
};
const allStates = Object.keys(agentStates) as AgentState[];

export function Agents(): VNode {
  const { id } = route.value;
  return id === '' ? html`<${AgentList} />` : html`<${Agent} id=${id} />`;
}

function AgentList(): VNode {
  const { q: search = '', state = '', sort: sortName = '' } = route.value.query;
  const sort = Object.hasOwn(sorts, sortName) ? (sortName as keyof typeof sorts) : 'state';
  const selectedStates = allStates.filter((each) => state.split(',').includes(each));
  const scroller = useRef<HTMLDivElement>(null);
  const { first, end } = useVisibleRange(scroller, ROW_PX, Number.POSITIVE_INFINITY);
  const offset = Math.floor(first / FETCH_ROWS) * FETCH_ROWS;
  const limit = Math.min(500, Math.ceil(end / FETCH_ROWS) * FETCH_ROWS - offset);
  const body = {
    search,
    sort,
    states: selectedStates.length > 0 ? selectedStates : undefined,
    offset,
    limit,
  };
  const result = usePolling(JSON.stringify(body), async () => ({
    ...(await sendRequest('cluster.search', body)),
    offset,
  }));
  useKeys(rowKeys);
  useEffect(() => void scroller.current!.scrollTo(0, 0), [search, state, sort]);
  const { found = 0, counts = {}, agents = [], offset: from = 0 } = result.value ?? {};
  const toggle = (each: AgentState) =>
    setQuery({
      state: allStates.filter((one) => selectedStates.includes(one) !== (one === each)).join(','),
    });
  const tabStop = Math.min(Math.ceil((scroller.current?.scrollTop ?? 0) / ROW_PX), found - 1);
  return html`<${Panel} title="Agents" note=${result.value && formatNumber(found)} result=${result} class="agent-list">
    <div class="buttons pad">
      <${SearchField} label="Name, host or attribute" />
      <div class="button-group" role="group" aria-label="States">
        ${allStates
          .filter((each) => counts[each] || selectedStates.includes(each))
          .map(
            (
              each,
            ) => html`<button key=${each} aria-pressed=${selectedStates.includes(each)} onClick=${() => toggle(each)}>
              <${StatusIcon} kind=${agentStates[each].icon} />${formatAgentCount(each, counts[each] ?? 0)}
            </button>`,
          )}
      </div>
    </div>
    ${found > 0 && html`<${HeaderRow} sort=${sort} />`}
    <div class="agent-rows" ref=${scroller}>
      <div style=${{ height: `${found * ROW_PX}px` }}>
        ${agents.map((agent, at) => html`<${Row} key=${agent.agentId} agent=${agent} index=${from + at} isStop=${from + at === tabStop} />`)}
      </div>
    </div>
    ${found > 0 ? html`<${AllocationLegend} isLending=${agents.some(({ lending }) => lending?.lent.cpus)} />` : result.value && html`<${EmptyList} isFiltered=${search + state !== ''} />`}
  <//>`;
}

function HeaderRow({ sort }: { sort: string }): VNode {
  return html`<div class="agent-row is-head" role="group" aria-label="Sort by">
    ${Object.entries(sorts).map(
      ([name, title]) =>
        html`<button class=${`of-${name}`} aria-pressed=${name === sort} onClick=${() => setQuery({ sort: name })}>${title}</button>`,
    )}
  </div>`;
}

function Row({ agent, index, isStop }: { agent: AgentRow; index: number; isStop: boolean }): VNode {
  const { agentId, hostname, state, total, allocated, attempts } = agent;
  const lent = agent.lending?.lent.cpus ?? 0;
  const { icon, label } = agentStates[state];
  const cell = (name: string) => html`<span class=${`of-${name}`}>
    ${total[name] && html`<${AllocationBar} summary=${agent} name=${name} /><span class="wide-only">${formatPart(name, allocated[name] ?? 0, total[name])}${name === 'cpus' && lent > 0 && `, ${formatNumber(lent)} lent`}</span>`}
  </span>`;
  return html`<a class="agent-row" data-row tabindex=${isStop ? 0 : -1} href=${buildHref('agents', agentId)} style=${{ top: `${index * ROW_PX}px` }}>
    <span class="of-name"><span>${getAgentName(agentId)}</span><small class="wide-only">${hostname}</small></span>
    <span class="of-state"><${StatusIcon} kind=${icon} />${label}</span>
    ${cell('cpus')}${cell('mem')}${cell('gpus')}
    <span class="of-tasks">${pluralize(attempts, 'task')}</span>
  </a>`;
}

function EmptyList({ isFiltered }: { isFiltered: boolean }): VNode {
  if (isFiltered)
    return html`<p class="empty">No agent matches. <a href="#/agents">All agents</a></p>`;
  return html`<p class="empty">No agent is registered. This command prints the join command for another host:</p>
    <div class="pad"><${Command} text="mesozoo host invite" /></div>`;
}
