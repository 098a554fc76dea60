/** What roles have of the cluster: for Now, and for Roles. */
import type { VNode } from 'preact';
import type {
  Amounts,
  PolicyName,
  PolicySetting,
  RoleReplies,
  RoleView,
} from '../../../protocol/cluster/role-api.ts';
import type { SearchReply } from '../../../protocol/tasks/task-search.ts';
import { classes, html } from '../../view/html.ts';
import { hrefOf } from '../frame/address.ts';
import { ask } from '../link/link.ts';
import { asRefusal } from '../link/refusal.ts';
import { type Asked, useLoaded } from '../link/use-asked.ts';
import { count, percent, resourceName } from '../parts/words.ts';

export const policyWords: Readonly<
  Record<PolicyName, readonly [name: string, short: string, meaning: string]>
> = {
  fcfs: [
    'First come',
    'FCFS',
    'In the order of submission. Weights and guarantees do not count; maxima do.',
  ],
  lrf: [
    'Least resources',
    'LRF',
    'The smallest request first. Weights and guarantees do not count; maxima do.',
  ],
  capacity: [
    'Capacity',
    '',
    'The role that has the least of its guarantee. What it has lent is taken back.',
  ],
  drf: [
    'Smallest share',
    'DRF',
    'Of what a role has most of, by weight. Guarantees are kept free.',
  ],
};

export interface RoleNow extends RoleView {
  /** `waiting` counts requests for resources: not what is held or blocked, nor the rest of a long array. */
  readonly tasksWaiting?: number | undefined;
}

export interface RolesNow {
  readonly roles: readonly RoleNow[];
  /** There are more than were read. */
  readonly more: boolean;
  readonly policy: PolicySetting;
}

const PAGES_MAX = 4;

export function useRoles(): Asked<RolesNow> {
  return useLoaded('roles', async () => {
    const [{ policy, strict }, tasks] = await Promise.all([
      ask<PolicySetting>('policy.get'),
      ask<SearchReply>('task.search', { limit: 0, byRole: true }).catch(asRefusal),
    ]);
    const counted = tasks instanceof Error ? [] : (tasks.waitingByRole ?? []);
    const tasksWaiting = new Map(counted.map(({ role, waiting }) => [role, waiting]));
    const roles: RoleNow[] = [];
    let more = true;
    for (let page = 0; more && page < PAGES_MAX; page++) {
      const reply = await ask<RoleReplies['list']>('role.list', {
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

/** Of the resource of which it is the greatest part. Ports make no share. */
export function dominant(amounts: Amounts, whole: Amounts): { name: string; part: number } {
  return Object.keys(whole)
    .filter((name) => name !== 'ports')
    .map((name) => ({ name, part: (amounts[name] ?? 0) / whole[name]! }))
    .reduce((most, one) => (one.part > most.part ? one : most), { name: 'cpus', part: 0 });
}

/** The resource of its guarantee, where it waits and has less than that of each; under a policy that keeps guarantees. */
export function owedTo(
  { settings, guaranteed, held, waiting }: RoleView,
  { policy }: PolicySetting,
) {
  if (waiting === 0 || settings.guarantee === undefined || !['drf', 'capacity'].includes(policy))
    return undefined;
  const { name, part } = dominant(held, guaranteed);
  const first = Object.keys(guaranteed)[0];
  return part >= 1 ? undefined : part > 0 ? name : first;
}

export interface ShareProps {
  readonly role: RoleView;
  readonly whole: Amounts;
  readonly policy: PolicySetting;
  /** What it would come to after a change. */
  readonly after?: Amounts | undefined;
}

/** Two cells of a table: the bar, and the same in words. */
export function Share({ role, whole, policy, after }: ShareProps): VNode {
  const owed = owedTo(role, policy);
  const promised = role.settings.guarantee === undefined ? {} : role.guaranteed;
  const name =
    owed ?? dominant(Object.keys(role.held).length > 0 ? role.held : promised, whole).name;
  const partOf = (amounts: Amounts) => Math.min(1, (amounts[name] ?? 0) / (whole[name] || 1));
  const style = {
    '--has': 100 * partOf(role.held),
    ...(promised[name] && { '--sure': 100 * partOf(promised) }),
  };
  return html`<td class="bar">
      <span class=${classes({ share: true, short: owed !== undefined })} style=${style}>
        ${after && html`<i class="after" style=${{ '--after': 100 * partOf(after) }}></i>`}
      </span>
    </td>
    <td class="wraps">
      ${partOf(role.held) > 0 || owed ? `${percent(partOf(role.held))} of ${resourceName(name)}` : html`<small>nothing</small>`}
      ${owed && html`, <span class="warned due">${percent(partOf(promised))} due</span>`}
    </td>`;
}

/** Two more: how many run, and how many wait. */
export function Counts({ role: { role, tasks, waiting, tasksWaiting } }: { role: RoleNow }): VNode {
  const figure = (number: number, state: string) =>
    number === 0
      ? html`<small>0</small>`
      : html`<a href=${hrefOf('tasks', '', { q: `role:${role} state:${state}` })}>${count(number)}</a>`;
  return html`<td class="right wide">${figure(tasks, 'running')}</td><td class="right">${figure(tasksWaiting ?? waiting, 'waiting')}</td>`;
}

export const shareKey = html`<span><i class="key dark"></i>has</span><span><i class="key tick"></i>guaranteed</span>`;
