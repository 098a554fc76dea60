/**
 * A policy says who is next, and nothing else: where it runs is placement's business, who holds what the ledger's.
 * `testing/conformance.ts` is run for each.
 */
import { type PolicyName, policyNames } from '../../../../protocol/cluster/role-api.ts';
import type { Account, Held, Role } from '../roles/role.ts';
import type { Roles } from '../roles/roles.ts';

/** A request, or a framework that takes anything, as one for an agent's free room. */
export interface Turn {
  /** Greater goes first, within a role. */
  readonly priority: number;
  /** Smaller came earlier. */
  readonly order: number;
  /** Part of the whole that it needs of its scarcest resource. */
  readonly share: number;
}

/** Compared from the first number or text on; the least is served first. */
export type Rank = readonly (number | string)[];

export interface Policy {
  readonly name: PolicyName;
  /** Nobody is served while the first waits. */
  readonly isStrict: boolean;
  /** Two in one line may change their places when agents come or go. */
  readonly looksAtShares: boolean;
  /** What a role lacks of its guarantee is given to no other. */
  readonly keepsHeadroom?: true;
  /**
   * Among its siblings in the tree of roles: of a role with all below it (`role.held`), or of what an inner role has for
   * itself (`role.own`), which stands beside its children. Without it roles make no difference. Only what is held there
   * may change it.
   */
  readonly rankRole?: (role: Role, held: Held) => Rank;
  /** Of what one framework wants next in one role: among those of that role, or among all. */
  rankLine(account: Account, next: Turn): Rank;
  /** Of two in the same line. */
  isEarlier(a: Turn, b: Turn): boolean;
  /** Told of each that was served. */
  served(turn: Turn): void;
}

export { type PolicyName, policyNames };

export interface PolicyDeps {
  readonly roles: Roles;
  /** Only first come, first served can be. */
  readonly isStrict: boolean;
}

export function byPriority(a: Turn, b: Turn): boolean {
  return a.priority === b.priority ? a.order < b.order : a.priority > b.priority;
}

export function isLess(a: Rank, b: Rank): boolean {
  for (let index = 0; index < a.length; index++) {
    const one = a[index]!;
    const other = b[index]!;
    if (one !== other) return one < other;
  }
  return false;
}

/** Whether one of two lines is served before the other. */
export function isBefore(
  policy: Policy,
  [a, nextOfA]: readonly [Account, Turn],
  [b, nextOfB]: readonly [Account, Turn],
): boolean {
  return isLess(wholeRank(policy, a, nextOfA), wholeRank(policy, b, nextOfB));
}

function wholeRank(policy: Policy, account: Account, next: Turn): Rank {
  const { role } = account;
  const line = policy.rankLine(account, next);
  const { rankRole } = policy;
  if (rankRole === undefined) return line;
  const above = role.path.flatMap((one) => rankRole(one, one.held));
  return [...above, ...rankRole(role, role.own), ...line];
}

/** Sums of fractions in another order differ in the last bits, and are equal all the same. */
export function rounded(part: number): number {
  return Math.round(part * 1e12) / 1e12;
}
