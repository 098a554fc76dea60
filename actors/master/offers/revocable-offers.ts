/**
 * Offers lendable cpus to frameworks with REVOCABLE_RESOURCES. As in Mesos, only the cpus of such an
 * offer are revocable, and a task combines them with ordinary memory.
 *
 * Offered cpus are not lent yet, so submitted tasks can still borrow them; the offer is then
 * rescinded. A launch turns all of its resources into a loan (frameworks/calls/revocable.ts).
 */
import type { AgentId } from '#protocol/core/ids.ts';
import { REVOCABLE_RESOURCES } from '#protocol/frameworks/framework-api.ts';
import { inUnits } from '#protocol/resources/quantities.ts';
import {
  intersectResources,
  isNothing,
  NOTHING,
  type Resources,
  subtractResources,
} from '#protocol/resources/resources.ts';
import type { Framework } from '../model/framework.ts';
import { findUnreserved, type Offer, withRevocableCpus } from '../model/offer.ts';
import type { Allocator } from '../scheduling/allocator/allocator.ts';
import type { OfferQueue } from '../scheduling/allocator/offer-queue.ts';
import type { Ledger, ResourcePool } from '../scheduling/ledger/ledger.ts';
import type { LendingPass } from '../scheduling/lending/lending-pass.ts';
import type { Placement } from '../scheduling/placement/request.ts';
import type { Role } from '../scheduling/roles/role.ts';
import type { FrameworkStore } from '../state/framework-store.ts';
import type { OfferManager } from './offer-manager.ts';

/** Estimates change every second, so cpus are offered in tenths. */
const toTenths = (cpus: number) => Math.round(cpus * 10) / 10;
/** For the same reason, offers stay valid while this part of their revocable cpus is spare. */
const SPARE_PART_MIN = 0.75;
const AGENTS_PER_TICK = 200;

export interface RevocableOffersDeps {
  readonly ledger: Ledger;
  readonly allocator: Allocator;
  readonly lending: LendingPass;
  readonly offers: OfferManager;
  readonly frameworkStore: FrameworkStore;
}

interface Borrower {
  readonly framework: Framework;
  readonly queue: OfferQueue;
}

export class RevocableOffers {
  private readonly deps: RevocableOffersDeps;
  /** The number of offers made so far, and its value at each framework's last one. */
  private made = 0;
  private readonly lastMade = new WeakMap<Framework, number>();
  /** Where the next tick continues among the agents that have spare cpus. */
  private position = 0;

  constructor(deps: RevocableOffersDeps) {
    this.deps = deps;
  }

  /** Rescinds the offers whose cpus are no longer spare, or whose framework has opted out. */
  rescindExcess(): void {
    const { offers } = this.deps;
    for (const offer of [...offers.all()].reverse()) {
      if (offer.revocableCpus === 0) continue;
      const { agentId, framework } = offer;
      const isSpare = this.getSpareCpus(agentId) >= SPARE_PART_MIN * this.sumOffered(agentId);
      if (!isSpare || !framework.hasCapability(REVOCABLE_RESOURCES)) offers.rescind(offer);
    }
  }

  /**
   * Adds revocable cpus to the placements of one pass of the allocator, before they become offers.
   * Unless the allocator has `more` to place, returns further placements for the other agents.
   */
  extend(placements: readonly Placement[], more: boolean): readonly Placement[] {
    const { ledger } = this.deps;
    const borrowers = this.listBorrowers();
    if (borrowers.length === 0) return [];
    /** The revocable cpus of this pass, which no offer has yet. */
    const given = new Map<AgentId, Placement>();
    for (const placement of placements) {
      const { pool, account, resources } = placement.allocation;
      const borrower = borrowers.find(({ queue }) => queue.account === account);
      if (borrower === undefined || placement.request || pool.reservation) continue;
      if (given.has(pool.agentId)) continue;
      placement.revocable = this.plan(borrower, pool, resources, true, given);
      if (placement.revocable !== undefined) this.record(borrower, placement, given);
    }
    const further: Placement[] = [];
    for (const agentId of more ? [] : this.takeLenders()) {
      const pool = ledger.get(agentId);
      if (pool?.agent === undefined || given.has(agentId)) continue;
      // Frameworks take turns, since the policies' shares do not count loans.
      const getTurn = ({ framework }: Borrower) => this.lastMade.get(framework) ?? 0;
      for (const borrower of borrowers.sort((a, b) => getTurn(a) - getTurn(b))) {
        const { framework, queue } = borrower;
        const resources = { ...queue.getOfferable(pool), cpus: 0 };
        const revocable = this.plan(borrower, pool, resources, false, given);
        if (revocable === undefined) continue;
        // The next pass offers the agent again, without what revocable tasks cannot have.
        if (this.rescindListingLent(framework, agentId)) break;
        const allocation = ledger.allocateTo(queue.account, pool, { user: '' }, resources, 0);
        further.push({ frameworkId: framework.id, request: undefined, allocation, revocable });
        this.record(borrower, further.at(-1)!, given);
        break;
      }
    }
    return further;
  }

  /** Rescinds the framework's offers on the agent that list lent resources, and returns whether it had any. */
  private rescindListingLent(framework: Framework, agentId: AgentId): boolean {
    const { ledger, offers } = this.deps;
    const found = offers.listByAgent(agentId).filter((offer) => {
      const { pool, account, resources } = findUnreserved(offer.allocations) ?? {};
      const isWhole = offer.withheld.length === 0 && offer.requests.length === 0;
      if (offer.framework !== framework || !isWhole || pool === undefined) return false;
      return !isNothing(findLent(ledger, account!.role, pool, resources!, true));
    });
    for (const offer of found) offers.rescind(offer);
    return found.length > 0;
  }

  private listBorrowers(): Borrower[] {
    const { ledger, allocator, frameworkStore } = this.deps;
    if (ledger.loans.lenders.size === 0) return [];
    return allocator
      .listActiveOfferQueues()
      .map((queue) => ({ queue, framework: frameworkStore.get(queue.account.frameworkId)! }))
      .filter(({ framework }) => framework.hasCapability(REVOCABLE_RESOURCES));
  }

  private takeLenders(): readonly AgentId[] {
    const lenders = [...this.deps.ledger.loans.lenders];
    const from = this.position < lenders.length ? this.position : 0;
    this.position = from + AGENTS_PER_TICK;
    return lenders.slice(from, this.position);
  }

  private record({ framework }: Borrower, placement: Placement, given: Map<AgentId, Placement>) {
    this.lastMade.set(framework, ++this.made);
    given.set(placement.allocation.pool.agentId, placement);
  }

  /** Returns undefined if there are no cpus to go with `resources`, or the framework refuses them. */
  private plan(
    { framework, queue }: Borrower,
    pool: ResourcePool,
    resources: Resources,
    isAllocated: boolean,
    given: ReadonlyMap<AgentId, Placement>,
  ): Placement['revocable'] {
    const { ledger, offers } = this.deps;
    const { agentId } = pool;
    const { role } = queue.account;
    const unoffered = toTenths(toTenths(this.getSpareCpus(agentId)) - this.sumOffered(agentId));
    const cpus = unoffered > 0 ? Math.min(unoffered, this.getQuotaCpus(role, given)) : 0;
    // The framework may combine these resources with the revocable cpus of an earlier offer.
    const isHolder = (one: Offer) => one.framework === framework && one.revocableCpus > 0;
    if (cpus <= 0 && !(isAllocated && offers.listByAgent(agentId).some(isHolder))) return undefined;
    if (!isAllocated && queue.offerConsumer.isFull()) return undefined;
    const withheld = findLent(ledger, role, pool, resources, isAllocated);
    const shown = subtractResources(resources, withheld);
    const isRefused =
      framework.filters.covers(role.name, agentId, withRevocableCpus(shown, cpus)) ||
      framework.offerConstraints!.excludes(role.name, pool.agent, {
        ...shown,
        cpus: shown.cpus + cpus,
      });
    return isRefused ? undefined : { cpus, withheld };
  }

  /** Returns the revocable cpus that the maxima of the role and its ancestors still allow. */
  private getQuotaCpus(role: Role, given: ReadonlyMap<AgentId, Placement>): number {
    const { ledger, offers } = this.deps;
    let cpus = Infinity;
    for (const above of role.path) {
      let left = getQuotaLeft(ledger, above, 'cpus');
      if (left === Infinity) continue;
      const isBelow = (name: string) => `${name}/`.startsWith(`${above.name}/`);
      for (const offer of offers.all()) if (isBelow(offer.role)) left -= offer.revocableCpus;
      for (const { allocation, revocable } of given.values())
        if (isBelow(allocation.account.role.name)) left -= revocable!.cpus;
      cpus = Math.min(cpus, Math.max(0, Math.round(left * 1000) / 1000));
    }
    return cpus;
  }

  private getSpareCpus(agentId: AgentId): number {
    const { ledger, lending } = this.deps;
    const pool = ledger.get(agentId);
    return pool === undefined ? 0 : lending.getAvailable(pool).cpus;
  }

  private sumOffered(agentId: AgentId): number {
    return this.deps.offers.listByAgent(agentId).reduce((sum, one) => sum + one.revocableCpus, 0);
  }
}

/**
 * Returns the part of `resources` that a revocable task cannot have, because loans already hold it
 * or count against the role's maximum. To the allocator that part is free.
 */
function findLent(
  ledger: Ledger,
  { path }: Role,
  pool: ResourcePool,
  resources: Resources,
  isAllocated: boolean,
): Resources {
  const lent = { ...ledger.loans.sumOn(pool.agentId), cpus: 0 };
  const unallocated = isAllocated ? NOTHING : resources;
  const rest = subtractResources(pool.free, unallocated);
  // Loans are taken to lie in what stays free outside the offer. Only their excess is in the offer.
  const held = subtractResources(lent, intersectResources(lent, rest));
  const getLent = (name: 'mem' | 'disk' | 'gpus') =>
    Math.max(
      held[name],
      ...path.map((role) => unallocated[name] - getQuotaLeft(ledger, role, name)),
    );
  const all = { ...held, mem: getLent('mem'), disk: getLent('disk'), gpus: getLent('gpus') };
  return intersectResources(all, resources);
}

/** Returns what the role's maximum leaves beside its allocations and loans. It can be negative. */
function getQuotaLeft({ roles, loans }: Ledger, role: Role, name: string): number {
  const maximum = roles.getMaximum(role)?.[name];
  if (maximum === undefined) return Infinity;
  const lent = loans.roles.get(role)?.quantities[name] ?? 0;
  return inUnits(maximum - (role.allocated.quantities[name] ?? 0) - lent);
}
