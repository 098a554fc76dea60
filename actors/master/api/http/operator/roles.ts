/**
 * The weight and quota calls. On invalid input they throw BAD_REQUEST with Mesos' message and
 * change nothing.
 */

import type { Kernel } from '#actors/master/kernel/kernel.ts';
import { setQuotas, setWeights } from '#actors/master/operators/quota-updates.ts';
import { RoleUsage } from '#actors/master/operators/role-usage.ts';
import type { HttpResponse } from '#actors/ports/actor.ts';
import { emptyResponse, textResponse } from '#actors/shared/http/responses.ts';
import { roleRequests } from '#protocol/cluster/role-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { parseRequest } from '#protocol/core/validation.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';
import { validateMesosRoleName } from '#protocol/mesos/name-validation.ts';
import { add, fromAmounts, toAmounts } from '#protocol/resources/quantities.ts';
import { validateResources } from '../validation/resources.ts';
import { type Amounts, getQuota, hasQuota, sortAmounts } from '../views/roles.ts';
import { reject, withErrorPrefix } from './errors.ts';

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
): HttpResponse {
  const failed = 'Failed to validate update weights request JSON';
  const requests = limitCount(infos).map(({ role: named = '', weight }) => {
    const role = named.trim();
    checkRole(role, `${failed}: Invalid role '${role}'`);
    return withErrorPrefix(`${failed} for role '${role}'`, () => {
      if (weight <= 0) reject(`Invalid weight '${weight}': Weights must be positive`);
      return parseRequest(roleRequests.set, { role, weight });
    });
  });
  setWeights(kernel, requests);
  return emptyResponse(200);
}

export function updateQuota(kernel: Kernel, call: Mesos<'master.Call.UpdateQuota'>): HttpResponse {
  const { quota_configs = [], force = false } = call;
  const quotas = limitCount(quota_configs).map(readConfig);
  const usage = new RoleUsage(kernel);
  for (const { role, limit } of force ? [] : quotas) {
    const consumed = toAmounts(usage.of(role).consumed);
    if (exceeds(consumed, limit))
      reject(
        `${INVALID}: Role '${role}' is already consuming '${formatAmounts(consumed)}'; this is more than the requested limits '${formatAmounts(limit)}' ${FORCE}`,
      );
  }
  const excess = withErrorPrefix(INVALID, () => apply(kernel, quotas, force));
  if (excess !== undefined) reject(`${INVALID}: total ${excess} ${FORCE}`);
  return emptyResponse(200);
}

/** The deprecated SET_QUOTA call, in which the guarantee is also the limit. */
export function setQuota(kernel: Kernel, request: Mesos<'quota.QuotaRequest'>): HttpResponse {
  const { role = '', guarantee: entries = [], force = false } = request;
  const failed = 'Failed to validate set quota request';
  const guarantee = withErrorPrefix(failed, () => readGuarantee(role, entries));
  if (hasQuota(kernel.roles.find(role)))
    reject(`${failed}: Cannot set quota for role '${role}' which already has quota`);
  if (role.includes('/')) reject(`Setting quota on nested role '${role}' is not supported yet`);
  const excess = withErrorPrefix(failed, () =>
    apply(kernel, [{ role, guarantee, limit: guarantee }], force),
  );
  if (excess === undefined) return emptyResponse(200);
  return textResponse(
    409,
    `Quota guarantees overcommit the cluster (use 'force' to bypass this check): Total ${excess}`,
  );
}

export function removeQuota(kernel: Kernel, role: string, failed = 'Failed to remove quota') {
  if (!hasQuota(kernel.roles.find(role))) reject(`${failed}: Role '${role}' has no quota set`);
  apply(kernel, [{ role, guarantee: {}, limit: {} }], true);
  return emptyResponse(200);
}

function readConfig({ role, guarantees, limits }: Mesos<'quota.QuotaConfig'>): Quota {
  if (role.includes('/')) reject(`Updating quota on nested role '${role}' is not supported yet`);
  const invalidRole = `${INVALID}: Invalid 'QuotaConfig.role'`;
  checkRole(role, invalidRole);
  if (role === '*')
    reject(`${invalidRole}: setting quota for the default '*' role is not supported`);
  const [guarantee, limit] = [readAmounts('guarantee', guarantees), readAmounts('limit', limits)];
  const text = (amounts: Amounts) =>
    `{ ${sortAmounts(amounts)
      .map((pair) => pair.join(': '))
      .join(', ')} }`;
  if (exceeds(guarantee, limit))
    reject(
      `${INVALID}: 'QuotaConfig.guarantees' ${text(guarantee)} is not contained within the 'QuotaConfig.limits' ${text(limit)}`,
    );
  return { role, guarantee, limit };
}

function readAmounts(kind: string, scalars: Mesos<'quota.QuotaConfig'>['limits'] = {}): Amounts {
  const pairs = Object.entries(scalars).map(([name, { value }]) => [name, value] as const);
  for (const [name, value] of pairs) {
    const which = !Number.isFinite(value) ? 'Infinite' : value < 0 && 'Negative';
    if (which)
      reject(
        `${INVALID}: Invalid ${kind} configuration {'${name}': ${value}}: ${which} values not supported`,
      );
  }
  return Object.fromEntries(pairs);
}

function readGuarantee(role: string, entries: readonly Mesos<'Resource'>[]): Amounts {
  const error = validateResources(entries);
  if (error !== undefined) reject(`QuotaInfo with invalid resource: ${error}`);
  checkRole(role, 'QuotaInfo with invalid role');
  if (role === '*') reject("QuotaInfo must not specify the default '*' role");
  if (entries.length === 0) reject("QuotaInfo with empty 'guarantee'");
  const amounts = new Map<string, number>();
  for (const { name, scalar, disk, revocable, reservations, role: owner = '*' } of entries) {
    if (reservations || owner !== '*') reject('QuotaInfo must not contain any ReservationInfo');
    if (disk) reject('QuotaInfo must not contain DiskInfo');
    if (revocable) reject('QuotaInfo must not contain RevocableInfo');
    if (!scalar) reject('QuotaInfo must not include non-scalar resources');
    if (amounts.has(name)) reject(`QuotaInfo contains duplicate resource name '${name}'`);
    amounts.set(name, scalar.value);
  }
  return Object.fromEntries(amounts);
}

/**
 * Sets the quotas. If the guarantees overcommit the cluster, returns Mesos' description of the
 * excess instead.
 */
function apply(kernel: Kernel, quotas: readonly Quota[], force: boolean): string | undefined {
  const toQuota = (amounts: Amounts) => (Object.keys(amounts).length === 0 ? null : amounts);
  const requests = quotas.map(({ role, guarantee, limit }) => {
    // A role's settings are stored in one znode, as text of limited length.
    if (formatAmounts(guarantee).length + formatAmounts(limit).length > 2048)
      reject('too many kinds of resources');
    return parseRequest(roleRequests.set, {
      role,
      force,
      guarantee: toQuota(guarantee),
      maximum: toQuota(limit),
    });
  });
  try {
    setQuotas(kernel, requests);
    return undefined;
  } catch (error) {
    const excess = error instanceof MesozooError && !force && describeExcess(kernel, quotas);
    if (excess) return excess;
    throw error;
  }
}

function describeExcess({ roles }: Kernel, quotas: readonly Quota[]): string | undefined {
  const all = new Map<string, Amounts>();
  for (const [name, role] of roles.root.children) all.set(name, getQuota(roles, role).guarantee);
  for (const { role, guarantee } of quotas) all.set(role, guarantee);
  const sum: Record<string, number> = {};
  for (const guarantee of all.values()) add(sum, fromAmounts(guarantee));
  if (Object.keys(sum).every((name) => sum[name]! <= (roles.clusterTotal[name] ?? 0)))
    return undefined;
  const capacity = toAmounts({ ...roles.clusterTotal, ports: 0 });
  return `quota guarantees '${formatAmounts(toAmounts(sum))}' exceed cluster capacity '${formatAmounts(capacity)}'`;
}

function exceeds(amounts: Amounts, limit: Amounts): boolean {
  return Object.entries(limit).some(([name, max]) => (amounts[name] ?? 0) > max);
}

function formatAmounts(amounts: Amounts): string {
  const pairs = sortAmounts(amounts).map((pair) => pair.join(':'));
  return pairs.join('; ') || '{}';
}

function checkRole(role: string, prefix: string): void {
  const error = validateMesosRoleName(role);
  if (error !== undefined) reject(`${prefix}: ${error}`);
}

function limitCount<Item>(items: readonly Item[]): readonly Item[] {
  return items.length <= limits.roles ? items : reject(`At most ${limits.roles} roles can be set`);
}
