import type { VNode } from 'preact';
import { type Content, html } from '../../ui/html.ts';
import type { RequestState } from '../api/use-request.ts';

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
  return html`<section class=${`panel ${name}`}>
    <header>
      <h2>${title}</h2>
      ${note && html`<small>${note}</small>`}
      ${side && html`<div class="side">${side}</div>`}
    </header>
    ${result && html`<${LoadingState} result=${result} />`}
    ${children}
  </section>`;
}

/**
 * Hides transient errors while there is data to show: the banner at the top reports a lost
 * connection or leader.
 */
function LoadingState({ result: { value, error } }: { result: RequestState<unknown> }): Content {
  if (error !== undefined && (value === undefined || !error.isTransient))
    return html`<p class="empty" role="status">Cannot load data: ${error.message}.</p>`;
  return value === undefined && html`<p class="empty loading">Loading …</p>`;
}
