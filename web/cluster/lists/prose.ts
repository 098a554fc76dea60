import type { VNode } from 'preact';
import { html } from '../../ui/html.ts';
import { toSentence } from '../tasks/explanation.ts';

/** Shows a master's message as a sentence. The commands that it quotes are set as code. */
export function Prose({ text }: { text: string }): VNode {
  const parts = toSentence(text).split(/"(mesozoo [^"]+)"/);
  return html`<p class="prose">${parts.map((part, at) => (at % 2 === 0 ? part : html`<code>${part}</code>`))}</p>`;
}
