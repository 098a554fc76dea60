/**
 * Roles in the format of the operator API. Mesos' quota maps to a role's guarantee and maximum; a
 * percentage is shown as its current amount.
 */

import type { Kernel } from '#actors/master/kernel/kernel.ts';
import { RoleUsage } from '#actors/master/operators/role-usage.ts';
import type { Role } from '#actors/master/scheduling/roles/role.ts';
import type { Roles } from '#actors/master/scheduling/roles/roles.ts';
import { LazyMessage, type Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';
import { toMesosRole } from '#protocol/mesos/resource-format.ts';
import { add, inUnits, type Quantities, toAmounts } from '#protocol/resources/quantities.ts';
import { listRolePath } from '#protocol/resources/role-names.ts';

export type Amounts = Readonly<Record<string, number>>;

/** One entry of `/roles`. All amounts include descendant roles. */
function roleView(roles: Roles, name: string, frameworks: Iterable<string>, usage: RoleUsage) {
  const role = roles.find(name);
  const { allocated, offered, reserved, consumed } = usage.of(name);
  const both = { ...allocated };
  add(both, offered);
  return {
    name: toMesosRole(name),
    weight: role?.settings.weight ?? 1,
    quota: { role: toMesosRole(name), ...getQuota(roles, role), consumed: toAmounts(consumed) },
    resources: toAmounts(both),
    allocated: toAmounts(allocated),
    offered: toAmounts(offered),
    reserved: toAmounts(reserved),
    frameworks: [...frameworks],
  };
}
type RoleView = ReturnType<typeof roleView>;

export function* rolesView(
  kernel: Kernel,
  format = (role: RoleView): object => role,
): Steps<LazyMessage> {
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
      for (const name of listRolePath(role)) members.set(name, members.get(name) ?? new Set());
      members.get(role)?.add(framework.id);
    }
    yield;
  }
  const names = [...members.keys()].sort((a, b) => (toMesosRole(a) < toMesosRole(b) ? -1 : 1));
  return new LazyMessage({
    roles: names.values().map((name) => format(roleView(roles, name, members.get(name)!, usage))),
  });
}

export function roleMessage({ name, weight, frameworks, resources }: RoleView): Mesos<'Role'> {
  const { ports: _, ...scalars } = resources;
  return {
    name,
    weight,
    frameworks: frameworks.map((value) => ({ value })),
    resources: toScalarResources(scalars),
  };
}

/**
 * The default weight of 1 is listed only if the role has no other setting, in which case it was set
 * explicitly.
 */
export function weightsView({ roles }: Kernel): Mesos<'WeightInfo'>[] {
  return [...roles.all()]
    .filter((role) => role.isConfigured && (role.settings.weight !== 1 || role.hasDefaults))
    .map(({ name, settings }) => ({ role: toMesosRole(name), weight: settings.weight }))
    .reverse();
}

export function quotaView({ roles }: Kernel): Mesos<'quota.QuotaStatus'> {
  const all = [...roles.all()]
    .filter(hasQuota)
    .map((role) => ({ role: toMesosRole(role.name), ...getQuota(roles, role) }));
  const scalars = (amounts: Amounts) =>
    Object.fromEntries(sortAmounts(amounts).map(([name, value]) => [name, { value }]));
  return {
    infos: all.map(({ role, guarantee }) => ({ role, guarantee: toScalarResources(guarantee) })),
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

export function getQuota(roles: Roles, role: Role | undefined) {
  const bound = role?.settings.guarantee;
  const guarantee = bound && ('amounts' in bound ? bound.amounts : roles.getGuarantee(role));
  return {
    guarantee: toAmounts(guarantee ?? {}),
    limit: withZeros(role && roles.getMaximum(role)),
  };
}

export function sortAmounts(amounts: Amounts): [name: string, amount: number][] {
  return Object.entries(amounts).sort(([a], [b]) => (a < b ? -1 : 1));
}

function withZeros(quantities: Quantities = {}): Amounts {
  return Object.fromEntries(sortAmounts(quantities).map(([name, one]) => [name, inUnits(one)]));
}

function toScalarResources(amounts: Amounts): Mesos<'Resource'>[] {
  return sortAmounts(amounts).map(([name, value]) => ({ name, type: 'SCALAR', scalar: { value } }));
}
