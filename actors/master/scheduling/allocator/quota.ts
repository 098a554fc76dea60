/**
 * Enforces the quotas of roles and of the users in them, and explains which quota blocks a request.
 * The *headroom* is what some policies keep free for the unused guarantees of roles. An *instance*
 * is one replica of a service, and goes before all batch work.
 */

import { pluralize } from '#protocol/core/format.ts';
import {
  add,
  findExceeded,
  inUnits,
  type Quantities,
  times,
} from '#protocol/resources/quantities.ts';
import { type QuotaUse, sumQuotaUse } from '../ledger/instance-allocations.ts';
import type { Allocation, Ledger } from '../ledger/ledger.ts';
import type { Role } from '../roles/role.ts';
import { isOverLimit } from '../roles/user-limit.ts';
import type { Headroom } from './headroom.ts';
import type { QueueEntry, RequestGroup } from './request-queue.ts';

export interface QuotaViolation {
  readonly role: string;
  /** Completes the sentence "role X has …". */
  readonly description: string;
  /** The role setting that blocks the request. */
  readonly setting:
    | 'tasksMax'
    | 'tasksPerUserMax'
    | 'maximum'
    | 'maximumPerUser'
    | 'userLimit'
    | 'guarantee';
  /** The request alone exceeds the setting. */
  readonly isTooLarge: boolean;
}

interface Use extends QuotaUse {
  /** The tasks of the request's user. */
  readonly userTasks: number;
  /** What that user holds. May be empty unless the role has a maximum per user. */
  readonly userQuantities: Quantities;
}

export class QuotaEnforcer {
  private readonly ledger: Ledger;
  private readonly headroom: Headroom;
  /** Blocked request groups, by the role whose quota blocks them. */
  private readonly blocked = new Map<Role, Set<RequestGroup>>();
  /** For each role with a limit: the instances to which a part of it is left. Never an empty list. */
  private awaited = new Map<Role, readonly QueueEntry[]>();

  constructor(ledger: Ledger, headroom: Headroom) {
    this.headroom = headroom;
    this.ledger = ledger;
  }

  /**
   * Returns the first role on the request's path whose quota it would exceed, or the root if it
   * would use other roles' headroom. `size` replaces the estimate from the open agents.
   */
  findBlockingRole(entry: QueueEntry, size?: Quantities): Role | undefined {
    const { roles } = this.ledger;
    const { request, group } = entry;
    for (const role of group.queue.account.role.path) {
      if (
        hasLimit(role) &&
        this.findExceededLimit(role, group, this.sumUse(role, entry), getMissing(group, role, size))
      )
        return role;
      const { userLimit } = role.settings;
      // An instance that already counts as a task of the role only replaces that task, so the user
      // limit does not apply to it.
      if (userLimit === undefined || group.requestClass.getOwnUse(role)?.tasks) continue;
      const allocated = this.ledger.getTotalsByUser(role);
      if (isOverLimit(userLimit, roles, role, allocated, request.user)) return role;
    }
    return this.findHeadroomConflict(group) === undefined ? undefined : roles.root;
  }

  /** Whether any quota or headroom could ever block the request. */
  appliesTo({ group }: QueueEntry): boolean {
    const isLimited = (role: Role) => hasLimit(role) || role.settings.userLimit !== undefined;
    return this.headroom.isEnforced || group.queue.account.role.path.some(isLimited);
  }

  /**
   * For a plan that places several requests: `allows` says whether the limits per user leave room for
   * a request beside those that were charged.
   */
  createUserBudget() {
    const planned = new Map<string, Use>();
    const getKey = (role: Role, { request }: QueueEntry) => `${role.name} ${request.user}`;
    const getUse = (role: Role, entry: QueueEntry) =>
      planned.get(getKey(role, entry)) ?? this.sumUse(role, entry);
    return {
      allows: (entry: QueueEntry) =>
        listLimited(entry).every(
          (role) =>
            !this.findExceededLimit(
              role,
              entry.group,
              getUse(role, entry),
              getMissing(entry.group, role),
            ),
        ),
      charge: (entry: QueueEntry) => {
        for (const role of listLimited(entry))
          planned.set(
            getKey(role, entry),
            addUserUse(getUse(role, entry), getMissing(entry.group, role)),
          );
      },
    };
  }

  get isAwaited(): boolean {
    return this.awaited.size > 0;
  }

  /**
   * Leaves a part of their quotas to the first of these instances, which wait for batch work, and to
   * all that wait for their agents. Otherwise small tasks would take whatever is free. Returns the
   * roles whose other requests may no longer be blocked.
   */
  setAwaited(
    instances: readonly QueueEntry[],
    withoutAgent: readonly QueueEntry[],
  ): readonly Role[] {
    const before = this.awaited;
    this.awaited = new Map();
    for (const entry of instances)
      for (const role of listLimited(entry))
        if (!this.awaited.has(role)) this.awaited.set(role, [entry]);
    for (const entry of withoutAgent)
      for (const role of listLimited(entry))
        this.awaited.set(role, [...(this.awaited.get(role) ?? []), entry]);
    const inHeadroom = instances.find(({ group }) => this.findHeadroomConflict(group));
    this.headroom.awaited = inHeadroom && getMissing(inHeadroom.group).quantities;
    if (inHeadroom) this.awaited.set(this.ledger.roles.root, [inHeadroom]);
    return [...before]
      .filter(([role, entries]) => entries.some((one, at) => one !== this.awaited.get(role)?.[at]))
      .map(([role]) => role);
  }

  /**
   * Whether the quotas would allow `count` instances in place of the `released` allocations, if no
   * batch work ran.
   */
  fitsBesideInstances(
    { request, group }: QueueEntry,
    released: readonly Allocation[],
    count = 1,
    each = group.requestClass.quantities,
  ): boolean {
    const { headroom, ledger } = this;
    const own = group.queue.account.role;
    const needed = { tasks: count, quantities: times(each, count) };
    const getLack = (role: Role) => subtractUse(needed, sumQuotaUse(released, role));
    const left = headroom.getAvailableTo(own, true);
    const { quantities } = getLack(own.path[0]!);
    const usesHeadroom = left !== undefined && findExceeded({}, quantities, left) !== undefined;
    if (usesHeadroom && !headroom.allowsBeside(own, quantities, ledger.instances.listAll()))
      return false;
    return own.path.filter(hasLimit).every((role) => {
      const all = ledger.instances.listAll();
      const ofUser = all.filter(({ user }) => user === request.user);
      const { tasks: userTasks, quantities: userQuantities } = sumQuotaUse(ofUser, role);
      const use = { ...sumQuotaUse(all, role), userTasks, userQuantities };
      return this.findExceededLimit(role, group, use, getLack(role)) === undefined;
    });
  }

  /** Returns what counts against a request: the role's allocation, and what instances wait for. */
  private sumUse(role: Role, { request, group }: QueueEntry): Use {
    const { quantities } = role.allocated;
    const use = {
      quantities,
      tasks: role.tasks,
      userTasks: countUserTasks(role, request.user),
      userQuantities: this.getHeldBy(request.user, role),
    };
    const awaited = group.isForInstances ? undefined : this.awaited.get(role);
    if (awaited === undefined) return use;
    const sum = { ...use, quantities: { ...quantities } };
    for (const instance of awaited) {
      // The instance was placed or withdrawn after the last call of `setAwaited`.
      if (instance.isRemoved) continue;
      const missing = getMissing(instance.group, role);
      add(sum.quantities, missing.quantities);
      sum.tasks += missing.tasks;
      if (instance.request.user === request.user) Object.assign(sum, addUserUse(sum, missing));
    }
    return sum;
  }

  private getHeldBy(user: string, role: Role): Quantities {
    return (role.settings.maximumPerUser && this.ledger.getTotalsByUser(role).get(user)) ?? {};
  }

  /**
   * What adds nothing exceeds no limit, so an instance restarts in the room that it has kept, even
   * if its quota was lowered. `mayOwnExcess` is the exception: that room was allowed only in place
   * of a task that still runs, so the role must be within its limits before a second task starts.
   */
  private findExceededLimit(
    role: Role,
    { requestClass: { mayOwnExcess } }: RequestGroup,
    use: Use,
    { tasks, quantities }: QuotaUse,
  ) {
    const { tasksMax = Infinity, tasksPerUserMax = Infinity } = role.settings;
    const addsTask = tasks > 0 || mayOwnExcess;
    if (addsTask && use.tasks + tasks > tasksMax) return 'tasksMax';
    if (addsTask && use.userTasks + tasks > tasksPerUserMax) return 'tasksPerUserMax';
    const { roles } = this.ledger;
    const exceeds = (held: Quantities, maximum: Quantities = {}) =>
      (mayOwnExcess && findExceeded({}, held, maximum)) || findExceeded(held, quantities, maximum);
    if (exceeds(use.userQuantities, roles.getMaximumPerUser(role))) return 'maximumPerUser';
    return exceeds(use.quantities, roles.getMaximum(role)) ? 'maximum' : undefined;
  }

  /** Returns the name of the resource of which the request would use other roles' headroom. */
  private findHeadroomConflict(group: RequestGroup): string | undefined {
    const { queue, requestClass, isForInstances } = group;
    const left = this.headroom.getAvailableTo(queue.account.role, isForInstances);
    if (left === undefined || !requestClass.isPossible) return undefined;
    return findExceeded({}, getMissing(group).quantities, left);
  }

  /** Describes the quota that blocks the request. */
  explain(entry: QueueEntry, size?: Quantities): QuotaViolation | undefined {
    const role = this.findBlockingRole(entry, size);
    if (role === undefined) return undefined;
    if (role.parent === undefined) {
      const name = this.findHeadroomConflict(entry.group)!;
      const [other] = this.headroom.findUnmetRoles(entry.group.queue.account.role, name);
      const awaited = this.awaited.get(role)?.[0];
      // Without an unmet guarantee of this resource, only the waiting instance is in the way.
      const description = other
        ? `an unused guarantee of ${name}, which is kept free for it`
        : `the instance ${awaited!.request.instance!.placeId}, which goes first`;
      const { name: owner } = other ?? awaited!.group.queue.account.role;
      return { role: owner, description, setting: 'guarantee', isTooLarge: false };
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
    const use = this.sumUse(role, entry);
    const setting = this.findExceededLimit(
      role,
      entry.group,
      use,
      getMissing(entry.group, role, size),
    );
    const awaited = entry.group.isForInstances
      ? undefined
      : this.awaited.get(role)?.[0]?.request.instance;
    const kept = awaited === undefined ? '' : `; the instance ${awaited.placeId} goes first`;
    if (setting === undefined)
      return describe('userLimit', false, `reached the user limit for ${user}`);
    if (setting === 'tasksMax')
      return describe(
        'tasksMax',
        ranks > tasksMax!,
        `${pluralize(role.tasks, 'task')}, and may run ${tasksMax}${gangSuffix}${kept}`,
      );
    const ofUser = countUserTasks(role, user);
    if (setting === 'tasksPerUserMax')
      return describe(
        'tasksPerUserMax',
        ranks > tasksPerUserMax!,
        `${pluralize(ofUser, 'task')} of ${user}, who may run ${tasksPerUserMax} there${gangSuffix}${kept}`,
      );
    const { roles } = this.ledger;
    const isPerUser = setting === 'maximumPerUser';
    const [maximum, counted, held] = isPerUser
      ? [roles.getMaximumPerUser(role)!, use.userQuantities, this.getHeldBy(user, role)]
      : [roles.getMaximum(role)!, use.quantities, role.allocated.quantities];
    const quantities = size ?? entry.group.requestClass.quantities;
    const tooLargeIn = findExceeded({}, quantities, maximum);
    const name =
      tooLargeIn ??
      findExceeded(counted, quantities, maximum) ??
      findExceeded({}, counted, maximum)!;
    const [most, allocated, requested] = [maximum, held, quantities].map((some) =>
      inUnits(some[name] ?? 0),
    );
    const holder = isPerUser ? `for each user, and ${user}` : 'and';
    return describe(
      setting,
      tooLargeIn !== undefined,
      `a maximum of ${name}=${most} ${holder} holds ${allocated}; this one needs ${requested}${kept}`,
    );
  }

  /** Skips the group until `unblock` is called for the role. */
  block(group: RequestGroup, role: Role): void {
    group.blockedBy = role;
    this.blocked.getOrInsertComputed(role, () => new Set()).add(group);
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

/** Returns what a request of the group would add to the allocation of the role. */
function getMissing(
  { queue, requestClass }: RequestGroup,
  role = queue.account.role.path[0]!,
  quantities = requestClass.quantities,
): QuotaUse {
  const needed = { tasks: requestClass.gang.ranks, quantities };
  const own = requestClass.getOwnUse(role);
  return own === undefined ? needed : subtractUse(needed, own);
}

/** No amount of the result is negative. */
function subtractUse(needed: QuotaUse, own: QuotaUse): QuotaUse {
  const amounts = Object.entries(needed.quantities).map(([name, all]) => [
    name,
    Math.max(0, all - (own.quantities[name] ?? 0)),
  ]);
  return { tasks: Math.max(0, needed.tasks - own.tasks), quantities: Object.fromEntries(amounts) };
}

function addUserUse(use: Use, more: QuotaUse): Use {
  const userQuantities = { ...use.userQuantities };
  add(userQuantities, more.quantities);
  return { ...use, userTasks: use.userTasks + more.tasks, userQuantities };
}

function listLimited({ group }: QueueEntry): Role[] {
  return group.queue.account.role.path.filter(hasLimit);
}

function hasLimit(role: Role): boolean {
  return role.hasLimit;
}

function countUserTasks(role: Role, user: string): number {
  return role.tasksByUser.get(user) ?? 0;
}
