import type { VNode } from 'preact';
import { type Content, classes, html } from '../../ui/html.ts';
import type { RequestState } from '../api/use-request.ts';
import { Since } from './time.ts';

export interface PanelProps {
  readonly title: Content;
  /** Small text after the title. */
  readonly note?: Content;
  /** Content at the right end of the header. */
  readonly side?: Content;
  /**
   * The panel's data source. The panel shows its loading and error states, so other panels are
   * unaffected.
   */
  readonly result?: RequestState<unknown>;
  readonly class?: string;
  readonly children?: Content;
}

export function Panel({
  title,
  note,
  side,
  result,
  class: name = '',
  children,
}: PanelProps): VNode {
  const sinceMs = result?.outdatedSinceMs;
  const age = classes({ outdated: sinceMs !== undefined, current: !!result && !sinceMs });
  return html`<section class=${`panel ${name} ${age}`}>
    <header>
      <h2>${title}</h2>
      ${note && html`<small>${note}</small>`}
      ${sinceMs && html`<span class="age"><${Since} atMs=${sinceMs} /> old</span>`}
      ${side && html`<div class="side">${side}</div>`}
    </header>
    ${result && html`<${LoadingState} result=${result} />`}
    ${children}
  </section>`;
}

/**
 * Hides transient errors while there is data to show: the panel has its age, and the banner at the
 * top the cause.
 */
function LoadingState({ result: { value, error } }: { result: RequestState<unknown> }): Content {
  if (error !== undefined && (value === undefined || !error.isTransient))
    return html`<p class="empty" role="status">Cannot load data: ${error.message}.</p>`;
  return value === undefined && html`<p class="empty loading">Loading …</p>`;
}
