import { type Content, html } from '../../ui/html.ts';
import { hasPermission } from '../api/permissions.ts';
import { buildChartsHref } from '../navigation/route.ts';

/** Links to the statecharts of the actors in `of`, such as `agent.ID`. Only operators may view them. */
export function ChartLink({
  of,
  label = 'Statechart',
  tabIndex,
  class: className = 'link',
}: {
  of: readonly string[];
  label?: string;
  tabIndex?: number;
  class?: string;
}): Content {
  if (!hasPermission('operate')) return undefined;
  return html`<a class=${className} tabindex=${tabIndex} href=${buildChartsHref(...of)}>${label}</a>`;
}
