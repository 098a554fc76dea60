/**
 * Dry run of role and policy changes. They are applied to a copy of the roles with the usual
 * validation. The steady-state allocation is then estimated by progressive filling with the
 * policy's own ranking, treating the cluster as one agent and demand as constant.
 */

import type {
  PolicyName,
  PolicySetting,
  RoleChanges,
  RoleReplies,
} from '#protocol/cluster/role-api.ts';
import {
  add,
  dominantShare,
  type FullTally,
  type Quantities,
  subtract,
  tally,
  times,
  toAmounts,
} from '#protocol/resources/quantities.ts';
import type { FrameworkManager } from '../frameworks/framework-manager.ts';
import type { Allocator } from '../scheduling/allocator/allocator.ts';
import { isLess, type Policy } from '../scheduling/policies/contract.ts';
import { policies } from '../scheduling/policies/policies.ts';
import type { Role } from '../scheduling/roles/role.ts';
import { Roles } from '../scheduling/roles/roles.ts';
import type { Operators } from './operators.ts';
import { describeIgnored, toSettingsView } from './role-settings.ts';
import { RoleStore } from './role-store.ts';

interface Deps {
  readonly roles: Roles;
  readonly allocator: Allocator;
  readonly frameworks: FrameworkManager;
  readonly operators: Operators;
}

/** A role's allocated and pending resources, without its descendants. */
interface Demand {
  readonly quantities: FullTally;
  tasks: number;
}

/** The granularity of the simulation: the cluster is divided into this many pieces. */
const PIECES = 400;
/** With more active roles the simulation would block the master for too long. */
const ROLES_MAX = 200;

/** Throws BAD_REQUEST if `role.apply` would reject the changes. */
export function preview(deps: Deps, changes: RoleChanges): RoleReplies['preview'] {
  const current = deps.operators.policy.current;
  const next = changes.policy ?? current;
  const [before, after] = [cloneRoles(deps.roles), cloneRoles(deps.roles)];
  const allocator = {
    settingsChanged: () => undefined,
    queries: { countPendingByRole: () => new Map() },
  };
  new RoleStore({ roles: after, allocator, policy: () => next.policy }).setAll(changes.roles);
  const demands = collectDemands(deps);
  const [wasSettled, isSettled] = [
    simulateAllocation(before, current, demands),
    simulateAllocation(after, next, demands),
  ];
  const named = new Set(changes.roles.map(({ role }) => role));
  const forecast = (roles: Roles, name: string, isKnown: boolean) => {
    const role = roles.find(name);
    return {
      guaranteed: rounded(role ? roles.getGuarantee(role) : {}),
      settled: isKnown ? rounded(role?.allocated.quantities ?? {}) : undefined,
    };
  };
  const roles = [...after.all()]
    .map(({ name: role, settings }) => ({
      role,
      settings: toSettingsView(settings),
      before: forecast(before, role, wasSettled),
      after: forecast(after, role, isSettled),
    }))
    .filter(
      (one) => named.has(one.role) || JSON.stringify(one.before) !== JSON.stringify(one.after),
    );
  return {
    roles: roles.sort((a, b) => +named.has(b.role) - +named.has(a.role)).slice(0, ROLES_MAX),
    notes: listIgnoredSettings(next.policy, changes),
  };
}

/** Returns warnings about changed settings that the policy ignores. */
export function listIgnoredSettings(policy: PolicyName, { roles }: RoleChanges): readonly string[] {
  return [...new Set(roles.flatMap((update) => describeIgnored(policy, update)))];
}

function cloneRoles(roles: Roles): Roles {
  const copy = new Roles();
  copy.addCapacity(roles.clusterTotal);
  copy.smallest = roles.smallest;
  for (const { name, isConfigured, settings } of roles.all())
    if (isConfigured) copy.set(name, settings);
    else copy.getOrCreate(name);
  return copy;
}

function collectDemands({ roles, allocator, frameworks }: Deps): ReadonlyMap<string, Demand> {
  const demands = new Map<string, Demand>();
  const addDemand = (name: string, quantities: Quantities, tasks: number) => {
    if (dominantShare(quantities, roles.clusterTotal) === 0) return;
    const demand = demands.get(name) ?? { quantities: tally(), tasks: 0 };
    demands.set(name, demand);
    add(demand.quantities, quantities);
    demand.tasks += tasks;
  };
  for (const { name, own, tasks, children } of roles.all())
    addDemand(
      name,
      own.quantities,
      [...children.values()].reduce((left, child) => left - child.tasks, tasks),
    );
  for (const { queue, requestClass, size } of allocator.queries.listPendingGroups())
    if (requestClass.isPossible)
      addDemand(queue.account.role.name, times(requestClass.quantities, size), size);
  for (const { offerRoles } of frameworks.all())
    for (const name of offerRoles) addDemand(name, roles.clusterTotal, 0);
  return demands;
}

/**
 * Leaves each role's estimated allocation in its `held`. Returns false if the policy does not rank
 * roles or there are too many.
 */
function simulateAllocation(
  roles: Roles,
  setting: PolicySetting,
  demands: ReadonlyMap<string, Demand>,
) {
  const policy = policies[setting.policy]({ roles, isStrict: setting.strict });
  if (policy.rankRole === undefined || demands.size > ROLES_MAX) return false;
  const free = { ...roles.clusterTotal };
  const protectedRoles = [...roles.root.children.values()].filter(
    ({ settings }) => policy.keepsHeadroom && settings.guarantee,
  );
  if (protectedRoles.length > ROLES_MAX) return false;
  const unsatisfied = new Map(
    Array.from(demands, ([name, { quantities, tasks }]) => {
      const left = Math.ceil(dominantShare(quantities, roles.clusterTotal) * PIECES);
      return [
        roles.getOrCreate(name),
        { piece: times(quantities, 1 / left), tasks: tasks / left, left },
      ];
    }),
  );
  while (unsatisfied.size > 0) {
    const role = [...unsatisfied.keys()].reduce((a, b) => (goesBefore(policy, b, a) ? b : a));
    const demand = unsatisfied.get(role)!;
    const fraction = findFittingFraction({ roles, protectedRoles, role, free }, demand);
    if (--demand.left === 0 || fraction < 1) unsatisfied.delete(role);
    const taken = times(demand.piece, fraction);
    subtract(free, taken);
    role.own.change(taken, 1);
    for (const ancestorRole of role.path) {
      ancestorRole.allocated.change(taken, 1);
      ancestorRole.tasks += demand.tasks * fraction;
    }
  }
  return true;
}

/** Compares the ranks of the two roles' ancestors at the level where their paths diverge. */
function goesBefore({ rankRole }: Policy, a: Role, b: Role): boolean {
  const depth = a.path.findIndex((role, at) => role !== b.path[at]);
  const getRank = (role: Role) => {
    const ancestor = role.path[depth < 0 ? a.path.length : depth];
    return ancestor === undefined
      ? rankRole!(role, role.own)
      : rankRole!(ancestor, ancestor.allocated);
  };
  return isLess(getRank(a), getRank(b));
}

/**
 * Returns the fraction (0 to 1) of the role's next piece that fits. `protectedRoles` are those
 * whose guarantees are kept free.
 */
function findFittingFraction(
  {
    roles,
    protectedRoles,
    role,
    free,
  }: { roles: Roles; protectedRoles: readonly Role[]; role: Role; free: Quantities },
  { piece, tasks }: { readonly piece: Quantities; readonly tasks: number },
): number {
  let fraction = 1;
  const limitTo = (available: number, needed = 0) => {
    if (needed > 0) fraction = Math.min(fraction, Math.max(0, available) / needed);
  };
  for (const name in free) {
    const getShortfall = (other: Role) =>
      Math.max(0, (roles.getGuarantee(other)[name] ?? 0) - (other.allocated.quantities[name] ?? 0));
    const others = protectedRoles.filter((other) => other !== role.path[0]);
    limitTo(
      others.reduce((available, other) => available - getShortfall(other), free[name]!),
      piece[name],
    );
  }
  for (const ancestorRole of role.path) {
    for (const [name, max] of Object.entries(roles.getMaximum(ancestorRole) ?? {}))
      limitTo(max - (ancestorRole.allocated.quantities[name] ?? 0), piece[name]);
    limitTo(
      (ancestorRole.settings.tasksMax ?? Number.POSITIVE_INFINITY) - ancestorRole.tasks,
      tasks,
    );
  }
  return fraction;
}

/** Rounds to hundredths; the estimate is no more precise. */
function rounded(quantities: Quantities) {
  const amounts = Object.entries(toAmounts(quantities));
  return Object.fromEntries(
    amounts.map(([name, amount]) => [name, Math.round(amount * 100) / 100]),
  );
}
