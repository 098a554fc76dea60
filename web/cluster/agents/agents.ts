/** All agents. The master searches and sorts; only the lines in sight are asked for, and drawn. */

import type { VNode } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import type { AgentState } from '../../../protocol/agents/agent-api.ts';
import { agentNameOf } from '../../../protocol/agents/agent-ids.ts';
import type { AgentLine, OverviewReplies } from '../../../protocol/cluster/overview-api.ts';
import { html } from '../../view/html.ts';
import { useSight } from '../../view/virtual-list.ts';
import { address, hrefOf, setQuery } from '../frame/address.ts';
import { rowKeys, useKeys } from '../frame/keys.ts';
import { ask } from '../link/link.ts';
import { useLoaded } from '../link/use-asked.ts';
import { Command } from '../parts/command.ts';
import { Mark } from '../parts/mark.ts';
import { Panel } from '../parts/panel.ts';
import { SearchField } from '../parts/search.ts';
import { count, partOf, plural } from '../parts/words.ts';
import { Agent } from './agent.ts';
import { FillBar, FillKey } from './fill.ts';
import { agentStates, agentsThat } from './words.ts';

/** As in styles/agents.css. */
const ROW_PX = 36;
/** Lines are asked for in whole blocks, so that not every step of a scroll asks. */
const BLOCK = 50;
const sorts = {
  name: 'Agent',
  state: 'State',
  cpus: 'Cpus',
  mem: 'Memory',
  gpus: 'GPUs',
  tasks: 'Tasks',
};
const allStates = Object.keys(agentStates) as AgentState[];

export function Agents(): VNode {
  const { id } = address.value;
  return id === '' ? html`<${List} />` : html`<${Agent} agentId=${id} />`;
}

function List(): VNode {
  const { q: search = '', state = '', sort: named = '' } = address.value.query;
  const sort = Object.hasOwn(sorts, named) ? named : 'state';
  const chosen = allStates.filter((each) => state.split(',').includes(each));
  const scroller = useRef<HTMLDivElement>(null);
  const { first, end } = useSight(scroller, ROW_PX, Number.POSITIVE_INFINITY);
  const offset = Math.floor(first / BLOCK) * BLOCK;
  const limit = Math.min(500, Math.ceil(end / BLOCK) * BLOCK - offset);
  const body = { search, sort, states: chosen.length > 0 ? chosen : undefined, offset, limit };
  const asked = useLoaded(JSON.stringify(body), async () => ({
    ...(await ask<OverviewReplies['search']>('cluster.search', body)),
    offset,
  }));
  useKeys(rowKeys);
  useEffect(() => void scroller.current!.scrollTo(0, 0), [search, state, sort]);
  const { found = 0, counts = {}, agents = [], offset: from = 0 } = asked.value ?? {};
  const toggle = (each: AgentState) =>
    setQuery({
      state: allStates.filter((one) => chosen.includes(one) !== (one === each)).join(','),
    });
  const tabStop = Math.min(Math.ceil((scroller.current?.scrollTop ?? 0) / ROW_PX), found - 1);
  return html`<${Panel} title="Agents" note=${asked.value && count(found)} asked=${asked} class="agent-list">
    <div class="buttons pad">
      <${SearchField} label="Name, host or attribute" />
      <div class="switches" role="group" aria-label="States">
        ${allStates
          .filter((each) => counts[each] || chosen.includes(each))
          .map(
            (
              each,
            ) => html`<button key=${each} aria-pressed=${chosen.includes(each)} onClick=${() => toggle(each)}>
              <${Mark} kind=${agentStates[each][0]} />${agentsThat(each, counts[each] ?? 0)}
            </button>`,
          )}
      </div>
    </div>
    ${found > 0 && html`<${Heads} sort=${sort} />`}
    <div class="agent-rows" ref=${scroller}>
      <div style=${{ height: `${found * ROW_PX}px` }}>
        ${agents.map((line, at) => html`<${Row} key=${line.agentId} line=${line} index=${from + at} isStop=${from + at === tabStop} />`)}
      </div>
    </div>
    ${found > 0 ? html`<${FillKey} />` : asked.value && html`<${None} isFiltered=${search + state !== ''} />`}
  <//>`;
}

function Heads({ sort }: { sort: string }): VNode {
  return html`<div class="agent-row heads" role="group" aria-label="Sort by">
    ${Object.entries(sorts).map(
      ([name, title]) =>
        html`<button class=${`of-${name}`} aria-pressed=${name === sort} onClick=${() => setQuery({ sort: name })}>${title}</button>`,
    )}
  </div>`;
}

function Row({ line, index, isStop }: { line: AgentLine; index: number; isStop: boolean }): VNode {
  const { agentId, hostname, state, total, held, attempts } = line;
  const [mark, word] = agentStates[state];
  const cell = (name: string) => html`<span class=${`of-${name}`}>
    ${total[name] && html`<${FillBar} fill=${line} name=${name} /><span class="wide">${partOf(name, held[name] ?? 0, total[name])}</span>`}
  </span>`;
  return html`<a class="agent-row" data-row tabindex=${isStop ? 0 : -1} href=${hrefOf('agents', agentId)} style=${{ top: `${index * ROW_PX}px` }}>
    <span class="of-name"><span>${agentNameOf(agentId)}</span><small class="wide">${hostname}</small></span>
    <span class="of-state"><${Mark} kind=${mark} />${word.replace('is ', '')}</span>
    ${cell('cpus')}${cell('mem')}${cell('gpus')}
    <span class="of-tasks">${plural(attempts, 'task')}</span>
  </a>`;
}

function None({ isFiltered }: { isFiltered: boolean }): VNode {
  if (isFiltered)
    return html`<p class="empty">No agent matches. <a href="#/agents">See all</a></p>`;
  return html`<p class="empty">No agent is registered. This prints a line that adds another machine:</p>
    <div class="pad"><${Command} text="mesozoo invite" /></div>`;
}
