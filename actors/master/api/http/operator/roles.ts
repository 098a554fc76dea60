/** Weights and quota. Each function throws BAD_REQUEST with Mesos' text, and then nothing has changed. */

import { roleRequests } from '../../../../../protocol/cluster/role-api.ts';
import { MesozooError } from '../../../../../protocol/core/errors.ts';
import { limits } from '../../../../../protocol/core/limits.ts';
import type { Mesos } from '../../../../../protocol/mesos/messages.ts';
import { roleNameProblem } from '../../../../../protocol/mesos/name-problems.ts';
import { add, amountsOf, ofAmounts } from '../../../../../protocol/resources/quantities.ts';
import type { HttpAnswer } from '../../../../ports/actor.ts';
import { emptyAnswer, textAnswer } from '../../../../shared/http/answers.ts';
import type { Kernel } from '../../../leadership/kernel.ts';
import { RoleUsage } from '../../../operators/role-usage.ts';
import { setQuotas, setWeights } from '../../../operators/shares.ts';
import { formProblem } from '../scheduler/resource-problems.ts';
import { type Amounts, hasQuota, inOrder, quotaOf } from '../views/roles.ts';
import { checked, prefixed, refuse } from './refusals.ts';

interface Quota {
  readonly role: string;
  readonly guarantee: Amounts;
  readonly limit: Amounts;
}

const INVALID = 'Invalid QuotaConfig';
const FORCE = "(use 'force' flag to bypass this check)";

export function updateWeights(
  kernel: Kernel,
  infos: readonly Mesos<'WeightInfo'>[] = [],
): HttpAnswer {
  const failed = 'Failed to validate update weights request JSON';
  const requests = few(infos).map(({ role: named = '', weight }) => {
    const role = named.trim();
    checkRole(role, `${failed}: Invalid role '${role}'`);
    return prefixed(`${failed} for role '${role}'`, () => {
      if (weight <= 0) refuse(`Invalid weight '${weight}': Weights must be positive`);
      return checked(roleRequests.set, { role, weight });
    });
  });
  setWeights(kernel, requests);
  return emptyAnswer(200);
}

export function updateQuota(kernel: Kernel, call: Mesos<'master.Call.UpdateQuota'>): HttpAnswer {
  const { quota_configs = [], force = false } = call;
  const quotas = few(quota_configs).map(readConfig);
  const usage = new RoleUsage(kernel);
  for (const { role, limit } of force ? [] : quotas) {
    const consumed = amountsOf(usage.of(role).consumed);
    if (exceeds(consumed, limit))
      refuse(
        `${INVALID}: Role '${role}' is already consuming '${textOf(consumed)}'; this is more than the requested limits '${textOf(limit)}' ${FORCE}`,
      );
  }
  const excess = prefixed(INVALID, () => apply(kernel, quotas, force));
  if (excess !== undefined) refuse(`${INVALID}: total ${excess} ${FORCE}`);
  return emptyAnswer(200);
}

/** The older form: the guarantee is the limit too. */
export function setQuota(kernel: Kernel, request: Mesos<'quota.QuotaRequest'>): HttpAnswer {
  const { role = '', guarantee: entries = [], force = false } = request;
  const failed = 'Failed to validate set quota request';
  const guarantee = prefixed(failed, () => readGuarantee(role, entries));
  if (hasQuota(kernel.roles.find(role)))
    refuse(`${failed}: Cannot set quota for role '${role}' which already has quota`);
  if (role.includes('/')) refuse(`Setting quota on nested role '${role}' is not supported yet`);
  const excess = prefixed(failed, () =>
    apply(kernel, [{ role, guarantee, limit: guarantee }], force),
  );
  if (excess === undefined) return emptyAnswer(200);
  return textAnswer(
    409,
    `Quota guarantees overcommit the cluster (use 'force' to bypass this check): Total ${excess}`,
  );
}

export function removeQuota(kernel: Kernel, role: string, failed = 'Failed to remove quota') {
  if (!hasQuota(kernel.roles.find(role))) refuse(`${failed}: Role '${role}' has no quota set`);
  apply(kernel, [{ role, guarantee: {}, limit: {} }], true);
  return emptyAnswer(200);
}

function readConfig({ role, guarantees, limits }: Mesos<'quota.QuotaConfig'>): Quota {
  if (role.includes('/')) refuse(`Updating quota on nested role '${role}' is not supported yet`);
  const invalidRole = `${INVALID}: Invalid 'QuotaConfig.role'`;
  checkRole(role, invalidRole);
  if (role === '*')
    refuse(`${invalidRole}: setting quota for the default '*' role is not supported`);
  const [guarantee, limit] = [readAmounts('guarantee', guarantees), readAmounts('limit', limits)];
  const text = (amounts: Amounts) =>
    `{ ${inOrder(amounts)
      .map((pair) => pair.join(': '))
      .join(', ')} }`;
  if (exceeds(guarantee, limit))
    refuse(
      `${INVALID}: 'QuotaConfig.guarantees' ${text(guarantee)} is not contained within the 'QuotaConfig.limits' ${text(limit)}`,
    );
  return { role, guarantee, limit };
}

function readAmounts(kind: string, scalars: Mesos<'quota.QuotaConfig'>['limits'] = {}): Amounts {
  const pairs = Object.entries(scalars).map(([name, { value }]) => [name, value] as const);
  for (const [name, value] of pairs) {
    const which = !Number.isFinite(value) ? 'Infinite' : value < 0 && 'Negative';
    if (which)
      refuse(
        `${INVALID}: Invalid ${kind} configuration {'${name}': ${value}}: ${which} values not supported`,
      );
  }
  return Object.fromEntries(pairs);
}

function readGuarantee(role: string, entries: readonly Mesos<'Resource'>[]): Amounts {
  const problem = formProblem(entries);
  if (problem !== undefined) refuse(`QuotaInfo with invalid resource: ${problem}`);
  checkRole(role, 'QuotaInfo with invalid role');
  if (role === '*') refuse("QuotaInfo must not specify the default '*' role");
  if (entries.length === 0) refuse("QuotaInfo with empty 'guarantee'");
  const amounts = new Map<string, number>();
  for (const { name, scalar, disk, revocable, reservations, role: owner = '*' } of entries) {
    if (reservations || owner !== '*') refuse('QuotaInfo must not contain any ReservationInfo');
    if (disk) refuse('QuotaInfo must not contain DiskInfo');
    if (revocable) refuse('QuotaInfo must not contain RevocableInfo');
    if (!scalar) refuse('QuotaInfo must not include non-scalar resources');
    if (amounts.has(name)) refuse(`QuotaInfo contains duplicate resource name '${name}'`);
    amounts.set(name, scalar.value);
  }
  return Object.fromEntries(amounts);
}

/** Where the cluster is too small for them: that in Mesos' words. */
function apply(kernel: Kernel, quotas: readonly Quota[], force: boolean): string | undefined {
  const bound = (amounts: Amounts) => (Object.keys(amounts).length === 0 ? null : amounts);
  const requests = quotas.map(({ role, guarantee, limit }) => {
    // A role's settings stand in one znode, as text of a bounded length.
    if (textOf(guarantee).length + textOf(limit).length > 2048)
      refuse('too many kinds of resources');
    return checked(roleRequests.set, {
      role,
      force,
      guarantee: bound(guarantee),
      maximum: bound(limit),
    });
  });
  try {
    setQuotas(kernel, requests);
    return undefined;
  } catch (error) {
    const excess = error instanceof MesozooError && !force && excessOf(kernel, quotas);
    if (excess) return excess;
    throw error;
  }
}

function excessOf({ roles }: Kernel, quotas: readonly Quota[]): string | undefined {
  const all = new Map<string, Amounts>();
  for (const [name, role] of roles.root.children) all.set(name, quotaOf(roles, role).guarantee);
  for (const { role, guarantee } of quotas) all.set(role, guarantee);
  const sum: Record<string, number> = {};
  for (const guarantee of all.values()) add(sum, ofAmounts(guarantee));
  if (Object.keys(sum).every((name) => sum[name]! <= (roles.whole[name] ?? 0))) return undefined;
  const capacity = amountsOf({ ...roles.whole, ports: 0 });
  return `quota guarantees '${textOf(amountsOf(sum))}' exceed cluster capacity '${textOf(capacity)}'`;
}

function exceeds(amounts: Amounts, limit: Amounts): boolean {
  return Object.entries(limit).some(([name, most]) => (amounts[name] ?? 0) > most);
}

function textOf(amounts: Amounts): string {
  const pairs = inOrder(amounts).map((pair) => pair.join(':'));
  return pairs.join('; ') || '{}';
}

function checkRole(role: string, prefix: string): void {
  const problem = roleNameProblem(role);
  if (problem !== undefined) refuse(`${prefix}: ${problem}`);
}

function few<Item>(items: readonly Item[]): readonly Item[] {
  return items.length <= limits.roles ? items : refuse(`At most ${limits.roles} roles can be set`);
}
