/**
 * How much one user may have of a role while others want something of it too, as YARN's CapacityScheduler reckons it
 * (UsersManager.computeUserLimit; `user-limit-factor`, `minimum-user-limit-percent`).
 */
import type { Quantities, Tally } from '../../../../protocol/resources/quantities.ts';
import type { Role } from './role.ts';
import type { Roles } from './roles.ts';

export interface UserLimit {
  /** The most that a user gets, as a multiple of the role's guarantee. */
  readonly factor: number;
  /** Part (0 to 1) of the guarantee that no user's limit is below. */
  readonly partMin: number;
  /** What the smallest task needs: limits are multiples of it. Of other resources they say nothing. */
  readonly step: Quantities;
}

/**
 * Whoever is over his limit gets nothing more; at it he gets once more. The limit is an equal part of what those hold who
 * wait, with one step more. Once the role holds more than its guarantee, what it holds stands in for that.
 */
export function isOverLimit(
  { factor, partMin, step }: UserLimit,
  roles: Roles,
  role: Role,
  heldByUser: ReadonlyMap<string, Quantities>,
  user: string,
): boolean {
  const { whole } = roles;
  const isMore = (a: Quantities, b: Quantities) => compare(a, b, step, whole) > 0;
  const greater = (a: Quantities, b: Quantities) => (isMore(b, a) ? b : a);
  const each = (amountOf: (name: string) => number): Quantities => {
    const amounts: Tally = {};
    for (const name in step) amounts[name] = amountOf(name);
    return amounts;
  };
  const up = (name: string, amount: number) =>
    Math.ceil(amount / step[name]! - EPSILON) * step[name]!;

  const promised = roles.guaranteeOf(role);
  const guarantee = greater(
    each((name) => wholeUnits(promised[name] ?? 0)),
    step,
  );
  let part = 0;
  for (const held of heldByUser.values()) part += sharesOf(held, step, whole)[0] ?? 0;
  const used = each((name) => up(name, part * (whole[name] ?? 0)));
  const capacity = isMore(guarantee, used) ? guarantee : each((name) => used[name]! + step[name]!);

  const waiting = [...role.waitingOf.keys()];
  const equal = each((name) => {
    const held = waiting.reduce((sum, other) => sum + (heldByUser.get(other)?.[name] ?? 0), 0);
    return (held + step[name]!) / Math.max(1, waiting.length);
  });
  const wanted = greater(
    equal,
    each((name) => capacity[name]! * partMin),
  );
  const most = each((name) => wholeUnits(guarantee[name]! * factor));
  const least = isMore(wanted, most) ? most : wanted;
  return isMore(
    heldByUser.get(user) ?? {},
    each((name) => up(name, least[name]!)),
  );
}

/** Sums of fractions differ in the last bits. */
const EPSILON = 1e-9;

/** Quantities are in thousandths, and YARN has no parts of a processor. */
function wholeUnits(quantity: number): number {
  return Math.floor(quantity / 1000 + EPSILON) * 1000;
}

/** By the resource of which there is the greatest part, and where these are equal by the next one. */
function compare(a: Quantities, b: Quantities, names: Quantities, whole: Quantities): number {
  const [ofA, ofB] = [sharesOf(a, names, whole), sharesOf(b, names, whole)];
  for (const [index, share] of ofA.entries())
    if (Math.abs(share - ofB[index]!) > EPSILON) return share - ofB[index]!;
  return 0;
}

function sharesOf(held: Quantities, names: Quantities, whole: Quantities): readonly number[] {
  const shares: number[] = [];
  for (const name in names) shares.push((held[name] ?? 0) / Math.max(1, whole[name] ?? 0));
  return shares.sort((a, b) => b - a);
}
