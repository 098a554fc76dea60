/**
 * Per-user limits within a role, computed as in YARN's CapacityScheduler
 * (UsersManager.computeUserLimit, `user-limit-factor` and `minimum-user-limit-percent`).
 */
import type { Quantities, Tally } from '#protocol/resources/quantities.ts';
import type { Role } from './role.ts';
import type { Roles } from './roles.ts';

export interface UserLimit {
  /** A user's maximum, as a multiple of the role's guarantee. */
  readonly factor: number;
  /** The lowest limit of any user, as a fraction (0 to 1) of the guarantee. */
  readonly partMin: number;
  /**
   * The size of the smallest task. Limits are multiples of it, and apply only to the resources that
   * it names.
   */
  readonly step: Quantities;
}

/**
 * A user above the limit gets no more; a user exactly at it gets one more task. The limit is an
 * equal share of what the users with pending requests hold, plus one step. Once the role exceeds
 * its guarantee, its allocation replaces the guarantee in the formula.
 */
export function isOverLimit(
  { factor, partMin, step }: UserLimit,
  roles: Roles,
  role: Role,
  heldByUser: ReadonlyMap<string, Quantities>,
  user: string,
): boolean {
  const { clusterTotal } = roles;
  const isMore = (a: Quantities, b: Quantities) => compare(a, b, step, clusterTotal) > 0;
  const greater = (a: Quantities, b: Quantities) => (isMore(b, a) ? b : a);
  const each = (amountOf: (name: string) => number): Quantities => {
    const amounts: Tally = {};
    for (const name in step) amounts[name] = amountOf(name);
    return amounts;
  };
  const up = (name: string, amount: number) =>
    Math.ceil(amount / step[name]! - EPSILON) * step[name]!;

  const roleGuarantee = roles.getGuarantee(role);
  const guarantee = greater(
    each((name) => wholeUnits(roleGuarantee[name] ?? 0)),
    step,
  );
  let part = 0;
  for (const allocated of heldByUser.values())
    part += getSortedShares(allocated, step, clusterTotal)[0] ?? 0;
  const used = each((name) => up(name, part * (clusterTotal[name] ?? 0)));
  const capacity = isMore(guarantee, used) ? guarantee : each((name) => used[name]! + step[name]!);

  const waiting = [...role.pendingGroupsByUser.keys()];
  const equal = each((name) => {
    const allocated = waiting.reduce((sum, other) => sum + (heldByUser.get(other)?.[name] ?? 0), 0);
    return (allocated + step[name]!) / Math.max(1, waiting.length);
  });
  const requested = greater(
    equal,
    each((name) => capacity[name]! * partMin),
  );
  const most = each((name) => wholeUnits(guarantee[name]! * factor));
  const least = isMore(requested, most) ? most : requested;
  return isMore(
    heldByUser.get(user) ?? {},
    each((name) => up(name, least[name]!)),
  );
}

/** Tolerance for floating-point error. */
const EPSILON = 1e-9;

/** Quantities are in thousandths, but YARN has no fractional cpus. */
function wholeUnits(quantity: number): number {
  return Math.floor(quantity / 1000 + EPSILON) * 1000;
}

/** Compares by dominant share, and on a tie by the next largest share. */
function compare(a: Quantities, b: Quantities, names: Quantities, whole: Quantities): number {
  const [ofA, ofB] = [getSortedShares(a, names, whole), getSortedShares(b, names, whole)];
  for (const [index, share] of ofA.entries())
    if (Math.abs(share - ofB[index]!) > EPSILON) return share - ofB[index]!;
  return 0;
}

function getSortedShares(
  allocated: Quantities,
  names: Quantities,
  whole: Quantities,
): readonly number[] {
  const shares: number[] = [];
  for (const name in names) shares.push((allocated[name] ?? 0) / Math.max(1, whole[name] ?? 0));
  return shares.sort((a, b) => b - a);
}
