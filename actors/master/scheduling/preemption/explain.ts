/** Explains what a role's guarantee does for a request that waits for resources. */
import { toQuantities } from '#protocol/resources/quantities.ts';
import type { Ledger } from '../ledger/ledger.ts';
import type { PendingRequest } from '../placement/request.ts';
import { getGuaranteedPart } from '../policies/capacity.ts';
import type { PolicyName } from '../policies/contract.ts';
import { guaranteesByPolicy } from '../policies/guarantees.ts';
import { type BlockedDemand, PreemptionPlan } from './plan.ts';

/**
 * Returns a sentence without its full stop; undefined unless the request's role or an ancestor has
 * an unused explicit guarantee of a resource that the request needs. `findDemand` returns undefined
 * if the request lacks more than free resources.
 */
export function explainGuarantee(
  ledger: Ledger,
  policy: PolicyName,
  request: PendingRequest,
  findDemand: () => BlockedDemand | undefined,
): string | undefined {
  const { roles } = ledger;
  const need = toQuantities(request.resources);
  const role = roles.getOrCreate(request.role).path.findLast((above) => {
    if (above.settings.guarantee === undefined) return false;
    const guarantee = roles.getGuarantee(above);
    const held = getGuaranteedPart(roles, above, above.allocated.quantities);
    const names = Object.keys(guarantee).filter((name) => guarantee[name]! > 0 && need[name]! > 0);
    return names.length > 0 && names.every((name) => (held[name] ?? 0) < guarantee[name]!);
  });
  if (role === undefined) return undefined;
  const below = `Role ${role.name} is below its guarantee`;
  const guarantees = guaranteesByPolicy[policy]?.(roles);
  if (guarantees === undefined)
    return `${below}, but the policy "${policy}" ignores guarantees; "capacity" reclaims them`;
  if (request.exclusive === true) return `${below}, but nothing is preempted for an exclusive task`;
  const demand = findDemand();
  if (demand === undefined) return undefined;
  const plan = new PreemptionPlan(ledger, guarantees);
  if (plan.hasClaim(demand) && plan.serve(demand) !== undefined)
    return `${below}, which is being reclaimed from other roles`;
  if (guarantees.onlyOffers)
    return `${below}, but the policy "${policy}" preempts no running task; "capacity" does`;
  return plan.isEntitled(demand)
    ? `${below}, which cannot be reclaimed: on every suitable agent, too much is held by this role or within the guarantees of others`
    : `${below}, which cannot be reclaimed: the task needs more than is left of it, and other roles would fall below their share`;
}
