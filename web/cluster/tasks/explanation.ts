/** Shows why a task is not scheduled, as `mesozoo explain` and `submit --dry-run` do. */
import type { VNode } from 'preact';
import { getAgentName } from '../../../protocol/agents/agent-ids.ts';
import {
  type Explanation,
  formatExplanation,
} from '../../../protocol/tasks/text/format-explanation.ts';
import { html } from '../../ui/html.ts';
import { formatNumber, pluralize } from '../components/format.ts';
import { buildHref } from '../navigation/route.ts';

const AGENTS_SHOWN = 5;

export function toSentence(text: string): string {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}${text.endsWith('.') ? '' : '.'}`;
}

export function SchedulingExplanation({ reply }: { reply: Explanation }): VNode {
  const { summary, ruledOut = [], agents = [], agentsSeen = 0 } = reply;
  return html`<div class="pad explanation">
    <p class="cause">${toSentence(summary)}</p>
    ${formatExplanation(reply, Date.now()).map((sentence) => html`<p>${sentence}</p>`)}
    ${
      agents.length > 0 &&
      html`<dl class="properties">
        ${
          ruledOut.length > 0 &&
          html`<dt>Filtered out</dt>
          <dd>${ruledOut.map(
            ({ reason, agents: excluded }) =>
              html`<p>${formatNumber(excluded)} of ${pluralize(agentsSeen, 'agent')}: ${reason}</p>`,
          )}</dd>`
        }
        <dt>Closest fit</dt>
        <dd>${agents
          .slice(0, AGENTS_SHOWN)
          .map(
            ({ agentId, lacks }) =>
              html`<p><a href=${buildHref('agents', agentId)}>${getAgentName(agentId)}</a>: ${lacks.join('; ') || 'fits'}</p>`,
          )}</dd>
      </dl>`
    }
  </div>`;
}
