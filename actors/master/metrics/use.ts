/**
 * Who has what at this moment, by role: what tasks hold, what is on offer, what is used, and how much there is. The sums
 * are those of the ledger; what it counts as held and tasks do not hold is taken off here.
 */

import { rolesDownTo } from '../../../protocol/cluster/role-names.ts';
import {
  add,
  type Quantities,
  quantitiesOf,
  type Tally,
} from '../../../protocol/resources/quantities.ts';
import { addTo, type Sums } from '../../shared/recent-sums.ts';
import type { Agent, Agents } from '../agents/agents.ts';
import { MeasuredSum } from '../agents/measured-use.ts';
import type { Offers } from '../frameworks/offers/offers.ts';
import type { Ledger } from '../scheduling/ledger/ledger.ts';
import type { Role } from '../scheduling/roles/role.ts';

export interface UseDeps {
  readonly ledger: Ledger;
  readonly offers: Offers;
  readonly agents: Agents;
}

/** The key of everything together, beside the names of roles. */
export const ALL = '';
/** `held cpus`, `offered mem`: an amount in a sum. `reserved` is free; `total` has only the sum of all. */
export type Kind = 'held' | 'offered' | 'reserved' | 'used' | 'total';
export const nameOf = (kind: Kind, resource: string) => `${kind} ${resource}`;

/** In thousandths, of each role with those below it. Costs what it is long: agents, offers and roles. */
export function presentUse({ ledger, offers, agents }: UseDeps): Sums {
  // Each role for itself at first: there are fewer roles than agents and offers.
  const offered = new Map<Role, Tally>();
  const outOfReach = new Map<Role, Tally>();
  const used = new MeasuredSum();
  used.add(agents.use);
  const total = { ...ledger.roles.whole };
  for (const { holdings } of offers.all())
    for (const { account, quantities } of holdings) addTo(offered, account.role, quantities);
  for (const agent of agents.all()) {
    const books = ledger.get(agent.id);
    if (books?.agent !== undefined) continue;
    // One that is drained is there, and no part of what is handed out.
    if (isReachable(agent)) add(total, quantitiesOf(agent.info!.total));
    else {
      used.subtract(agent.measured);
      for (const { account, quantities } of books?.holdings ?? [])
        addTo(outOfReach, account.role, quantities);
    }
  }
  const sums = new Map<string, Tally>([[ALL, {}]]);
  const names = { held: {}, offered: {}, reserved: {}, used: {}, total: {} } as Record<
    Kind,
    Record<string, string>
  >;
  const change = (role: string, kind: Kind, by: Quantities, sign: 1 | -1) => {
    let sum = sums.get(role);
    if (sum === undefined) {
      sum = {};
      sums.set(role, sum);
    }
    const ofKind = names[kind];
    for (const resource in by) {
      if (by[resource] === 0) continue;
      const name = ofKind[resource] ?? nameOf(kind, resource);
      ofKind[resource] = name;
      sum[name] = (sum[name] ?? 0) + sign * by[resource]!;
    }
  };
  const changeAll = (of: ReadonlyMap<Role, Quantities>, kind: Kind, sign: 1 | -1) => {
    for (const [role, quantities] of of) {
      if (kind !== 'used') change(ALL, kind, quantities, sign);
      for (const { name } of role.path) change(name, kind, quantities, sign);
    }
  };
  change(ALL, 'total', total, 1);
  change(ALL, 'used', used.all, 1);
  for (const role of ledger.roles.all()) {
    change(role.name, 'held', role.held.quantities, 1);
    if (role.parent === ledger.roles.root) change(ALL, 'held', role.held.quantities, 1);
  }
  for (const { agent, free, reservation, agentId, holdings } of ledger.allReserved())
    if (agent !== undefined)
      // Nobody may be in the role at the moment.
      for (const role of [ALL, ...rolesDownTo(reservation!.role)])
        change(role, 'reserved', quantitiesOf(free), 1);
    else if (!isReachable(agents.get(agentId)))
      for (const { account, quantities } of holdings) addTo(outOfReach, account.role, quantities);
  changeAll(offered, 'held', -1);
  changeAll(offered, 'offered', 1);
  changeAll(outOfReach, 'held', -1);
  changeAll(used.byRole, 'used', 1);
  return sums;
}

function isReachable(agent: Agent | undefined): boolean {
  if (agent?.info === undefined) return false;
  return agent.standing === 'active' || agent.standing === 'registering';
}
