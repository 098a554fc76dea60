/**
 * The interface of scheduling policies. A policy only decides who is served next: placement chooses
 * the agent, and the ledger does the accounting. Every policy must pass testing/conformance.ts.
 */
import { type PolicyName, policyNames } from '#protocol/cluster/role-api.ts';
import type { Account, AllocationTotal, Role } from '../roles/role.ts';
import type { Roles } from '../roles/roles.ts';

/** A queued request, or the standing demand of an offer-based framework. */
export interface Queued {
  /** Within a role, a higher priority goes first. */
  readonly priority: number;
  /** Arrival order. */
  readonly order: number;
  /** The dominant share of the cluster that it needs. */
  readonly share: number;
  /** If several users wait in its role: the request whose place it takes towards other roles. */
  readonly turn?: Queued | undefined;
  /** If several users wait in its role: its user's fair-share load. The lowest goes first. */
  readonly load?: number;
}

/** A sort key, compared lexicographically. The lowest is served first. */
export type Rank = readonly (number | string)[];

export interface Policy {
  readonly name: PolicyName;
  /** Disables backfill: nothing is placed while the first request waits. */
  readonly isStrict: boolean;
  /**
   * The order within a queue depends on the cluster's size, so it changes when agents come or go.
   */
  readonly dependsOnShares: boolean;
  /** Disables fair share between the users of a role. */
  readonly ignoresUsers?: boolean;
  /** The frameworks of a role are ranked by the policy, and only their own users by fair share. */
  readonly ranksFrameworks?: true;
  /** The unused part of a role's guarantee is not allocated to other roles. */
  readonly keepsHeadroom?: true;
  /**
   * Ranks a role among its siblings: either its whole subtree (`role.allocated`), or an inner
   * role's own allocations (`role.own`), which compete with its children. The rank may change only
   * when that total changes. Without this function, roles are ignored.
   */
  readonly rankRole?: (role: Role, allocated: AllocationTotal) => Rank;
  /**
   * Ranks a framework's queue by its next entry, among the queues of the role or, without
   * `rankRole`, among all queues.
   */
  rankQueue(account: Account, next: Queued): Rank;
  /** Whether the role has less than its guarantee. Undefined if the policy has no guarantees. */
  readonly isBelowGuarantee?: (role: Role) => boolean;
  /** Orders two entries of one user in one queue. */
  isEarlier(a: Queued, b: Queued): boolean;
  /** Called for each placed entry. */
  onServed(entry: Queued): void;
}

export { type PolicyName, policyNames };

export interface PolicyDeps {
  readonly roles: Roles;
  /** Supported only by `fcfs`. */
  readonly isStrict: boolean;
}

export function byPriority(a: Queued, b: Queued): boolean {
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

/** Whether queue `a` is served before queue `b`. */
export function isBefore(
  policy: Policy,
  [a, nextOfA]: readonly [Account, Queued],
  [b, nextOfB]: readonly [Account, Queued],
): boolean {
  return isLess(getFullRank(policy, a, nextOfA), getFullRank(policy, b, nextOfB));
}

function getFullRank(policy: Policy, account: Account, next: Queued): Rank {
  const { role } = account;
  const queue = policy.rankQueue(account, next);
  const { rankRole } = policy;
  if (rankRole === undefined) return queue;
  const above = role.path.flatMap((one) => rankRole(one, one.allocated));
  return [...above, ...rankRole(role, role.own), ...queue];
}

/** Rounds away floating-point error, so that equal shares compare as equal. */
export function roundShare(part: number): number {
  return Math.round(part * 1e12) / 1e12;
}
