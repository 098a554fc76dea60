/**
 * The ledger of lent cpus (docs/design/scheduling.md#lending). A loan is what a revocable attempt
 * or offer holds: cpus that are allocated to others but unused, and other resources that are free.
 * No pool, role total or fair share counts a loan, so the allocator decides as if there were none.
 */
import { assert } from '#protocol/core/errors.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import { add, type Quantities, subtract, type Tally } from '#protocol/resources/quantities.ts';
import {
  addResources,
  NOTHING,
  type Resources,
  subtractResources,
} from '#protocol/resources/resources.ts';
import type { Role } from '../roles/role.ts';
import type { Allocation, ResourcePool } from './allocation.ts';

export interface Loan
  extends Pick<Allocation, 'account' | 'user' | 'kind' | 'resources' | 'quantities'> {
  /** The agent's unreserved pool. */
  readonly pool: ResourcePool;
}

/** An agent's last report: its allocated and unused cpus, including those that it has lent. */
export interface Estimate {
  readonly cpus: number;
  /** Why the agent lends nothing. */
  readonly reason?: string | undefined;
}

/** The loans of a role and its subroles. */
export interface RoleLoans {
  readonly quantities: Quantities;
  readonly loans: ReadonlySet<Loan>;
  readonly byUser: ReadonlyMap<string, { readonly quantities: Quantities; readonly count: number }>;
}

interface MutableRoleLoans extends RoleLoans {
  readonly quantities: Tally;
  readonly loans: Set<Loan>;
  readonly byUser: Map<string, { quantities: Tally; count: number }>;
}

const NO_LOANS: ReadonlySet<Loan> = new Set();

/** Every set of loans is in the order of lending. Use `Ledger.lend` and `Ledger.endLoan` to change them. */
export class Loans {
  /** Incremented when a loan ends or an estimate changes. */
  version = 0;
  private readonly byAgent = new Map<AgentId, { lent: Resources; readonly loans: Set<Loan> }>();
  private readonly byRole = new Map<Role, MutableRoleLoans>();
  private readonly estimates = new Map<AgentId, Estimate>();
  private readonly withSpareCpus = new Set<AgentId>();

  get isEmpty(): boolean {
    return this.byAgent.size === 0;
  }

  /** The agents that have loans. */
  get agentIds(): Iterable<AgentId> {
    return this.byAgent.keys();
  }

  /** The agents whose estimate exceeds what they have lent. Their pools may be closed. */
  get lenders(): ReadonlySet<AgentId> {
    return this.withSpareCpus;
  }

  /** The roles that have loans, and their ancestors. */
  get roles(): ReadonlyMap<Role, RoleLoans> {
    return this.byRole;
  }

  listOn(agentId: AgentId): ReadonlySet<Loan> {
    return this.byAgent.get(agentId)?.loans ?? NO_LOANS;
  }

  sumOn(agentId: AgentId): Resources {
    return this.byAgent.get(agentId)?.lent ?? NOTHING;
  }

  getEstimate(agentId: AgentId): Estimate | undefined {
    return this.estimates.get(agentId);
  }

  /** Returns the agent's lendable cpus that it has not lent yet. */
  getSpareCpus(agentId: AgentId): number {
    return Math.max(0, (this.estimates.get(agentId)?.cpus ?? 0) - this.sumOn(agentId).cpus);
  }

  /** Undefined forgets the estimate, as of an agent that has left. */
  setEstimate(agentId: AgentId, estimate: Estimate | undefined): void {
    if (estimate === undefined) this.estimates.delete(agentId);
    else this.estimates.set(agentId, estimate);
    this.version += 1;
    this.index(agentId);
  }

  add(loan: Loan): void {
    const { agentId } = loan.pool;
    const ofAgent = this.byAgent.get(agentId) ?? { lent: NOTHING, loans: new Set() };
    this.byAgent.set(agentId, ofAgent);
    ofAgent.loans.add(loan);
    ofAgent.lent = addResources(ofAgent.lent, loan.resources);
    for (const role of loan.account.role.path) {
      const ofRole = this.byRole.get(role) ?? {
        quantities: {},
        loans: new Set(),
        byUser: new Map(),
      };
      this.byRole.set(role, ofRole);
      ofRole.loans.add(loan);
      add(ofRole.quantities, loan.quantities);
      countForUser(ofRole, loan, 1);
    }
    this.index(agentId);
  }

  delete(loan: Loan): void {
    const { agentId } = loan.pool;
    const ofAgent = this.byAgent.get(agentId);
    assert(ofAgent?.loans.delete(loan) === true, `a loan on agent ${agentId} was ended twice`);
    ofAgent.lent = subtractResources(ofAgent.lent, loan.resources);
    if (ofAgent.loans.size === 0) this.byAgent.delete(agentId);
    for (const role of loan.account.role.path) {
      const ofRole = this.byRole.get(role)!;
      ofRole.loans.delete(loan);
      subtract(ofRole.quantities, loan.quantities);
      countForUser(ofRole, loan, -1);
      if (ofRole.loans.size === 0) this.byRole.delete(role);
    }
    this.version += 1;
    this.index(agentId);
  }

  private index(agentId: AgentId): void {
    if (this.getSpareCpus(agentId) > 0) this.withSpareCpus.add(agentId);
    else this.withSpareCpus.delete(agentId);
  }
}

function countForUser(
  { byUser }: MutableRoleLoans,
  { user, quantities }: Loan,
  sign: 1 | -1,
): void {
  const { quantities: sum = {}, count = 0 } = byUser.get(user) ?? {};
  (sign === 1 ? add : subtract)(sum, quantities);
  if (count + sign === 0) byUser.delete(user);
  else byUser.set(user, { quantities: sum, count: count + sign });
}
