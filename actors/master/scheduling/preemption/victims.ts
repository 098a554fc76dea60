/**
 * Preemption: selects the allocations to revoke so that a request of a role below its guarantee can
 * run. Outstanding offers are revoked first, then tasks of roles above their guarantee, ordered by
 * lowest role priority, largest excess, lowest request priority, newest framework and newest task,
 * and last the instances of services.
 * Only as much is revoked as lets the request run. plan.ts decides what may be revoked.
 *
 * Under DRF, as in Mesos, only offers are revoked, and only for explicit guarantees. `fcfs` and
 * `lrf` have no guarantees.
 */

import {
  add,
  type Quantities,
  subtract,
  type Tally,
  toQuantities,
} from '#protocol/resources/quantities.ts';
import type { Allocation, Ledger } from '../ledger/ledger.ts';
import { isLess, type PolicyName } from '../policies/contract.ts';
import { guaranteesByPolicy } from '../policies/guarantees.ts';
import type { Role } from '../roles/role.ts';
import {
  type BlockedDemand,
  findMin,
  type InstanceRules,
  isOffer,
  PreemptionPlan,
} from './plan.ts';

export interface BudgetedDemand extends BlockedDemand {
  /** Nothing is preempted for more requests than their user may start. */
  readonly budget?: { allows(): boolean; charge(): void };
}

export interface PreemptionInput extends InstanceRules {
  readonly ledger: Ledger;
  readonly policy: PolicyName;
  readonly demands: Iterable<BudgetedDemand>;
  /** Allocations of tasks that are already being killed. They count as free. */
  readonly ending?: Iterable<Allocation>;
  /** Called for each request that is planned for. Instances are victims for at most one. */
  readonly onServed?: (demand: BlockedDemand, victims: readonly Allocation[]) => void;
}

/**
 * Returns the allocations to revoke, and records in `Roles.reclaiming` for whom. Call again once
 * they are released and reallocated, since there may be more.
 */
export function selectVictims({
  ledger,
  policy,
  demands,
  ending = [],
  onServed,
  ...instanceRules
}: PreemptionInput): readonly Allocation[] {
  const guarantees = guaranteesByPolicy[policy]?.(ledger.roles);
  if (guarantees === undefined) return [];
  const plan = new PreemptionPlan(ledger, guarantees, instanceRules);
  for (const allocation of ending) plan.confirmVictim(allocation);
  const found: Allocation[] = [];
  const waiting = [...demands]
    .filter((demand) => plan.hasClaim(demand))
    .map((demand) => ({ demand, left: demand.count, served: 0 }));
  // The order within a role is fixed, so each step compares only the roles' next demands. The lists
  // are reversed, so that the next demand is the last.
  const byRole = [...Map.groupBy(waiting, ({ demand }) => demand.role).values()].map((own) =>
    own
      .map((one) => ({ one, rank: plan.rankDemand(one.demand) }))
      .sort((a, b) => Number(isLess(b.rank, a.rank)) - Number(isLess(a.rank, b.rank)))
      .map(({ one }) => one)
      .reverse(),
  );
  while (!plan.isOverBudget) {
    const heads = byRole.flatMap((own) => {
      own.length = own.findLastIndex(({ demand, left }) => left > 0 && plan.hasClaim(demand)) + 1;
      return own.at(-1) ?? [];
    });
    const next = findMin(heads, ({ demand }) => plan.rankDemand(demand));
    if (next === undefined) break;
    const { budget } = next.demand;
    const victims = budget?.allows() === false ? undefined : plan.serve(next.demand);
    if (victims === undefined) next.left = 0;
    else {
      budget?.charge();
      next.left -= 1;
      next.served += 1;
      found.push(...victims);
      onServed?.(next.demand, victims);
    }
  }
  // The victims need time to end, and another request of the same role could take or reserve the
  // room meanwhile. So the requests that we have planned for move to the head of their queue.
  if (found.length > 0 && !guarantees.onlyOffers)
    for (const { demand, served } of waiting) if (served > 0) demand.nominate?.(served);
  ledger.roles.reclaiming = plan.reclaiming;
  return found.length === 0 && guarantees.onlyOffers ? selectOffersInHeadroom(ledger) : found;
}

/**
 * Returns the offers that hold what must stay free for unused guarantees, whether or not their
 * roles are waiting. Such offers predate a guarantee or the loss of an agent.
 */
function selectOffersInHeadroom(ledger: Ledger): readonly Allocation[] {
  const { roles } = ledger;
  /** Negative amounts are the unused part of the guarantee. */
  const excess = new Map<Role, Tally>();
  const missing: Tally = {};
  const unallocated = { ...roles.clusterTotal };
  for (const role of roles.root.children.values()) {
    const beyond: Tally = { ...role.allocated.quantities };
    subtract(unallocated, beyond);
    excess.set(role, beyond);
    if (role.settings.guarantee === undefined) continue;
    for (const [name, amount] of Object.entries(roles.getGuarantee(role))) {
      beyond[name] = (beyond[name] ?? 0) - Math.floor(amount);
      if (beyond[name] < 0) add(missing, { [name]: -beyond[name] });
    }
  }
  // `unallocated` is a lower bound of what is free, which usually saves the scan of all agents.
  if (Object.keys(missing).every((name) => missing[name]! <= unallocated[name]!)) return [];
  for (const { free } of [...ledger.openAgents(), ...ledger.allReserved()])
    subtract(missing, toQuantities(free));
  const isNeeded = (offered: Quantities, beyond: Quantities) =>
    Object.keys(offered).some(
      (name) => offered[name]! > 0 && missing[name]! > 0 && beyond[name]! > 0,
    );
  const victims: Allocation[] = [];
  for (const { allocations } of ledger.openAgents())
    for (const allocation of allocations) {
      const { account, quantities } = allocation;
      const beyond = excess.get(account.role.path[0]!)!;
      if (!isOffer(allocation) || !isNeeded(quantities, beyond)) continue;
      subtract(missing, quantities);
      subtract(beyond, quantities);
      victims.push(allocation);
    }
  return victims;
}
