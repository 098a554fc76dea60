/**
 * Computes current resource usage by role: allocated to tasks, offered, reserved, used and total.
 * It starts from the ledger's sums, which also count offers and unreachable agents, and subtracts
 * those.
 */

import { add, type Quantities, type Tally, toQuantities } from '#protocol/resources/quantities.ts';
import { listRolePath } from '#protocol/resources/role-names.ts';
import { addTo, type Sums } from '../../shared/sliding-window.ts';
import type { Agent } from '../model/agent.ts';
import { MeasuredSum, NO_USAGE, toUsageQuantities } from '../model/measured-usage.ts';
import type { OfferManager } from '../offers/offer-manager.ts';
import type { Ledger } from '../scheduling/ledger/ledger.ts';
import type { Role } from '../scheduling/roles/role.ts';
import type { AgentRegistry } from '../state/agent-registry.ts';

export interface UsageDeps {
  readonly ledger: Ledger;
  readonly offers: OfferManager;
  readonly agents: AgentRegistry;
}

/** The key of the cluster-wide sum, next to the role names. */
export const ALL = '';
/**
 * The first word of a key such as `allocated cpus` or `offered mem`. `reserved` counts only free
 * resources; `total` and `lendable` exist only cluster-wide. `lent` is not part of `allocated`, but
 * `revocableUsed` is part of `used`.
 */
export type Kind =
  'allocated' | 'offered' | 'reserved' | 'used' | 'total' | 'lendable' | 'lent' | 'revocableUsed';
export const usageKey = (kind: Kind, resource: string) => `${kind} ${resource}`;

/**
 * Returns thousandths per role, including descendants. Takes time linear in the number of agents,
 * offers and roles.
 */
export function computeUsage({ ledger, offers, agents }: UsageDeps): Sums {
  // Sum per role first and add to the ancestors later: there are fewer roles than agents and
  // offers.
  const offered = new Map<Role, Tally>();
  const unreachable = new Map<Role, Tally>();
  const used = new MeasuredSum();
  used.add(agents.usage);
  const total = { ...ledger.roles.clusterTotal };
  const withheld = new Map<Role, Tally>();
  for (const offer of offers.all()) {
    for (const { account, quantities } of offer.allocations)
      addTo(offered, account.role, quantities);
    for (const { account, quantities } of offer.withheld) addTo(withheld, account.role, quantities);
  }
  const lent = new Map<Role, Tally>();
  const revocableUsed = new MeasuredSum();
  let lendableCpus = 0;
  for (const agent of agents.all()) {
    const pool = ledger.get(agent.id);
    if (isReachable(agent)) {
      lendableCpus += ledger.loans.getEstimate(agent.id)?.cpus ?? 0;
      for (const { account, quantities } of ledger.loans.listOn(agent.id))
        addTo(lent, account.role, quantities);
      if (agent.revocableUsage !== NO_USAGE) revocableUsed.add(agent.revocableUsage);
    }
    // The pool of an agent that is open for allocation has `agent` set, and the ledger's sums are
    // right for it. The others are unregistered, unreachable, drained or stopping.
    if (pool?.agent !== undefined) continue;
    // A drained agent counts towards the total, although the allocator does not include it.
    if (isReachable(agent)) add(total, toQuantities(agent.info!.total));
    else {
      used.subtract(agent.recordUsage);
      for (const { account, quantities } of pool?.allocations ?? [])
        addTo(unreachable, account.role, quantities);
    }
  }
  const sums = new Map<string, Tally>([[ALL, {}]]);
  const names = {} as Partial<Record<Kind, Record<string, string>>>;
  const change = (role: string, kind: Kind, by: Quantities, sign: 1 | -1) => {
    const sum = sums.getOrInsertComputed(role, () => ({}));
    names[kind] ??= {};
    const ofKind = names[kind];
    for (const resource in by) {
      if (by[resource] === 0) continue;
      const name = ofKind[resource] ?? usageKey(kind, resource);
      ofKind[resource] = name;
      sum[name] = (sum[name] ?? 0) + sign * by[resource]!;
    }
  };
  const changeAll = (of: ReadonlyMap<Role, Quantities>, kind: Kind, sign: 1 | -1) => {
    for (const [role, quantities] of of) {
      if (kind !== 'used' && kind !== 'revocableUsed') change(ALL, kind, quantities, sign);
      for (const { name } of role.path) change(name, kind, quantities, sign);
    }
  };
  change(ALL, 'total', total, 1);
  change(ALL, 'used', used.all, 1);
  change(ALL, 'revocableUsed', revocableUsed.all, 1);
  change(ALL, 'lendable', toUsageQuantities(lendableCpus, 0), 1);
  for (const role of ledger.roles.all()) {
    change(role.name, 'allocated', role.allocated.quantities, 1);
    if (role.parent === ledger.roles.root) change(ALL, 'allocated', role.allocated.quantities, 1);
  }
  for (const { agent, free, reservation, agentId, allocations } of ledger.allReserved())
    if (agent !== undefined)
      // The role may not be in the role tree at the moment, so use its name.
      for (const role of [ALL, ...listRolePath(reservation!.role)])
        change(role, 'reserved', toQuantities(free), 1);
    else if (!isReachable(agents.get(agentId)))
      for (const { account, quantities } of allocations)
        addTo(unreachable, account.role, quantities);
  changeAll(offered, 'allocated', -1);
  changeAll(offered, 'offered', 1);
  changeAll(unreachable, 'allocated', -1);
  changeAll(used.byRole, 'used', 1);
  changeAll(withheld, 'allocated', -1);
  changeAll(lent, 'lent', 1);
  changeAll(revocableUsed.byRole, 'revocableUsed', 1);
  return sums;
}

function isReachable(agent: Agent | undefined): boolean {
  if (agent?.info === undefined) return false;
  return agent.chart.state === 'active' || agent.chart.state === 'registering';
}
