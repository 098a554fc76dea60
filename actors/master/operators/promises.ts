/** Whether what roles are guaranteed can be kept: by those above them, and within their maxima. */

import { type Bound, boundText } from '../../../protocol/cluster/role-bounds.ts';
import type { Quantities, Tally } from '../../../protocol/resources/quantities.ts';
import type { Role } from '../scheduling/roles/role.ts';
import type { Roles } from '../scheduling/roles/roles.ts';

/** Deps of parts come to fractions of the smallest quantity. */
const TOLERANCE = 0.5;
/** Stands among the names of resources for the sum of all parts, which may be too much without any agent. */
const PARTS = '%';

/** What the children of a role are guaranteed together. */
interface Promised {
  readonly promised: Quantities;
  readonly there: Quantities;
}

/** Of every role whose children are guaranteed something, and of the root. */
export type Promises = ReadonlyMap<Role, Promised>;

export function promisesIn(roles: Roles): Promises {
  const all = new Map<Role, Promised>();
  for (const parent of [roles.root, ...roles.all()]) {
    const bounds = [...parent.children.values()].flatMap(
      ({ settings }) => settings.guarantee ?? [],
    );
    if (bounds.length === 0) continue;
    const there = { ...roles.guaranteeOf(parent), [PARTS]: 100 };
    all.set(parent, { promised: sumOf(bounds, there), there });
  }
  return all;
}

function sumOf(bounds: readonly Bound[], whole: Quantities): Quantities {
  const sum: Tally = {};
  for (const bound of bounds) {
    const names = 'part' in bound ? whole : bound.amounts;
    for (const name in names) {
      const amount = 'part' in bound ? bound.part * whole[name]! : bound.amounts[name]!;
      sum[name] = (sum[name] ?? 0) + amount;
    }
  }
  return sum;
}

/** What a change has made worse, in words. What was too much before, because agents have gone, is not its fault. */
export function newlyTooMuch(before: Promises, after: Promises): string | undefined {
  for (const [parent, { promised, there }] of after) {
    const former = before.get(parent);
    for (const name in promised) {
      const excess = excessOf(promised, there, name);
      if (excess <= TOLERANCE) continue;
      if (former !== undefined && excess <= excessOf(former.promised, former.there, name)) continue;
      const whose = parent.parent === undefined ? 'all agents have' : `"${parent.name}" itself has`;
      const where = parent.parent === undefined ? 'roles' : `the roles under "${parent.name}"`;
      return `${where} would be guaranteed ${textOf(name, promised)}, and ${whose} ${textOf(name, there)}`;
    }
  }
  return undefined;
}

function excessOf(promised: Quantities, there: Quantities, name: string): number {
  return (promised[name] ?? 0) - (there[name] ?? 0);
}

function textOf(name: string, quantities: Quantities): string {
  const quantity = Math.round(quantities[name] ?? 0);
  return name === PARTS ? `${quantity}%` : boundText({ amounts: { [name]: quantity } });
}

/**
 * A guarantee, of the role or of one below it, that is more than a maximum there, in words. What only the agents of now
 * say, amounts beside parts, is left out with `force`.
 */
export function overMaximum(roles: Roles, changed: Role, force: boolean): string | undefined {
  for (const role of [changed, ...roles.all(changed)])
    for (const above of role.path) {
      const { guarantee } = role.settings;
      const { maximum } = above.settings;
      if (guarantee === undefined || maximum === undefined) continue;
      if (isWithin(roles, role, above, force)) continue;
      return `"${role.name}" is guaranteed ${boundText(guarantee)}, and the maximum of "${above.name}" is ${boundText(maximum)}`;
    }
  return undefined;
}

function isWithin(roles: Roles, role: Role, above: Role, force: boolean): boolean {
  const guarantee = role.settings.guarantee!;
  const maximum = above.settings.maximum!;
  // Deps of different roles cannot be compared: each is one of what its own parent has.
  if ('part' in guarantee && 'part' in maximum)
    return role !== above || guarantee.part <= maximum.part;
  if (force && ('part' in guarantee || 'part' in maximum)) return true;
  const promised = 'part' in guarantee ? roles.guaranteeOf(role) : guarantee.amounts;
  const most = roles.maximumOf(above)!;
  return Object.keys(promised).every(
    (name) => most[name] === undefined || promised[name]! <= most[name] + TOLERANCE,
  );
}
