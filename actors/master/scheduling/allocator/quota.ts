/**
 * Enforces the quotas of roles and of the users in them, and explains which quota blocks a request.
 */

import { findExceeded, inUnits } from '../../../../protocol/resources/quantities.ts';
import type { Ledger } from '../ledger/ledger.ts';
import type { Role } from '../roles/role.ts';
import { isOverLimit } from '../roles/user-limit.ts';
import type { Headroom } from './headroom.ts';
import type { QueueEntry, RequestGroup } from './request-queue.ts';

export interface QuotaViolation {
  readonly role: string;
  /** Completes the sentence "role X has …". */
  readonly description: string;
  /** The role setting that blocks the request. */
  readonly setting: 'tasksMax' | 'tasksPerUserMax' | 'maximum' | 'userLimit' | 'guarantee';
  /** The request alone exceeds the setting. */
  readonly isTooLarge: boolean;
}

export class QuotaEnforcer {
  private readonly ledger: Ledger;
  private readonly headroom: Headroom;
  /** Blocked request groups, by the role whose quota blocks them. */
  private readonly blocked = new Map<Role, Set<RequestGroup>>();

  constructor(ledger: Ledger, headroom: Headroom) {
    this.headroom = headroom;
    this.ledger = ledger;
  }

  /**
   * Returns the first role on the request's path whose quota it would exceed, or the root if it
   * would use other roles' headroom.
   */
  findBlockingRole({ request, group }: QueueEntry): Role | undefined {
    const { roles } = this.ledger;
    const { requestClass } = group;
    const { gang } = requestClass;
    for (const role of group.queue.account.role.path) {
      const { tasksMax, tasksPerUserMax, userLimit } = role.settings;
      if (tasksMax !== undefined && role.tasks + gang.ranks > tasksMax) return role;
      if (
        tasksPerUserMax !== undefined &&
        countUserTasks(role, request.user) + gang.ranks > tasksPerUserMax
      )
        return role;
      const maximum = roles.getMaximum(role);
      if (
        maximum !== undefined &&
        findExceeded(role.allocated.quantities, requestClass.quantities, maximum)
      )
        return role;
      if (userLimit === undefined) continue;
      const allocated = this.ledger.getTotalsByUser(role);
      if (isOverLimit(userLimit, roles, role, allocated, request.user)) return role;
    }
    return this.findHeadroomConflict(group) === undefined ? undefined : roles.root;
  }

  /** Returns the name of the resource of which the request would use other roles' headroom. */
  private findHeadroomConflict({ queue, requestClass }: RequestGroup): string | undefined {
    const left = this.headroom.getAvailableTo(queue.account.role);
    return left && requestClass.isPossible
      ? findExceeded({}, requestClass.quantities, left)
      : undefined;
  }

  /** Describes the quota that blocks the request. */
  explain(entry: QueueEntry): QuotaViolation | undefined {
    const role = this.findBlockingRole(entry);
    if (role === undefined) return undefined;
    if (role.parent === undefined) {
      const name = this.findHeadroomConflict(entry.group)!;
      const [other] = this.headroom.findUnmetRoles(entry.group.queue.account.role, name);
      const description = `an unused guarantee of ${name}, which is kept free for it`;
      return { role: other!.name, description, setting: 'guarantee', isTooLarge: false };
    }
    const { tasksMax, tasksPerUserMax } = role.settings;
    const { user } = entry.request;
    const { ranks } = entry.group.requestClass.gang;
    const gangSuffix = ranks === 1 ? '' : `, and this one has ${ranks} ranks`;
    const describe = (
      setting: QuotaViolation['setting'],
      isTooLarge: boolean,
      description: string,
    ) => ({
      role: role.name,
      description,
      setting,
      isTooLarge,
    });
    if (tasksMax !== undefined && role.tasks + ranks > tasksMax)
      return describe(
        'tasksMax',
        ranks > tasksMax,
        `${formatTaskCount(role.tasks)}, and may run ${tasksMax}${gangSuffix}`,
      );
    const ofUser = countUserTasks(role, user);
    if (tasksPerUserMax !== undefined && ofUser + ranks > tasksPerUserMax)
      return describe(
        'tasksPerUserMax',
        ranks > tasksPerUserMax,
        `${formatTaskCount(ofUser)} of ${user}, who may run ${tasksPerUserMax} there${gangSuffix}`,
      );
    const maximum = this.ledger.roles.getMaximum(role) ?? {};
    const { quantities } = entry.group.requestClass;
    const tooLargeIn = findExceeded({}, quantities, maximum);
    const name = tooLargeIn ?? findExceeded(role.allocated.quantities, quantities, maximum);
    if (name === undefined)
      return describe('userLimit', false, `reached the user limit for ${user}`);
    const [most, allocated, requested] = [maximum, role.allocated.quantities, quantities].map(
      (some) => inUnits(some[name] ?? 0),
    );
    return describe(
      'maximum',
      tooLargeIn !== undefined,
      `a maximum of ${name}=${most} and holds ${allocated}; this one needs ${requested}`,
    );
  }

  /** Skips the group until `unblock` is called for the role. */
  block(group: RequestGroup, role: Role): void {
    group.blockedBy = role;
    const groups = this.blocked.get(role) ?? new Set();
    this.blocked.set(role, groups.add(group));
  }

  /** Call when the group has become empty. */
  forget(group: RequestGroup): void {
    if (group.blockedBy !== undefined) this.blocked.get(group.blockedBy)?.delete(group);
  }

  /**
   * Returns the groups to reconsider after the role's allocation has shrunk or its quota has grown.
   */
  unblock(role: Role): Iterable<RequestGroup> {
    const groups = this.blocked.get(role);
    if (groups === undefined) return [];
    this.blocked.delete(role);
    for (const group of groups) group.blockedBy = undefined;
    return groups;
  }

  roles(): readonly Role[] {
    return [...this.blocked.keys()];
  }
}

function formatTaskCount(count: number): string {
  return count === 1 ? '1 task' : `${count} tasks`;
}

function countUserTasks(role: Role, user: string): number {
  return role.tasksByUser.get(user) ?? 0;
}
