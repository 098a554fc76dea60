/**
 * Quota validation: checks that guarantees fit within the parent's guarantee and within all maxima.
 */

import type { Quantities, Tally } from '#protocol/resources/quantities.ts';
import { formatQuota, type Quota } from '#protocol/resources/role-quota.ts';
import type { Role } from '../scheduling/roles/role.ts';
import type { Roles } from '../scheduling/roles/roles.ts';

/** Percentages of percentages produce fractions of the smallest quantity. */
const TOLERANCE = 0.5;
/**
 * A pseudo resource for the sum of all percentages, which can exceed 100 even in a cluster without
 * agents.
 */
const PERCENT = '%';

/** The sum of the guarantees of a role's children, and the role's own guarantee. */
interface GuaranteeSum {
  readonly guaranteed: Quantities;
  readonly available: Quantities;
}

/** Has an entry for each role, including the root, whose children have guarantees. */
export type GuaranteeSums = ReadonlyMap<Role, GuaranteeSum>;

export function sumGuarantees(roles: Roles): GuaranteeSums {
  const all = new Map<Role, GuaranteeSum>();
  for (const parent of [roles.root, ...roles.all()]) {
    const quotas = [...parent.children.values()].flatMap(
      ({ settings }) => settings.guarantee ?? [],
    );
    if (quotas.length === 0) continue;
    const available = { ...roles.getGuarantee(parent), [PERCENT]: 100 };
    all.set(parent, { guaranteed: sumQuotas(quotas, available), available });
  }
  return all;
}

function sumQuotas(quotas: readonly Quota[], total: Quantities): Quantities {
  const sum: Tally = {};
  for (const quota of quotas) {
    const names = 'fraction' in quota ? total : quota.amounts;
    for (const name in names) {
      const amount = 'fraction' in quota ? quota.fraction * total[name]! : quota.amounts[name]!;
      sum[name] = (sum[name] ?? 0) + amount;
    }
  }
  return sum;
}

/**
 * Returns an error message if the change has increased an overcommitment. One that existed before,
 * because agents were lost, is tolerated.
 */
export function validateNoNewOvercommit(
  before: GuaranteeSums,
  after: GuaranteeSums,
): string | undefined {
  for (const [parent, { guaranteed, available }] of after) {
    const previous = before.get(parent);
    for (const name in guaranteed) {
      const excess = getExcess(guaranteed, available, name);
      if (excess <= TOLERANCE) continue;
      if (
        previous !== undefined &&
        excess <= getExcess(previous.guaranteed, previous.available, name)
      )
        continue;
      const whose = parent.parent === undefined ? 'all agents have' : `"${parent.name}" itself has`;
      const where = parent.parent === undefined ? 'roles' : `the roles under "${parent.name}"`;
      return `${where} would be guaranteed ${formatQuantity(name, guaranteed)}, and ${whose} ${formatQuantity(name, available)}`;
    }
  }
  return undefined;
}

function getExcess(guaranteed: Quantities, available: Quantities, name: string): number {
  return (guaranteed[name] ?? 0) - (available[name] ?? 0);
}

function formatQuantity(name: string, quantities: Quantities): string {
  const quantity = Math.round(quantities[name] ?? 0);
  return name === PERCENT ? `${quantity}%` : formatQuota({ amounts: { [name]: quantity } });
}

/**
 * Returns an error message if a guarantee of the role or a descendant exceeds a maximum above it.
 * `force` skips comparisons of amounts with percentages, which depend on the current agents.
 */
export function validateWithinMaxima(
  roles: Roles,
  changed: Role,
  force: boolean,
): string | undefined {
  for (const role of [changed, ...roles.all(changed)])
    for (const ancestor of role.path) {
      const { guarantee } = role.settings;
      const { maximum } = ancestor.settings;
      if (guarantee === undefined || maximum === undefined) continue;
      if (isWithin(roles, role, ancestor, force)) continue;
      return `"${role.name}" is guaranteed ${formatQuota(guarantee)}, and the maximum of "${ancestor.name}" is ${formatQuota(maximum)}`;
    }
  return undefined;
}

function isWithin(roles: Roles, role: Role, ancestor: Role, force: boolean): boolean {
  const guarantee = role.settings.guarantee!;
  const maximum = ancestor.settings.maximum!;
  // Percentages of different roles cannot be compared: each refers to its own parent.
  if ('fraction' in guarantee && 'fraction' in maximum)
    return role !== ancestor || guarantee.fraction <= maximum.fraction;
  if (force && ('fraction' in guarantee || 'fraction' in maximum)) return true;
  const guaranteed = 'fraction' in guarantee ? roles.getGuarantee(role) : guarantee.amounts;
  const max = roles.getMaximum(ancestor)!;
  return Object.keys(guaranteed).every(
    (name) => max[name] === undefined || guaranteed[name]! <= max[name] + TOLERANCE,
  );
}
