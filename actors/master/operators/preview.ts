/**
 * What changes of roles and of the policy would come to. They are tried on a copy of the roles, by the same checks, and
 * the cluster is shared out again by the policy's own ranks: as if it were one agent, and what is wanted stayed as it is.
 */

import type {
  PolicyName,
  PolicySetting,
  RoleChanges,
  RoleReplies,
} from '../../../protocol/cluster/role-api.ts';
import {
  add,
  amountsOf,
  dominantShare,
  type FullTally,
  type Quantities,
  subtract,
  tally,
  times,
} from '../../../protocol/resources/quantities.ts';
import type { Kernel } from '../leadership/kernel.ts';
import { isLess, type Policy } from '../scheduling/policies/contract.ts';
import { policies } from '../scheduling/policies/policies.ts';
import type { Role } from '../scheduling/roles/role.ts';
import { Roles } from '../scheduling/roles/roles.ts';
import { RoleKeeper } from './role-keeper.ts';
import { ignoredBy, viewOf } from './settings.ts';

type Deps = Pick<Kernel, 'roles' | 'allocator' | 'frameworks' | 'operators' | 'log'>;

/** What a role holds and waits for, without those below it. */
interface Demand {
  readonly quantities: FullTally;
  tasks: number;
}

/** So many pieces is the whole cut into. */
const PIECES = 400;
/** With more roles that want something it would keep the master from its work. */
const ROLES_MAX = 200;

/** Throws BAD_REQUEST for what `role.apply` would refuse. */
export function preview(deps: Deps, changes: RoleChanges): RoleReplies['preview'] {
  const present = deps.operators.policy.present;
  const next = changes.policy ?? present;
  const [before, after] = [copyOf(deps.roles), copyOf(deps.roles)];
  const allocator = { settingsChanged: () => undefined, waitingByRole: () => new Map() };
  new RoleKeeper({ roles: after, allocator, log: deps.log, policy: () => next.policy }).setAll(
    changes.roles,
  );
  const demands = demandsOf(deps);
  const [wasSettled, isSettled] = [settle(before, present, demands), settle(after, next, demands)];
  const named = new Set(changes.roles.map(({ role }) => role));
  const told = (roles: Roles, name: string, isKnown: boolean) => {
    const role = roles.find(name);
    return {
      guaranteed: rounded(role ? roles.guaranteeOf(role) : {}),
      settled: isKnown ? rounded(role?.held.quantities ?? {}) : undefined,
    };
  };
  const roles = [...after.all()]
    .map(({ name: role, settings }) => ({
      role,
      settings: viewOf(settings),
      before: told(before, role, wasSettled),
      after: told(after, role, isSettled),
    }))
    .filter(
      (one) => named.has(one.role) || JSON.stringify(one.before) !== JSON.stringify(one.after),
    );
  return {
    roles: roles.sort((a, b) => +named.has(b.role) - +named.has(a.role)).slice(0, ROLES_MAX),
    notes: notesOn(next.policy, changes),
  };
}

/** What of the changes has no effect under this policy. */
export function notesOn(policy: PolicyName, { roles }: RoleChanges): readonly string[] {
  return [...new Set(roles.flatMap((given) => ignoredBy(policy, given)))];
}

function copyOf(roles: Roles): Roles {
  const copy = new Roles();
  copy.agentOpened(roles.whole);
  copy.smallest = roles.smallest;
  for (const { name, isSet, settings } of roles.all())
    if (isSet) copy.set(name, settings);
    else copy.obtain(name);
  return copy;
}

function demandsOf({ roles, allocator, frameworks }: Deps): ReadonlyMap<string, Demand> {
  const demands = new Map<string, Demand>();
  const want = (name: string, quantities: Quantities, tasks: number) => {
    if (dominantShare(quantities, roles.whole) === 0) return;
    const demand = demands.get(name) ?? { quantities: tally(), tasks: 0 };
    demands.set(name, demand);
    add(demand.quantities, quantities);
    demand.tasks += tasks;
  };
  for (const { name, own, tasks, children } of roles.all())
    want(
      name,
      own.quantities,
      [...children.values()].reduce((left, child) => left - child.tasks, tasks),
    );
  for (const { line, shape, size } of allocator.waitingGroups())
    if (shape.isPossible) want(line.account.role.name, times(shape.quantities, size), size);
  for (const { taking } of frameworks.all()) for (const name of taking) want(name, roles.whole, 0);
  return demands;
}

/** Leaves in `held` of each role what it comes to. False where that cannot be said: the policy does not rank roles. */
function settle(roles: Roles, setting: PolicySetting, demands: ReadonlyMap<string, Demand>) {
  const policy = policies[setting.policy]({ roles, isStrict: setting.strict });
  if (policy.rankRole === undefined || demands.size > ROLES_MAX) return false;
  const free = { ...roles.whole };
  const kept = [...roles.root.children.values()].filter(
    ({ settings }) => policy.keepsHeadroom && settings.guarantee,
  );
  if (kept.length > ROLES_MAX) return false;
  const wanting = new Map(
    Array.from(demands, ([name, { quantities, tasks }]) => {
      const left = Math.ceil(dominantShare(quantities, roles.whole) * PIECES);
      return [
        roles.obtain(name),
        { piece: times(quantities, 1 / left), tasks: tasks / left, left },
      ];
    }),
  );
  while (wanting.size > 0) {
    const role = [...wanting.keys()].reduce((a, b) => (goesBefore(policy, b, a) ? b : a));
    const wish = wanting.get(role)!;
    const part = partThatFits({ roles, kept, role, free }, wish);
    if (--wish.left === 0 || part < 1) wanting.delete(role);
    const taken = times(wish.piece, part);
    subtract(free, taken);
    role.own.change(taken, 1);
    for (const above of role.path) {
      above.held.change(taken, 1);
      above.tasks += wish.tasks * part;
    }
  }
  return true;
}

/** By their ranks where their paths part. */
function goesBefore({ rankRole }: Policy, a: Role, b: Role): boolean {
  const depth = a.path.findIndex((role, at) => role !== b.path[at]);
  const rankOf = (role: Role) => {
    const there = role.path[depth < 0 ? a.path.length : depth];
    return there === undefined ? rankRole!(role, role.own) : rankRole!(there, there.held);
  };
  return isLess(rankOf(a), rankOf(b));
}

/** Of its next piece, from 0 to 1. `kept`: the roles whose guarantees stay free for them. */
function partThatFits(
  {
    roles,
    kept,
    role,
    free,
  }: { roles: Roles; kept: readonly Role[]; role: Role; free: Quantities },
  { piece, tasks }: { readonly piece: Quantities; readonly tasks: number },
): number {
  let part = 1;
  const bound = (room: number, wanted = 0) => {
    if (wanted > 0) part = Math.min(part, Math.max(0, room) / wanted);
  };
  for (const name in free) {
    const lackOf = (other: Role) =>
      Math.max(0, (roles.guaranteeOf(other)[name] ?? 0) - (other.held.quantities[name] ?? 0));
    const others = kept.filter((other) => other !== role.path[0]);
    bound(
      others.reduce((room, other) => room - lackOf(other), free[name]!),
      piece[name],
    );
  }
  for (const above of role.path) {
    for (const [name, most] of Object.entries(roles.maximumOf(above) ?? {}))
      bound(most - (above.held.quantities[name] ?? 0), piece[name]);
    bound((above.settings.tasksMax ?? Number.POSITIVE_INFINITY) - above.tasks, tasks);
  }
  return part;
}

/** To hundredths: an estimate has no more. */
function rounded(quantities: Quantities) {
  const amounts = Object.entries(amountsOf(quantities));
  return Object.fromEntries(
    amounts.map(([name, amount]) => [name, Math.round(amount * 100) / 100]),
  );
}
