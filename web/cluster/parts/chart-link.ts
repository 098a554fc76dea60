import type { VNode } from 'preact';
import { html } from '../../view/html.ts';
import { chartsHref } from '../frame/address.ts';
import { may } from '../link/rights.ts';

/** `of`: session ids, `agent.ID`. */
export function ChartLink({
  of,
  label = 'Statechart',
}: {
  of: readonly string[];
  label?: string;
}): VNode {
  return may('operate')
    ? html`<a class="link" href=${chartsHref(...of)}>${label}</a>`
    : html`<span class="small" title="Only operators">${label}<span class="unseen">: only operators</span></span>`;
}
