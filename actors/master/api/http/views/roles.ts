/** Roles as operators see them. Mesos' quota is a role's guarantee and maximum; a part shows as what it comes to now. */

import { rolesDownTo } from '../../../../../protocol/cluster/role-names.ts';
import { Long, type Steps } from '../../../../../protocol/mesos/codec/long-messages.ts';
import type { Mesos } from '../../../../../protocol/mesos/messages.ts';
import { mesosRole } from '../../../../../protocol/mesos/resource-forms.ts';
import {
  add,
  amountsOf,
  inUnits,
  type Quantities,
} from '../../../../../protocol/resources/quantities.ts';
import type { Kernel } from '../../../leadership/kernel.ts';
import { RoleUsage } from '../../../operators/role-usage.ts';
import type { Role } from '../../../scheduling/roles/role.ts';
import type { Roles } from '../../../scheduling/roles/roles.ts';

export type Amounts = Readonly<Record<string, number>>;

/** As `/roles` shows it: all amounts are with those of the roles below. */
function roleView(roles: Roles, name: string, frameworks: Iterable<string>, usage: RoleUsage) {
  const role = roles.find(name);
  const { allocated, offered, reserved, consumed } = usage.of(name);
  const both = { ...allocated };
  add(both, offered);
  return {
    name: mesosRole(name),
    weight: role?.settings.weight ?? 1,
    quota: { role: mesosRole(name), ...quotaOf(roles, role), consumed: amountsOf(consumed) },
    resources: amountsOf(both),
    allocated: amountsOf(allocated),
    offered: amountsOf(offered),
    reserved: amountsOf(reserved),
    frameworks: [...frameworks],
  };
}
type RoleView = ReturnType<typeof roleView>;

export function* rolesView(kernel: Kernel, form = (role: RoleView): object => role): Steps<Long> {
  const { roles, frameworks } = kernel;
  const usage = new RoleUsage(kernel);
  yield;
  const members = new Map(usage.names().map((name) => [name, new Set<string>()]));
  for (const { name, accounts } of roles.all())
    members.set(
      name,
      new Set(accounts.keys().filter((id) => frameworks.get(id)?.isTornDown === false)),
    );
  for (const framework of [...frameworks.all()]) {
    if (framework.isBundled || framework.isTornDown) continue;
    for (const role of framework.roles) {
      for (const name of rolesDownTo(role)) members.set(name, members.get(name) ?? new Set());
      members.get(role)?.add(framework.id);
    }
    yield;
  }
  const names = [...members.keys()].sort((a, b) => (mesosRole(a) < mesosRole(b) ? -1 : 1));
  return new Long({
    roles: names.values().map((name) => form(roleView(roles, name, members.get(name)!, usage))),
  });
}

export function roleMessage({ name, weight, frameworks, resources }: RoleView): Mesos<'Role'> {
  const { ports: _, ...scalars } = resources;
  return {
    name,
    weight,
    frameworks: frameworks.map((value) => ({ value })),
    resources: entriesOf(scalars),
  };
}

/** A weight of 1 shows where it can only have been set for its own sake. */
export function weightsView({ roles }: Kernel): Mesos<'WeightInfo'>[] {
  return [...roles.all()]
    .filter((role) => role.isSet && (role.settings.weight !== 1 || role.hasDefaults))
    .map(({ name, settings }) => ({ role: mesosRole(name), weight: settings.weight }))
    .reverse();
}

export function quotaView({ roles }: Kernel): Mesos<'quota.QuotaStatus'> {
  const all = [...roles.all()]
    .filter(hasQuota)
    .map((role) => ({ role: mesosRole(role.name), ...quotaOf(roles, role) }));
  const scalars = (amounts: Amounts) =>
    Object.fromEntries(inOrder(amounts).map(([name, value]) => [name, { value }]));
  return {
    infos: all.map(({ role, guarantee }) => ({ role, guarantee: entriesOf(guarantee) })),
    configs: all.map(({ role, guarantee, limit }) => ({
      role,
      guarantees: scalars(guarantee),
      limits: scalars(limit),
    })),
  };
}

export function hasQuota(role: Role | undefined): boolean {
  return (role?.settings.guarantee ?? role?.settings.maximum) !== undefined;
}

export function quotaOf(roles: Roles, role: Role | undefined) {
  const bound = role?.settings.guarantee;
  const guarantee = bound && ('amounts' in bound ? bound.amounts : roles.guaranteeOf(role));
  return { guarantee: amountsOf(guarantee ?? {}), limit: withZeros(role && roles.maximumOf(role)) };
}

export function inOrder(amounts: Amounts): [name: string, amount: number][] {
  return Object.entries(amounts).sort(([a], [b]) => (a < b ? -1 : 1));
}

function withZeros(quantities: Quantities = {}): Amounts {
  return Object.fromEntries(inOrder(quantities).map(([name, one]) => [name, inUnits(one)]));
}

function entriesOf(amounts: Amounts): Mesos<'Resource'>[] {
  return inOrder(amounts).map(([name, value]) => ({ name, type: 'SCALAR', scalar: { value } }));
}
