import type { VNode } from 'preact';
import { html } from '../../ui/html.ts';
import { buildHref } from '../navigation/route.ts';
import { toSentence } from '../tasks/explanation.ts';

/**
 * Shows a master's message as a sentence. The commands that it quotes are set as code, and one that
 * only shows a task links to that task.
 */
export function Prose({ text }: { text: string }): VNode {
  const parts = toSentence(text).split(/"(mesozoo [^"]+)"/);
  return html`<p class="prose">${parts.map((part, at) => (at % 2 === 0 ? part : renderCommand(part)))}</p>`;
}

function renderCommand(command: string): VNode {
  const number = /^mesozoo (?:explain|logs) ([\d_]+)$/.exec(command)?.[1];
  return html`<code>${number ? html`<a href=${buildHref('task', number)}>${command}</a>` : command}</code>`;
}
