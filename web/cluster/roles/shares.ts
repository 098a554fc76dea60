/** Loads and renders the roles' shares of the cluster, for the Overview and the Roles view. */
import type { VNode } from 'preact';
import type {
  Amounts,
  PolicyName,
  PolicySetting,
  RoleView,
} from '../../../protocol/cluster/role-api.ts';
import { classes, html } from '../../ui/html.ts';
import { asApiError } from '../api/api-error.ts';
import { onlyCommands } from '../api/calls.ts';
import { sendRequest } from '../api/connection.ts';
import { type RequestState, usePolling } from '../api/use-request.ts';
import {
  formatAmount,
  formatNumber,
  formatPercent,
  formatResourceName,
} from '../components/format.ts';
import { buildHref } from '../navigation/route.ts';

export const policyLabels: Readonly<
  Record<PolicyName, readonly [name: string, short: string, description: string]>
> = {
  fcfs: [
    'First come, first served',
    'FCFS',
    'Tasks start in submission order. Weights and guarantees are ignored; maximums apply.',
  ],
  lrf: [
    'Least resources first',
    'LRF',
    'The smallest request starts first. Weights and guarantees are ignored; maximums apply.',
  ],
  capacity: [
    'Capacity',
    '',
    'The role furthest below its guarantee goes first. Borrowed resources are reclaimed by preemption.',
  ],
  drf: [
    'Dominant resource fairness',
    'DRF',
    'The role with the smallest weighted dominant share goes first. Guaranteed resources are reserved.',
  ],
};

export interface RoleStatus extends RoleView {
  /**
   * All waiting tasks. `waiting` counts only resource requests, so it omits held and blocked tasks
   * and the rest of a large array.
   */
  readonly tasksWaiting?: number | undefined;
}

export interface RolesState {
  readonly roles: readonly RoleStatus[];
  /** True if the list was truncated. */
  readonly more: boolean;
  readonly policy: PolicySetting;
}

const PAGES_MAX = 4;

export function useRoles(): RequestState<RolesState> {
  return usePolling('roles', async () => {
    const [{ policy, strict }, tasks] = await Promise.all([
      sendRequest('policy.get', {}),
      sendRequest('task.search', { search: onlyCommands(''), limit: 0, byRole: true }).catch(
        asApiError,
      ),
    ]);
    // The roles are worth showing even if the search fails. `Counts` then falls back to `waiting`.
    const counted = tasks instanceof Error ? [] : (tasks.waitingByRole ?? []);
    const tasksWaiting = new Map(counted.map(({ role, waiting }) => [role, waiting]));
    const roles: RoleStatus[] = [];
    let more = true;
    for (let page = 0; more && page < PAGES_MAX; page++) {
      const reply = await sendRequest('role.list', {
        after: roles.at(-1)?.role,
        limit: 500,
      });
      roles.push(
        ...reply.roles.map((one) => ({ ...one, tasksWaiting: tasksWaiting.get(one.role) })),
      );
      more = reply.more;
    }
    return { roles, more, policy: { policy, strict } };
  });
}

/** Returns the dominant resource and its share of the total. Ports are ignored. */
export function getDominantResource(
  amounts: Amounts,
  total: Amounts,
): { name: string; part: number } {
  return Object.keys(total)
    .filter((name) => name !== 'ports')
    .map((name) => ({ name, part: (amounts[name] ?? 0) / total[name]! }))
    .reduce((most, one) => (one.part > most.part ? one : most), { name: 'cpus', part: 0 });
}

/**
 * Returns the resource in which a waiting role falls short, if it is below its guarantee in every
 * resource and the policy honours guarantees.
 */
export function findShortfall(
  { settings, guaranteed, allocated, waiting }: RoleView,
  { policy }: PolicySetting,
) {
  if (waiting === 0 || settings.guarantee === undefined || !['drf', 'capacity'].includes(policy))
    return undefined;
  const { name, part } = getDominantResource(allocated, guaranteed);
  const first = Object.keys(guaranteed)[0];
  return part >= 1 ? undefined : part > 0 ? name : first;
}

export interface ShareProps {
  readonly role: RoleView;
  readonly total: Amounts;
  readonly policy: PolicySetting;
}

/** Renders two table cells: the share as a bar and as text. */
export function Share({ role, total, policy }: ShareProps): VNode {
  const shortResource = findShortfall(role, policy);
  const guarantee = role.settings.guarantee === undefined ? {} : role.guaranteed;
  const name =
    shortResource ??
    getDominantResource(Object.keys(role.allocated).length > 0 ? role.allocated : guarantee, total)
      .name;
  const getShare = (amounts: Amounts) => Math.min(1, (amounts[name] ?? 0) / (total[name] || 1));
  const style = {
    '--share': 100 * getShare(role.allocated),
    ...(guarantee[name] && { '--guarantee': 100 * getShare(guarantee) }),
  };
  return html`<td class="bar">
      <span class=${classes({ share: true, short: shortResource !== undefined })} style=${style}></span>
    </td>
    <td class="wraps">
      ${getShare(role.allocated) > 0 || shortResource ? `${formatPercent(getShare(role.allocated))} of ${formatResourceName(name)}` : html`<small>none</small>`}
      ${role.lent?.cpus && `, ${formatAmount('cpus', role.lent.cpus)} lent`}
      ${shortResource && html`, <span class="warning shortfall">${formatPercent(getShare(guarantee))} guaranteed</span>`}
    </td>`;
}

/** Renders two table cells: the numbers of running and waiting tasks. */
export function Counts({
  role: { role, tasks, waiting, tasksWaiting },
}: {
  role: RoleStatus;
}): VNode {
  const renderCount = (number: number, state: string) =>
    number === 0
      ? html`<small>0</small>`
      : html`<a href=${buildHref('tasks', '', { q: `role:${role} state:${state}` })}>${formatNumber(number)}</a>`;
  return html`<td class="right wide-only">${renderCount(tasks, 'running')}</td><td class="right">${renderCount(tasksWaiting ?? waiting, 'waiting')}</td>`;
}

export const shareLegend = html`<span><i class="legend-key dark"></i>allocated</span><span><i class="legend-key tick"></i>guaranteed</span>`;
