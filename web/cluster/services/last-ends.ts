/** The panel that shows why each instance of a service last ended. */
import type { VNode } from 'preact';
import { formatEnd, isPlannedEnd, selectEnds } from '../../../protocol/services/service-alerts.ts';
import type { ServiceStatus } from '../../../protocol/services/service-views.ts';
import { replaceIds } from '../../../protocol/tasks/text/abbreviate.ts';
import { html } from '../../ui/html.ts';
import { formatNumber } from '../components/format.ts';
import { Panel } from '../components/panel.ts';
import { StatusIcon } from '../components/status-icon.ts';
import { Clock } from '../components/time.ts';
import { buildHref } from '../navigation/route.ts';

export function LastEnds({ service }: { service: ServiceStatus }): VNode {
  const { lastEnds: ends = [], instances } = service;
  const shown = selectEnds(ends);
  const note = shown.length < ends.length && `${shown.length} of ${formatNumber(ends.length)}`;
  const items = shown.map((end) => {
    const { index, version, atMs, taskId } = end;
    const hasCompleted = instances.some(
      (one) => one.taskId === taskId && one.state === 'completed',
    );
    return html`<li key=${index} class="status-summary">
      <${StatusIcon} kind=${hasCompleted ? 'done' : isPlannedEnd(end) ? 'ended' : 'warn'} />
      <div>
        <p>Instance ${index}: ${replaceIds(formatEnd(end), [])}</p>
        <p>
          <small>Version ${version}, <${Clock} atMs=${atMs} seconds /></small>${' '}
          <a href=${buildHref('task', taskId)} aria-label=${`Previous output of instance ${index}`}>Previous output</a>
        </p>
      </div>
    </li>`;
  });
  return html`<${Panel} title="Why instances last ended" note=${note} class="last-ends">
    <ul class="pad service-details">${items}</ul>
  <//>`;
}
