/** Why a task waits, or would: what `mesozoo explain` and `submit --dry-run` print. */
import type { VNode } from 'preact';
import { agentNameOf } from '../../../protocol/agents/agent-ids.ts';
import { type Explanation, sentencesOf } from '../../../protocol/tasks/text/explain-words.ts';
import { html } from '../../view/html.ts';
import { hrefOf } from '../frame/address.ts';
import { count, plural } from '../parts/words.ts';

const AGENTS_SHOWN = 5;

export function asSentence(words: string): string {
  return `${words.charAt(0).toUpperCase()}${words.slice(1)}${words.endsWith('.') ? '' : '.'}`;
}

export function Why({ reply }: { reply: Explanation }): VNode {
  const { why, ruledOut = [], agents = [], agentsSeen = 0 } = reply;
  return html`<div class="pad why">
    <p class="cause">${asSentence(why)}</p>
    ${sentencesOf(reply).map((sentence) => html`<p>${sentence}</p>`)}
    ${
      agents.length > 0 &&
      html`<dl class="facts">
        ${
          ruledOut.length > 0 &&
          html`<dt>Ruled out</dt>
          <dd>${ruledOut.map(
            ({ reason, agents: lacking }) =>
              html`<p>${count(lacking)} of ${plural(agentsSeen, 'agent')}: ${reason}</p>`,
          )}</dd>`
        }
        <dt>Nearest</dt>
        <dd>${agents
          .slice(0, AGENTS_SHOWN)
          .map(
            ({ agentId, lacks }) =>
              html`<p><a href=${hrefOf('agents', agentId)}>${agentNameOf(agentId)}</a>: ${lacks.join('; ') || 'lacks nothing'}</p>`,
          )}</dd>
      </dl>`
    }
  </div>`;
}
