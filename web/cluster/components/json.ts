/** Shows users' data: a JSON value, or an error that their code has thrown. */
import type { VNode } from 'preact';
import type { CallError } from '../../../protocol/tasks/calls/worker-messages.ts';
import { html } from '../../ui/html.ts';

export function Json({ value, label }: { value: unknown; label: string }): VNode {
  return html`<pre class="data" role="region" aria-label=${label} tabindex="0">${formatJson(value)}</pre>`;
}

/** Indentation grows with the square of the depth. */
const INDENTED_DEPTH_MAX = 30;

function formatJson(value: unknown): string {
  const isObject = (each: unknown): each is object => typeof each === 'object' && each !== null;
  let level = [value].filter(isObject);
  for (let depth = 0; depth < INDENTED_DEPTH_MAX && level.length > 0; depth++)
    level = level.flatMap(Object.values).filter(isObject);
  return JSON.stringify(value, null, level.length > 0 ? 0 : 2);
}

export function ThrownError({ error: { name, message, stack } }: { error: CallError }): VNode {
  const summary = `${name}: ${message}`;
  // V8 begins a stack with the summary.
  const frames = stack?.startsWith(summary) ? stack.slice(summary.length + 1) : stack;
  return html`<p class="pad failed thrown">${summary}</p>
    ${frames && html`<pre class="data" role="region" aria-label="Stack" tabindex="0">${frames}</pre>`}`;
}
