/**
 * Recomputes the allocation of each role from the launch znodes and compares it with the role's
 * quota.
 */

import {
  add,
  type Quantities,
  type Tally,
  tally,
  toQuantities,
} from '#protocol/resources/quantities.ts';
import type { ResourceRequest, Resources } from '#protocol/resources/resources.ts';
import { DEFAULT_ROLE } from '#protocol/resources/role-names.ts';
import { parseQuota } from '#protocol/resources/role-quota.ts';
import type { LiveLaunch, SchedulingOracle } from '../../oracles/scheduling-oracle.ts';

/** The role and its ancestors, outermost first: `a`, `a/b`. */
export function listRolePath(role: string): readonly string[] {
  const parts = role.split('/');
  return parts.map((_, index) => parts.slice(0, index + 1).join('/'));
}

/** Returns one launch for each allocation. The launches of a series share theirs. */
export function listAllocated(oracle: SchedulingOracle): readonly LiveLaunch[] {
  const bySeries = oracle.launches
    .values()
    .map((launch) => [launch.node.info.series ?? launch.attemptId, launch] as const);
  return [...new Map(bySeries).values()];
}

export function sumAllocation(
  oracle: SchedulingOracle,
  role: string,
): { held: Quantities; tasks: number } {
  const held: Tally = tally();
  let tasks = 0;
  for (const { node } of listAllocated(oracle)) {
    if (!`${node.role ?? DEFAULT_ROLE}/`.startsWith(`${role}/`)) continue;
    add(held, toQuantities(node.resources));
    // Tasks of offer-based frameworks have no user and do not count towards task limits.
    if (node.user !== '') tasks += 1;
  }
  return { held, tasks };
}

/**
 * Describes the limit that the role or an ancestor exceeds with these additional resources.
 * Percentage limits are ignored, because their value depends on which agents the master knows.
 */
export function findExceededLimit(
  oracle: SchedulingOracle,
  role: string,
  addition: { readonly resources: Resources | ResourceRequest; readonly isHeld: boolean },
): string | undefined {
  const need = toQuantities(addition.resources);
  for (const name of listRolePath(role)) {
    const settings = oracle.roles.get(name);
    if (settings === undefined) continue;
    const { held, tasks } = sumAllocation(oracle, name);
    const addedCount = addition.isHeld ? 0 : 1;
    // The workload has a single user.
    const tasksMax = Math.min(
      settings.tasksMax ?? Number.POSITIVE_INFINITY,
      settings.tasksPerUserMax ?? Number.POSITIVE_INFINITY,
    );
    if (tasks + addedCount > tasksMax)
      return `${name} runs ${tasks + addedCount} tasks, but its limit is ${tasksMax}`;
    for (const text of [settings.maximum, settings.maximumPerUser]) {
      const maximum = text === undefined ? undefined : parseQuota(text);
      if (maximum === undefined || !('amounts' in maximum)) continue;
      for (const [resource, limit] of Object.entries(maximum.amounts)) {
        const sum = (held[resource] ?? 0) + addedCount * (need[resource] ?? 0);
        if ((need[resource] ?? 0) > 0 && sum > limit)
          return `${name} is allocated ${sum / 1000} ${resource}, but its maximum is ${text}`;
      }
    }
  }
  return undefined;
}
