import type { VNode } from 'preact';
import { type Content, html } from '../../view/html.ts';
import type { Asked } from '../link/use-asked.ts';

export interface PanelProps {
  readonly title: Content;
  /** Small, behind the title. */
  readonly note?: Content;
  /** At the other end of that line. */
  readonly side?: Content;
  /** What it shows: the panel says so while that is missing, and the others work. */
  readonly asked?: Asked<unknown>;
  readonly class?: string;
  readonly children?: Content;
}

export function Panel({ title, note, side, asked, class: name = '', children }: PanelProps): VNode {
  return html`<section class=${`panel ${name}`}>
    <header>
      <h2>${title}</h2>
      ${note && html`<small>${note}</small>`}
      ${side && html`<div class="side">${side}</div>`}
    </header>
    ${asked && html`<${Missing} asked=${asked} />`}
    ${children}
  </section>`;
}

/** A lost connection or leader is told once, at the top: what is known stays in sight. */
function Missing({ asked: { value, error } }: { asked: Asked<unknown> }): Content {
  if (error !== undefined && (value === undefined || !error.isPassing))
    return html`<p class="empty" role="status">This cannot be shown: ${error.message}.</p>`;
  return value === undefined && html`<p class="empty loading">Loading …</p>`;
}
