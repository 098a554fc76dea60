/** How full agents are: one as a bar, all as columns that line up, so that stranded resources show. */

import type { VNode } from 'preact';
import { agentNameOf } from '../../../protocol/agents/agent-ids.ts';
import type { Column, Fill, Overview } from '../../../protocol/cluster/overview-api.ts';
import { html } from '../../view/html.ts';
import { go, hrefOf } from '../frame/address.ts';
import { partOf, percent, resourceName } from '../parts/words.ts';
import { agentStates } from './words.ts';

export function fillWords({ total, held, used }: Fill, name: string): string {
  const given = `${partOf(name, held[name] ?? 0, total[name] ?? 0)} given out`;
  const isMeasured = (name === 'cpus' || name === 'mem') && total[name];
  return isMeasured ? `${given}, ${percent((used[name] ?? 0) / total[name]!)} used` : given;
}

export function FillBar({ fill, name }: { fill: Fill; name: string }): VNode {
  const hundredths = (part = 0) => Math.min(100, (100 * part) / (fill.total[name] || 1));
  const style = { '--held': hundredths(fill.held[name]), '--use': hundredths(fill.used[name]) };
  return html`<span class="fill" style=${style} title=${fillWords(fill, name)}></span>`;
}

export const FillKey = () =>
  html`<footer><span><i class="key"></i>given out</span><span><i class="key dark"></i>used</span></footer>`;

/** A few agents are not drawn as wide as the panel. */
const PLACES_MIN = 12;

export function Columns({ overview: { columns, fill } }: { overview: Overview }): VNode {
  const rows = Object.entries(columns);
  const isCurve = rows.some(([, all]) => all.some((one) => one && one.agentId === undefined));
  return html`<dl class="stands">
    ${rows.map(
      ([name, all]) => html`<div>
        <dt>${resourceName(name)}</dt>
        <dd>${fillWords(fill, name)}</dd>
        <dd class=${isCurve ? 'stand curve' : 'stand'} aria-hidden="true" style=${{ '--places': Math.max(all.length, isCurve ? 1 : PLACES_MIN) }}>
          ${all.map((column) => html`<${Stand} column=${column} />`)}
        </dd>
      </div>`,
    )}
  </dl>`;
}

/** For the pointer alone: the list of agents has the same for keys and readers. */
function Stand({ column }: { column: Column | null }): VNode {
  if (column === null) return html`<i class="none"></i>`;
  const { agentId, state, held, used } = column;
  const who = agentId === undefined ? '' : `${agentNameOf(agentId)} ${agentStates[state!][1]}: `;
  return html`<i
    class=${state} style=${{ '--held': held * 100, '--use': used * 100 }}
    title=${`${who}${percent(held)} given out, ${percent(used)} used`}
    onClick=${() => go(hrefOf('agents', agentId))}
  ></i>`;
}
